/**
 * A heartbeat link over a serial cable between two nodes, which is independent of switches,
 * addresses and firewalls. The line is slow: one heartbeat takes 50 ms or more. Messages are
 * therefore compressed, and a message that would have to wait for the line is dropped, as on a
 * congested network. The next heartbeat supersedes it.
 */
import { deflateRawSync, inflateRawSync } from "node:zlib";
import { errorMessage } from "../../base/errors.ts";
import type { SerialLinkConfig } from "../../config/types.ts";
import { monotonicMs } from "../../os/clock.ts";
import { SerialLine } from "../../os/device/serial.ts";
import { MAX_DATAGRAM } from "../../wire/frame.ts";
import { encodeSlip, SlipReader } from "../../wire/slip.ts";
import type { Carrier, CarrierEvents } from "./carrier.ts";

/** Bits per byte on the line, including the start and stop bits. */
const BITS = 10;
/** A frame is dropped if it would wait longer than this many milliseconds for the line. */
const MAX_WAIT_MS = 100;
/** The size of the kernel's serial buffer, in bytes. A longer write would be truncated. */
const BUFFER = 4096;

/** Opens the local serial device, and reports its state and incoming datagrams to `events`. */
export function openSerial(own: SerialLinkConfig, events: CarrierEvents): Carrier {
  const line = new SerialLine(own.device, own.speed);
  const reader = new SlipReader(BUFFER);
  /** When all queued bytes will have been transmitted, in monotonic milliseconds. */
  let free = 0;

  async function listen(): Promise<void> {
    for (let bytes = await line.read(); bytes !== null; bytes = await line.read()) {
      for (const compressed of reader.read(bytes)) {
        const datagram = inflate(compressed);
        if (datagram !== null) events.received(datagram);
      }
    }
  }
  const fail = (error: unknown) => events.failed(errorMessage(error));
  queueMicrotask(() => events.opened());
  listen().catch(fail);
  return {
    send(_to, datagram): void {
      const now = monotonicMs();
      if (free - now > MAX_WAIT_MS) return;
      const bytes = encodeSlip(deflateRawSync(datagram));
      if (bytes.length > BUFFER) return;
      free = Math.max(free, now) + bytes.length * BITS * 1000 / own.speed;
      try {
        line.write(bytes);
      } catch (error) {
        fail(error);
      }
    },
    isNarrow: () => false,
    close: () => void line.close(),
  };
}

/** Returns why a device cannot be a serial link on this machine, or null if no problem is found. */
export function serialDeviceProblem(device: string): string | null {
  let isThere = false;
  try {
    isThere = Deno.statSync(device).isCharDevice === true;
  } catch {
    // A device that cannot be examined cannot be used either.
  }
  if (!isThere) return "the device does not exist";
  const name = device.slice("/dev/".length);
  const isConsole = Deno.readTextFileSync("/proc/consoles").split("\n")
    .some((line) => line.startsWith(`${name} `));
  if (!isConsole) return null;
  return "the device is a kernel console, which carries kernel messages and a login prompt. Remove " +
    `console=${name} from the kernel command line and reboot`;
}

/** Returns null if line noise has corrupted the data. */
function inflate(compressed: Uint8Array): Uint8Array | null {
  try {
    return inflateRawSync(compressed, { maxOutputLength: MAX_DATAGRAM });
  } catch {
    return null;
  }
}

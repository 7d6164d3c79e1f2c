/**
 * A heartbeat link over a serial cable between two nodes, which is independent of switches,
 * addresses and firewalls. The line is slow: one heartbeat takes 50 ms or more. Messages are
 * therefore compressed, and a message that would have to wait for the line is dropped, as on a
 * congested network. The next heartbeat supersedes it.
 */
import { deflateRawSync, inflateRawSync } from "node:zlib";
import type { SerialLinkConfig } from "../../config/types.ts";
import { monotonicMs } from "../../os/clock.ts";
import { SerialLine } from "../../os/device/serial.ts";
import { MAX_DATAGRAM } from "../../wire/frame.ts";
import { encodeSlip, SlipReader } from "../../wire/slip.ts";
import type { Carrier, CarrierEvents } from "./carrier.ts";

/** Bits that the line takes for a byte: a start and a stop bit with each. */
const BITS = 10;
/** A frame may wait so long for those before it, milliseconds. */
const LONGEST_WAIT = 100;
/** The kernel's buffer of a line, bytes: what does not fit is cut off. */
const BUFFER = 4096;

/** Opens the device of `own`; what becomes of it is told. */
export function openSerial(own: SerialLinkConfig, events: CarrierEvents): Carrier {
  const line = new SerialLine(own.device, own.speed);
  const reader = new SlipReader(BUFFER);
  /** When everything will have left, monotonic milliseconds. */
  let free = 0;

  async function listen(): Promise<void> {
    for (let bytes = await line.read(); bytes !== null; bytes = await line.read()) {
      for (const compressed of reader.read(bytes)) {
        const datagram = inflate(compressed);
        if (datagram !== null) events.received(datagram);
      }
    }
  }
  const fail = (error: unknown) =>
    events.failed(error instanceof Error ? error.message : `${error}`);
  queueMicrotask(() => events.opened());
  listen().catch(fail);
  return {
    send(_to, datagram): void {
      const now = monotonicMs();
      if (free - now > LONGEST_WAIT) return;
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

/** Why a device would not do as a link on this machine; null: nothing speaks against it. */
export function whyNoLine(device: string): string | null {
  let isThere = false;
  try {
    isThere = Deno.statSync(device).isCharDevice === true;
  } catch {
    // Whatever keeps it from being looked at keeps it from being used.
  }
  if (!isThere) return "the device does not exist";
  const name = device.slice("/dev/".length);
  const isConsole = Deno.readTextFileSync("/proc/consoles").split("\n")
    .some((line) => line.startsWith(`${name} `));
  if (!isConsole) return null;
  return "the device is a kernel console, which carries kernel messages and a login prompt. Remove " +
    `console=${name} from the kernel command line and reboot`;
}

/** Null: noise has spoilt it. */
function inflate(compressed: Uint8Array): Uint8Array | null {
  try {
    return inflateRawSync(compressed, { maxOutputLength: MAX_DATAGRAM });
  } catch {
    return null;
  }
}

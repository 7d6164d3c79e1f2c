/**
 * Sends an ARP broadcast for the virtual IP address forty times a second, and writes a line of JSON
 * whenever the set of responding hosts changes. It runs on the client host, so it observes what a
 * client would observe.
 *
 * The arguments are the interface, the local address and the address to ask for.
 *
 * @module
 */
import { formatMac, ipBytes } from "../../src/base/ip.ts";
import { arpProbe, ETHERTYPE_ARP } from "../../src/os/net/frames.ts";
import { interfaceByName } from "../../src/os/net/netlink.ts";
import { PacketSocket } from "../../src/os/net/packet.ts";
import { sleep } from "../../src/os/process/timers.ts";

/** Milliseconds between two ARP requests. A kernel replies within a millisecond. */
const PERIOD = 25;
const REPLY = 2;

/** The hosts that replied to one request. */
export interface Answers {
  /** The wall-clock time, in milliseconds. */
  readonly at: number;
  readonly macs: readonly string[];
}

/** Returns the sender's MAC address if the frame is a unicast ARP reply for `ip` to this client. */
function answerer(frame: Uint8Array, own: Uint8Array, ip: Uint8Array): string | undefined {
  const same = (at: number, wanted: Uint8Array) =>
    wanted.every((byte, i) => frame[at + i] === byte);
  if (frame.length < 42 || frame[21] !== REPLY || !same(0, own) || !same(28, ip)) return undefined;
  return formatMac(frame.slice(22, 28));
}

async function main(): Promise<void> {
  const [name = "", self = "", asked = ""] = Deno.args;
  const on = interfaceByName(name)!;
  const ip = ipBytes(asked);
  const question = arpProbe(on.mac!, ip);
  // With a sender address, this is an ordinary request instead of a duplicate address probe.
  question.set(ipBytes(self), 28);
  using socket = new PacketSocket(on, ETHERTYPE_ARP);
  let before = "";
  for (;;) {
    socket.send(question);
    await sleep(PERIOD);
    const macs = new Set<string>();
    for (let frame = socket.receive(); frame !== undefined; frame = socket.receive()) {
      const mac = answerer(frame, on.mac!, ip);
      if (mac !== undefined) macs.add(mac);
    }
    const answers: Answers = { at: Date.now(), macs: [...macs].sort() };
    const now = answers.macs.join();
    if (now === before) continue;
    before = now;
    const line = new TextEncoder().encode(`${JSON.stringify(answers)}\n`);
    for (let sent = 0; sent < line.length;) sent += Deno.stdout.writeSync(line.subarray(sent));
  }
}

if (import.meta.main) await main();

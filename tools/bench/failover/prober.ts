/**
 * The client process. It sends a request to the virtual IP address every {@linkcode PERIOD}
 * milliseconds and records which node answers. It reads the commands `start` and `stop` as lines on
 * standard input, and answers `stop` with one line of JSON. It uses a single loop that waits in
 * poll(2), because the latency of an event loop would distort the measurement.
 *
 * @module
 */
import { monotonicMs } from "../../../src/os/clock.ts";
import { check, libc } from "../../../src/os/libc.ts";
import { encodeInetSockaddr } from "../../../src/os/net/sockets.ts";
import { writeAllSync } from "../../../src/os/write_all.ts";
import type { ProbeReport } from "./probe.ts";

/** Milliseconds between two probes. */
const PERIOD = 2;
/** The minimum time between two replies of one node that is recorded as a gap, in milliseconds. */
const MIN_GAP_MS = 10;
const AF_INET = 2;
const SOCK_DGRAM = 2;
const MSG_DONTWAIT = 0x40;
const POLLIN = 1;

/** The probes and replies since the last `start` command. */
class Log {
  #last: { at: number; who: string } | null = null;
  readonly #gaps: ProbeReport["gaps"][number][] = [];
  readonly #runs: ProbeReport["runs"][number][] = [];
  sent = 0;
  answers = 0;
  latest = 0;
  /** The total delay in sending probes since the last reply. */
  #late = 0;

  /** Records a probe that was sent `late` milliseconds after it was due. */
  asked(late: number): void {
    this.sent++;
    this.latest = Math.max(this.latest, late);
    if (late > PERIOD) this.#late += late;
  }

  heard(at: number, who: string): void {
    this.answers++;
    const before = this.#last;
    if (before !== null && (at - before.at >= MIN_GAP_MS || before.who !== who)) {
      const [ms, late] = [at - before.at, this.#late];
      this.#gaps.push({ from: before.at, ms, late, before: before.who, after: who });
    }
    this.#late = 0;
    if (before?.who !== who) this.#runs.push({ who, from: at });
    this.#last = { at, who };
  }

  report(now: number): ProbeReport {
    const { sent, answers, latest } = this;
    const silent = this.#last === null ? now : now - this.#last.at;
    return {
      gaps: this.#gaps,
      runs: this.#runs,
      sent,
      answers,
      silentAtEnd: silent,
      latestProbe: latest,
    };
  }
}

function main(): void {
  const [address = "", port = ""] = Deno.args;
  const target = encodeInetSockaddr(address, Number(port));
  const socket = check(libc.socket(AF_INET, SOCK_DGRAM, 0), "socket");
  const polled = new Int32Array(4);
  const events = new Int16Array(polled.buffer);
  [polled[0], events[2], polled[2], events[6]] = [socket, POLLIN, 0, POLLIN];
  const probe = new Uint8Array([63]);
  const answer = new Uint8Array(64);
  const from = new Uint8Array(16);
  const fromLength = new Uint32Array(1);
  const order = new Uint8Array(64);
  const text = new TextDecoder();
  let log: Log | null = null;
  let next = 0;
  for (;;) {
    const now = monotonicMs();
    if (log !== null && now >= next) {
      // Send errors are ignored, because they show up as missing replies.
      libc.sendto(socket, probe, 1, MSG_DONTWAIT, target, target.length);
      log.asked(now - next);
      next = next + PERIOD < now ? now + PERIOD : next + PERIOD;
    }
    const wait = log === null ? 1000 : Math.max(0, Math.ceil(next - monotonicMs()));
    libc.poll(polled as unknown as Uint8Array<ArrayBuffer>, 2, wait);
    for (;;) {
      fromLength[0] = from.length;
      const length = libc.recvfrom(socket, answer, answer.length, MSG_DONTWAIT, from, fromLength);
      if (length < 0) break;
      log?.heard(monotonicMs(), text.decode(answer.subarray(0, length)));
    }
    if (events[7] !== 0) {
      const length = Deno.stdin.readSync(order);
      if (length === null) return;
      for (const line of text.decode(order.subarray(0, length)).split("\n")) {
        if (line === "start") {
          log = new Log();
          next = monotonicMs();
        } else if (line === "stop" && log !== null) {
          const report = `${JSON.stringify(log.report(monotonicMs()))}\n`;
          log = null;
          const bytes = new TextEncoder().encode(report);
          writeAllSync(Deno.stdout, bytes);
        }
      }
    }
  }
}

if (import.meta.main) main();

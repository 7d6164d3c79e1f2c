/**
 * Sends one echo request per interval to each ping target, and reports which targets are reachable.
 * A target is reachable if it answered one of the last three requests, and unreachable if it
 * answered none of them. Until either is known, the target is not reported.
 *
 * @module
 */
import { errorMessage } from "../../base/errors.ts";
import type { Config } from "../../config/types.ts";
import { EchoSocket, familyOf } from "../../os/net/ping.ts";
import { PING_MISSES } from "../../protocol/client_network.ts";

const NUMBERS = 2 ** 32;

interface Target {
  readonly host: string;
  readonly family: 4 | 6;
  /** The number of requests since the last reply, including the newest request. */
  unanswered: number;
  answers: boolean | null;
}

/** The callbacks from the pinger to the agent. */
export interface PingerEvents {
  /**
   * Reports whether each target is reachable, omitting those without a result. Called only on
   * changes.
   */
  reach(targets: Readonly<Record<string, boolean>>): void;
  /** Reports that this machine cannot ping addresses of a family. Called once per family. */
  unable(family: 4 | 6, reason: string): void;
}

export class Pinger {
  readonly #events: PingerEvents;
  readonly #token = crypto.getRandomValues(new Uint8Array(8));
  readonly #sockets = new Map<4 | 6, EchoSocket | null>();
  /** The targets of the most recent requests, by sequence number. */
  readonly #asked = new Map<number, Target>();
  #targets: Target[] = [];
  #timer: ReturnType<typeof setInterval> | undefined;
  #interval = 0;
  #usualInterval = 0;
  #hurriedInterval = Infinity;
  #next = 1;
  #reported = "{}";

  /** No request is sent until `follow` is called. */
  constructor(events: PingerEvents) {
    this.#events = events;
  }

  /** Pings the targets of this configuration from now on. Unchanged targets keep their results. */
  follow(config: Config): void {
    const hosts = [...new Set(config.groups.flatMap(({ ping }) => ping))];
    this.#targets = hosts.map((host) =>
      this.#targets.find((target) => target.host === host) ??
        { host, family: familyOf(host), unanswered: 0, answers: null }
    );
    this.#usualInterval = config.cluster.pingInterval;
    this.#schedule();
    this.#report();
  }

  /**
   * Pings fast enough to judge every target in `within` milliseconds. Infinity restores the usual
   * interval.
   */
  hurry(within: number): void {
    this.#hurriedInterval = within / (PING_MISSES + 2);
    this.#schedule();
  }

  #schedule(): void {
    const interval = this.#targets.length === 0
      ? 0
      : Math.min(this.#usualInterval, this.#hurriedInterval);
    if (interval === this.#interval) return;
    clearInterval(this.#timer);
    this.#interval = interval;
    if (interval > 0) this.#timer = setInterval(() => this.#round(), interval);
  }

  /** Stops pinging and closes the sockets. */
  close(): void {
    clearInterval(this.#timer);
    for (const socket of this.#sockets.values()) socket?.close();
    this.#sockets.clear();
  }

  #round(): void {
    for (const socket of this.#sockets.values()) if (socket !== null) this.#receiveReplies(socket);
    for (const target of this.#targets) {
      const socket = this.#socket(target.family);
      // A machine that is not permitted to ping reports no result, so that it does not appear to
      // have lost its network.
      if (socket === null) continue;
      if (target.unanswered >= PING_MISSES) target.answers = false;
      target.unanswered++;
      const number = this.#next;
      this.#next = (this.#next + 1) % NUMBERS;
      this.#asked.set(number, target);
      socket.send(target.host, number);
    }
    const kept = PING_MISSES * Math.max(1, this.#targets.length);
    for (const number of this.#asked.keys()) {
      if (this.#asked.size <= kept) break;
      this.#asked.delete(number);
    }
    this.#report();
  }

  #receiveReplies(socket: EchoSocket): void {
    for (let number = socket.receive(); number !== undefined; number = socket.receive()) {
      const target = this.#asked.get(number);
      if (target === undefined) continue;
      target.unanswered = 0;
      target.answers = true;
    }
  }

  #report(): void {
    const reach: Record<string, boolean> = {};
    for (const { host, answers } of this.#targets) if (answers !== null) reach[host] = answers;
    const text = JSON.stringify(reach);
    if (text === this.#reported) return;
    this.#reported = text;
    this.#events.reach(reach);
  }

  #socket(family: 4 | 6): EchoSocket | null {
    const open = this.#sockets.get(family);
    if (open !== undefined) return open;
    let socket: EchoSocket | null = null;
    try {
      socket = new EchoSocket(family, this.#token);
    } catch (error) {
      this.#events.unable(family, errorMessage(error));
    }
    this.#sockets.set(family, socket);
    return socket;
  }
}

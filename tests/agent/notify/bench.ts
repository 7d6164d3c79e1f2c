/** Several notifiers on a simulated network, with a simulated recipient. */
import type { Move } from "../../../src/status/failovers/types.ts";
import type { Problem } from "../../../src/status/health_types.ts";
import { type Delivery, Notifier } from "../../../src/status/notify/notifier.ts";
import { readGossip, readStored, writeStored } from "../../../src/status/notify/shapes.ts";
import type { Message, Settings } from "../../../src/status/notify/types.ts";

export const BEAT = 200;
export const DELAY = 1000;
export const DEADTIME = 1000;
export const INITDEAD = 4000;
/** How long a delivery takes if it succeeds or is refused, and if it hangs. */
const TAKES = { works: 2 * BEAT, refuses: BEAT, defers: BEAT, hangs: 10_000 } as const;

export function problem(id: string, more: Partial<Problem> = {}): Problem {
  return {
    ...{ id, code: id, severity: "warning", subject: { kind: "volume", name: id }, since: null },
    ...{ summary: `${id}.`, consequence: "It matters.", remedies: [], ...more },
  };
}

export function move(kind: Move["kind"], epoch = 2): Move {
  const text = `Group web moved in epoch ${epoch}`;
  return { group: "web", epoch, kind, from: "a", to: "b", cause: "", downMs: 1, at: "", text };
}

/** One node. The test sets the public fields. */
export class Host {
  problems: Problem[] = [];
  moves: Move[] = [];
  quorum = true;
  /** How each channel behaves on this node. The default is `works`. */
  channels: Record<string, keyof typeof TAKES> = {};
  /** The error of the wall clock. */
  skew = 0;
  notifier: Notifier | null = null;
  incarnation = 0;
  disk = "";
  sending: { delivery: Delivery; until: number; result: "sent" | "failed" | "deferred" }[] = [];

  constructor(public settings: Settings) {}
}

export class Bench {
  now = 0;
  readonly hosts: Record<string, Host> = {};
  /** The messages that have arrived. */
  readonly inbox: (Message & { channel: string; by: string; arrived: number })[] = [];
  attempts = 0;
  /** Decides whether a heartbeat is lost. `isLong` is true if it carries ledger entries. */
  loses: (from: string, to: string, isLong: boolean) => boolean = () => false;
  /** Whether heartbeats cross, so that all nodes decide before any hears the others' decisions. */
  crossing = true;

  constructor(readonly nodes = ["a", "b", "w"], settings: Partial<Settings> = {}) {
    for (const node of nodes) {
      this.hosts[node] = new Host({
        ...{ cluster: "test", node, nodes, delay: DELAY, reminder: Infinity },
        ...{ keepalive: BEAT, deadtime: DEADTIME, initdead: INITDEAD },
        channels: [{ name: "mail", minSeverity: "warning", nodes }],
        ...settings,
      });
      this.start(node);
    }
    this.run(2 * BEAT);
  }

  host(node: string): Host {
    return this.hosts[node]!;
  }

  start(node: string): void {
    const host = this.host(node);
    host.incarnation++;
    host.notifier = new Notifier(host.settings, readStored(host.disk, this.#wall(host)), this.now);
  }

  /** Crashes a node's notifier, which loses its deliveries in progress. */
  crash(node: string): void {
    Object.assign(this.host(node), { notifier: null, sending: [] });
  }

  /** Sets the problems that these nodes see. */
  see(nodes: readonly string[], ...problems: Problem[]): void {
    for (const node of nodes) this.host(node).problems = problems;
  }

  /** Each message that has arrived, as "kind code". */
  get told(): string[] {
    return this.inbox.map(({ kind, code }) => kind === code ? kind : `${kind} ${code}`);
  }

  run(milliseconds: number): void {
    for (const end = this.now + milliseconds; this.now < end;) {
      this.now += BEAT;
      const alive = Object.values(this.hosts).filter(({ notifier }) => notifier !== null);
      const later: (() => void)[] = [];
      for (const host of alive) {
        this.#step(host);
        later.push(this.#heartbeat(host, alive));
        if (!this.crossing) later.pop()!();
      }
      for (const arrive of later) arrive();
    }
  }

  #wall(host: Host): number {
    return Date.UTC(2030, 0, 1) + this.now + host.skew;
  }

  #step(host: Host): void {
    const { now } = this;
    const notifier = host.notifier!;
    const version = notifier.ledger.version;
    for (const { delivery, result } of host.sending.filter(({ until }) => until <= now)) {
      const { message, channel } = delivery;
      if (result === "sent") {
        this.inbox.push({ ...message, channel, by: host.settings.node, arrived: now });
      }
      notifier.finished(delivery, result, now);
    }
    host.sending = host.sending.filter(({ until }) => until > now);
    const { problems, quorum } = host;
    const verdict = problems.some(({ severity }) => severity !== "info") ? "DEGRADED" : "OK";
    const seen = { verdict, problems, quorum, moves: host.moves.splice(0) } as const;
    for (const delivery of notifier.step(seen, { now, wall: this.#wall(host) })) {
      const behaviour = host.channels[delivery.channel] ?? "works";
      this.attempts++;
      host.sending.push({
        delivery,
        until: now + TAKES[behaviour],
        result: behaviour === "works" ? "sent" : behaviour === "defers" ? "deferred" : "failed",
      });
    }
    if (notifier.ledger.version !== version) this.#store(host);
  }

  #store(host: Host): void {
    host.disk = writeStored(host.notifier!.ledger.entries(this.now), this.#wall(host));
  }

  #heartbeat(from: Host, alive: readonly Host[]): () => void {
    const { incarnation, settings: { node } } = from;
    const short = from.notifier!.gossip(this.now);
    const entries = from.notifier!.excerpt(this.now);
    const long = entries.length > 0
      ? readGossip(JSON.parse(JSON.stringify({ ...short, entries })))
      : undefined;
    return () => {
      for (const to of alive.filter((each) => each !== from)) {
        const version = to.notifier!.ledger.version;
        for (const gossip of [short, long]) {
          if (gossip === undefined || this.loses(node, to.settings.node, gossip === long)) continue;
          to.notifier!.hear({ node, incarnation, gossip }, this.now);
        }
        if (to.notifier!.ledger.version !== version) this.#store(to);
      }
    };
  }
}

/**
 * Measures the loss and the round-trip time of each heartbeat link. No packets are added for this:
 * the measurements use the `probe` field of heartbeats. No decision depends on the results.
 *
 * **Loss.** Heartbeats are numbered, and each one is sent over every link. A heartbeat is lost on a
 * link if it has not arrived there one deadtime after it, or a later one, arrived on any link. The
 * sequence number of a frame cannot serve, because it also counts frames sent to other nodes.
 *
 * **Round-trip time.** For each link, a heartbeat echoes the last timestamp that arrived on that
 * link, advanced by the time for which it was held. The recipient subtracts the echo from its own
 * clock, so the clocks of the nodes need not agree.
 *
 * @module
 */
import type { Frame, LinkProbe } from "../../protocol/messages.ts";
import type { LinkStatus } from "../../status/types.ts";

/** Timestamps are microseconds modulo this number, which keeps them short. */
const WRAP = 1e9;
/** A longer round trip, in milliseconds, is the echo of a timestamp from before a reboot. */
const MAX_ROUND_TRIP_MS = 60_000;
/** The reported round-trip time is the median of this many samples. */
const TRIPS = 15;
/** The reported loss is the share among this many heartbeats. */
const RECENT = 300;
/**
 * A link is lossy from this many gaps among this many heartbeats, until as many arrive without a
 * gap. Gaps are counted instead of losses, so that a repaired cable is not reported as lossy.
 */
const LOSSY = { gaps: 8, among: 100 } as const;
/**
 * A link whose round trips all take this many milliseconds leaves the site, where a loss of a few
 * percent is normal. This many of its gaps are not counted.
 */
const DISTANT = { roundTrip: 10, gaps: 7 } as const;

/** What the status document shows about the quality of a link. */
export type LinkQuality = Pick<
  LinkStatus,
  "received" | "lost" | "loss" | "frequentLoss" | "roundTripMs"
>;

interface Link {
  received: number;
  lost: number;
  isLossy: boolean;
  /** For each of the latest heartbeats, whether it was lost. */
  readonly recent: boolean[];
  /** The latest round-trip times, in milliseconds. */
  readonly trips: number[];
  /** The newest heartbeat of the peer's current process that arrived on this link. */
  newest: { readonly number: number; readonly sent: number; readonly at: number } | null;
}

/** A heartbeat that is known to have been sent and may still arrive on more links. */
interface Expected {
  readonly incarnation: number;
  readonly number: number;
  readonly due: number;
  readonly arrivedOn: Set<number>;
}

interface Peer {
  incarnation: number;
  /** The highest number of a heartbeat of that incarnation. */
  number: number;
  readonly expected: Expected[];
  readonly links: readonly Link[];
}

/** The measurements of one node. Times are monotonic milliseconds. */
export class LinkMeter {
  readonly #node: string;
  deadtime: number;
  readonly #peers = new Map<string, Peer>();
  #sent = 0;

  /** @param node the name of the measuring node */
  constructor(node: string, deadtime: number) {
    this.#node = node;
    this.deadtime = deadtime;
  }

  /** Adds the probe to a heartbeat that is about to be sent to all nodes. */
  stamp(frame: Frame, now: number): Frame {
    if (frame.body.type !== "HEARTBEAT") return frame;
    const echoes = [...this.#peers].map(([node, { links }]) => [
      node,
      links.map(({ newest }) =>
        newest === null || now - newest.at >= this.deadtime
          ? null
          : (newest.sent + timestamp(now - newest.at)) % WRAP
      ),
    ]);
    const probe = { n: ++this.#sent, at: timestamp(now), echo: Object.fromEntries(echoes) };
    return { ...frame, body: { ...frame.body, probe } };
  }

  /**
   * Records an authenticated frame from the current process of a peer.
   *
   * @param link the link on which the frame arrived
   * @param shared the number of links that both nodes have
   */
  hear({ node, incarnation, body }: Frame, link: number, shared: number, now: number): void {
    if (body.type !== "HEARTBEAT" || link >= shared) return;
    const { probe } = body;
    if (probe === undefined) return;
    const peer = this.#peerOf(node, shared);
    if (peer.incarnation !== incarnation) {
      // This heartbeat is not counted, because it may have passed unnoticed on another link.
      peer.incarnation = incarnation;
      peer.number = probe.n;
      for (const each of peer.links) each.newest = null;
    }
    settle(peer, now);
    this.#expectUpTo(peer, probe.n, now);
    peer.expected.findLast((each) => each.number === probe.n && each.incarnation === incarnation)
      ?.arrivedOn.add(link);
    this.#time(peer.links[link]!, link, probe, now);
  }

  /** The measurements of the link to a node. The result is empty if there are none. */
  quality(node: string, link: number, now: number): LinkQuality {
    const peer = this.#peers.get(node);
    if (peer?.links[link] === undefined) return {};
    settle(peer, now);
    const { received, lost, isLossy, recent, trips, newest } = peer.links[link];
    const isCurrent = newest !== null && now - newest.at < this.deadtime && trips.length > 0;
    return {
      received,
      lost,
      ...(recent.length > 0 && { loss: share(recent) }),
      ...(isLossy && { frequentLoss: share(recent.slice(-LOSSY.among)) }),
      ...(isCurrent && { roundTripMs: rounded(median(trips)) }),
    };
  }

  /**
   * The shortest of the latest round-trip times, or 0 if there are too few. An agent that was busy reads
   * its waiting heartbeats all at once, so most of the times can show its pause instead of the link.
   */
  lastingTrip(node: string, link: number): number {
    const { trips = [] } = this.#peers.get(node)?.links[link] ?? {};
    return trips.length < TRIPS ? 0 : Math.min(...trips);
  }

  /** Forgets the nodes that have left the configuration. */
  keep(isMember: (node: string) => boolean): void {
    for (const node of this.#peers.keys()) if (!isMember(node)) this.#peers.delete(node);
  }

  #peerOf(node: string, shared: number): Peer {
    const known = this.#peers.get(node);
    if (known?.links.length === shared) return known;
    const links = Array.from(
      { length: shared },
      () => ({ received: 0, lost: 0, isLossy: false, recent: [], trips: [], newest: null }),
    );
    const peer = { incarnation: -1, number: 0, expected: [], links };
    this.#peers.set(node, peer);
    return peer;
  }

  #expectUpTo(peer: Peer, number: number, now: number): void {
    // After a long partition, the oldest of the missing heartbeats are counted all at once.
    const first = Math.max(peer.number + 1, number - RECENT);
    for (const link of peer.links) link.lost += first - (peer.number + 1);
    const [{ incarnation }, due] = [peer, now + this.deadtime];
    for (let next = first; next <= number; next++) {
      peer.expected.push({ incarnation, number: next, due, arrivedOn: new Set() });
    }
    peer.number = Math.max(peer.number, number);
  }

  #time(link: Link, index: number, { n, at, echo }: LinkProbe, now: number): void {
    // A duplicate or a replay would give too long a time.
    if (link.newest !== null && n <= link.newest.number) return;
    const echoed = echo[this.#node]?.[index] ?? null;
    const wasSilent = link.newest === null || now - link.newest.at >= this.deadtime;
    if (wasSilent || echoed === null) link.trips.length = 0;
    link.newest = { number: n, sent: at % WRAP, at: now };
    if (echoed === null) return;
    const trip = (timestamp(now) - echoed % WRAP + WRAP) % WRAP / 1000;
    if (trip <= MAX_ROUND_TRIP_MS) append(link.trips, trip, TRIPS);
  }
}

/**
 * The shortest `deadtime` that suits a round-trip time. A lease counts from its request, ends before
 * `deadtime`, and must outlast a lost packet. `tests/cluster/distant_witness_test.ts` checks the factor.
 */
export function deadtimeFor(roundTrip: number, keepalive: number): number {
  return Math.ceil(keepalive + 4 * roundTrip);
}

/** Counts the heartbeats that have had enough time to arrive. */
function settle({ expected, links }: Peer, now: number): void {
  while (expected[0] !== undefined && expected[0].due <= now) {
    const { arrivedOn } = expected.shift()!;
    links.forEach((link, index) => {
      if (arrivedOn.has(index)) link.received++;
      else link.lost++;
      append(link.recent, !arrivedOn.has(index), RECENT);
      if (link.isLossy || !arrivedOn.has(index)) link.isLossy = keepsLosing(link);
    });
  }
}

function keepsLosing({ recent, isLossy, trips }: Link): boolean {
  const gaps = recent.slice(-LOSSY.among).filter((lost, at, all) => lost && !all[at - 1]).length;
  const isDistant = trips.length > 0 && Math.min(...trips) >= DISTANT.roundTrip;
  return gaps - (isDistant ? DISTANT.gaps : 0) >= (isLossy ? 1 : LOSSY.gaps);
}

function share(losses: readonly boolean[]): number {
  return rounded(losses.filter(Boolean).length / losses.length);
}

function timestamp(milliseconds: number): number {
  return Math.round(milliseconds * 1000) % WRAP;
}

function append<T>(values: T[], value: T, limit: number): void {
  if (values.push(value) > limit) values.shift();
}

function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[values.length >> 1]!;
}

function rounded(value: number): number {
  return Math.round(value * 1000) / 1000;
}

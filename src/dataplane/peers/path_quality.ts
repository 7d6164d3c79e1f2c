/** Takes the measurements that `speed/path_judge.ts` needs for the paths to one peer. */
import type { ReplicationAddress } from "../../config/types.ts";
import { InterfaceCounters, interfaceOf } from "../../os/net/interface_load.ts";
import { sentTraffic } from "../../os/net/tcp_info.ts";
import type { DegradedPath } from "../../protocol/slow_parts.ts";
import { PathJudge, type Traffic } from "../speed/path_judge.ts";
import type { PathTrial } from "./path_trial.ts";
import { addressText, type PeerPaths } from "./peer_paths.ts";
import type { ReplicaLink } from "./replica_link.ts";

/** The interval at which the link's counters are read. */
const INTERVAL_MS = 5000;
/** A trial is evaluated after this long, even if it has not sent all of its data. */
export const TRIAL_MS = 3000;

/** Returns null if no connection can be started. */
export type StartTrial = (address: ReplicationAddress) => PathTrial | null;

interface Round {
  readonly since: number;
  readonly counters: InterfaceCounters;
  readonly trials: readonly (PathTrial | null)[];
}

export class PathQuality {
  readonly judge: PathJudge;
  readonly #paths: PeerPaths;
  #last: { link: ReplicaLink; at: number; sent: Traffic | null } | undefined;
  /** The name of the link's interface, once it has been needed. */
  #interface: string | undefined;
  #counters: InterfaceCounters | undefined;
  #round: Round | undefined;

  constructor(paths: PeerPaths) {
    this.#paths = paths;
    this.judge = new PathJudge(paths.count);
  }

  degradedPaths(peer: string): DegradedPath[] {
    return this.#paths.all.flatMap((address, index) => {
      const fault = this.judge.faultOf(index);
      const inUse = address === this.#paths.current;
      return fault ? [{ peer, address: addressText(address), inUse, ...fault }] : [];
    });
  }

  /** Measures an open link. Returns the address that it should use. Called periodically. */
  tick(now: number, link: ReplicaLink, start: StartTrial): ReplicationAddress {
    const { all, current } = this.#paths;
    const index = all.indexOf(current);
    this.#observe(now, link, index);
    const round = this.#round;
    if (round === undefined) {
      if (this.judge.isTrialDue(now)) {
        this.#round = { since: now, counters: new InterfaceCounters(now), trials: all.map(start) };
      }
      return current;
    }
    const isOver = now - round.since >= TRIAL_MS || round.trials.every((it) => it?.isOver ?? true);
    return isOver ? all[this.#conclude(now, link, index, round)]! : current;
  }

  /** The link of a trial has opened. */
  opened(link: ReplicaLink): void {
    this.#round?.trials.find((trial) => trial?.link === link)?.begin();
  }

  /** Ends the running trials. */
  stop(): void {
    for (const trial of this.#round?.trials ?? []) trial?.stop();
    this.#round = undefined;
  }

  #observe(now: number, link: ReplicaLink, current: number): void {
    const last = this.#last?.link === link ? this.#last : undefined;
    if (last === undefined) this.#interface = undefined;
    else if (now - last.at < INTERVAL_MS) return;
    const sent = sentTraffic(link.fd);
    this.#last = { link, at: now, sent };
    if (!last?.sent || !sent) return;
    this.judge.observe(now, current, difference(sent, last.sent), now - last.at, () => {
      const earlier = this.#counters;
      this.#counters = new InterfaceCounters(now);
      return earlier ? this.#counters.rateSince(earlier, this.#interfaceOf(link)) : 0;
    });
  }

  #conclude(now: number, link: ReplicaLink, current: number, round: Round): number {
    this.stop();
    const counters = new InterfaceCounters(now);
    const used = this.#interfaceOf(link);
    const results = round.trials.map((trial, index) => {
      if (trial === null) return null;
      const { result, interfaceName: name } = trial;
      if (index === current) {
        // Behind the queue of a slow path, even the handshake of a trial can take too long.
        const measured = result ?? (this.judge.isLinkWaiting ? { rate: 0, loss: 0 } : null);
        return measured && { ...measured, load: counters.rateSince(round.counters, used) };
      }
      // The link's traffic proves nothing about another path that shares its interface.
      const load = name === used ? 0 : counters.rateSince(round.counters, name);
      return result && { ...result, load };
    });
    return this.judge.conclude(now, current, results);
  }

  #interfaceOf(link: ReplicaLink): string {
    return this.#interface ??= interfaceOf(link.fd);
  }
}

function difference(later: Traffic, earlier: Traffic): Traffic {
  return {
    bytes: later.bytes - earlier.bytes,
    // The kernel's counters of packets have 32 bits.
    packets: (later.packets - earlier.packets) >>> 0,
    lostPackets: (later.lostPackets - earlier.lostPackets) | 0,
    waitedMs: later.waitedMs - earlier.waitedMs,
  };
}

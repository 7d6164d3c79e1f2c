/**
 * Requests the endpoints of all groups, exchanges the results with the other nodes through the
 * heartbeats, and logs the outages. `status/endpoints` judges the results.
 *
 * @module
 */
import type { ClusterEvent } from "../../protocol/events.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import type { ReadonlyState } from "../../cluster/queries.ts";
import type { GroupEndpoint } from "../../config/endpoint_types.ts";
import type { Config } from "../../config/types.ts";
import { boottimeMs } from "../../os/clock.ts";
import { every } from "../../os/process/periodic.ts";
import { formatDowntime } from "../../base/format.ts";
import { EndpointObserver, type Judgement } from "../../status/endpoints/observer.ts";
import { StartGrace } from "../../status/endpoints/start_grace.ts";
import { Survey } from "../../status/health/survey.ts";
import type { GroupStatus, StatusDocument } from "../../status/types.ts";
import { HistoryFile } from "./history_file.ts";
import { PACE, Prober } from "./prober.ts";
import { evidenceOf, isOnClientNetwork, isSteady, remoteEpoch, vantageOf } from "./vantage.ts";

/** The milliseconds between two writes of the history: at rest, and while there are outages. */
const STORE_EVERY = { usual: 600_000, changed: 15_000 } as const;
/** An outage is logged this many milliseconds after its end, when all nodes have reported on it. */
const LOG_AFTER = 3000;
/** Only the first groups get more frequent requests, which must not slow down a large failover. */
const MAX_FAST_PROBED = 16;

/** What the watch needs from the agent. */
export interface EndpointPorts {
  /** Passes the reports for the next heartbeats to the core. */
  event(event: ClusterEvent): void;
  /** Writes to the event log. */
  note(note: LogEvent): void;
}

interface Watched {
  readonly endpoint: GroupEndpoint;
  /** The settings as text, by which a change is recognized. */
  readonly settings: string;
  readonly observer: EndpointObserver;
  readonly prober: Prober;
  readonly grace: StartGrace;
  judgement: Judgement;
  /** The end of the last outage that was logged. */
  loggedUntil: number;
}

/** The endpoints of one node. */
export class EndpointWatch {
  readonly #state: ReadonlyState;
  readonly #ports: EndpointPorts;
  readonly #file: HistoryFile;
  readonly #watched = new Map<string, Watched>();
  #stop: (() => void) | undefined;
  #ticks = 0;
  #pages = 0;
  #stored = { at: boottimeMs(), outages: 0 };

  constructor(state: ReadonlyState, ports: EndpointPorts) {
    this.#state = state;
    this.#ports = ports;
    this.#file = new HistoryFile(state.config.paths.state);
    this.follow(state.config);
    this.#file.restore(this.#observers(), boottimeMs());
  }

  /** Requests the endpoints of this configuration from now on. A changed one keeps its history. */
  follow({ groups }: Config): void {
    for (const [name, { prober }] of this.#watched) {
      if (groups.some((each) => each.name === name && each.endpoint)) continue;
      prober.rest();
      this.#watched.delete(name);
    }
    const [{ node }, now] = [this.#state.self, boottimeMs()];
    for (const group of groups) {
      const [{ name, endpoint }, old] = [group, this.#watched.get(group.name)];
      const settings = JSON.stringify([endpoint, group.endpointInterval]);
      if (!endpoint || settings === old?.settings) continue;
      old?.prober.rest();
      const observer = old?.observer ?? new EndpointObserver(node, Date.now());
      observer.isBlind = !isOnClientNetwork(group, node);
      this.#watched.set(name, {
        endpoint,
        settings,
        observer,
        prober: new Prober(observer, group),
        grace: new StartGrace(),
        judgement: observer.judge(now, Date.now()),
        loggedUntil: old?.loggedUntil ?? now,
      });
      this.#stop ??= every(PACE.hurried, () => this.#tick());
    }
  }

  /** Adds the endpoints to the groups of a status document. */
  described(document: StatusDocument): readonly GroupStatus[] {
    if (this.#watched.size === 0) return document.groups;
    const [survey, now, { keepalive }] = [new Survey(document), boottimeMs(), this.#state.timing];
    return document.groups.map((group) => {
      const watched = this.#watched.get(group.name);
      if (watched === undefined) return group;
      const current = watched.grace.apply(
        watched.judgement,
        survey.isServing(group),
        now,
        keepalive,
      );
      return { ...group, endpoint: { ...watched.endpoint, ...current } };
    });
  }

  /** Ends the requests and stores the history. */
  async close(): Promise<void> {
    this.#stop?.();
    for (const { prober } of this.#watched.values()) prober.rest();
    if (this.#watched.size > 0) await this.#file.store(this.#observers(), boottimeMs());
  }

  #observers(): Map<string, EndpointObserver> {
    return new Map(this.#watched.entries().map(([name, { observer }]) => [name, observer]));
  }

  #tick(): void {
    const [state, now, all] = [this.#state, boottimeMs(), [...this.#watched]];
    const turns = PACE.usual / PACE.hurried;
    const turn = this.#ticks++;
    for (const [index, [name, watched]] of all.entries()) {
      const { observer, prober } = watched;
      const group = state.groups.get(name);
      const hasTurn = index % turns === turn % turns;
      if (group === undefined || !hasTurn && index >= MAX_FAST_PROBED) continue;
      observer.keepPeers((node) => state.membership.peers.get(node)?.liveness === "alive");
      for (const { node, liveness, heartbeat, heartbeatAt } of state.membership.peers.values()) {
        const { groups, age = 0 } = heartbeat?.endpoints ?? {};
        const report = groups && Object.hasOwn(groups, name) ? groups[name] : undefined;
        if (liveness === "alive") observer.hear(node, report, heartbeatAt - age);
      }
      prober.settle(now, evidenceOf(state, group));
      const vantage = vantageOf(state, group, observer.isObservedByPeer);
      prober.follow(remoteEpoch(state, group));
      prober.tick(now, vantage, isSteady(state, group));
      if (!hasTurn) continue;
      watched.judgement = observer.judge(now, Date.now());
      this.#logOutages(name, watched, now);
    }
    if (turn % turns !== 0) return;
    this.#publish(now);
    const outages = all.reduce((sum, [, { judgement }]) => sum + judgement.outageCount, 0);
    const pause = outages === this.#stored.outages ? STORE_EVERY.usual : STORE_EVERY.changed;
    if (now - this.#stored.at < pause) return;
    this.#stored = { at: now, outages };
    void this.#file.store(this.#observers(), now);
  }

  /** One group at a time sends older spans, and only when a heartbeat has carried the last ones. */
  #publish(now: number): void {
    const { lastHeartbeat, network } = this.#state;
    if (network.endpoints !== null && lastHeartbeat < network.endpoints.at) return;
    const paged = this.#pages++ % this.#watched.size;
    const reports = [...this.#watched].map((
      [name, { observer }],
      index,
    ) => [name, observer.report(now, index === paged)]);
    this.#ports.event({ type: "endpoints", groups: Object.fromEntries(reports) });
  }

  #logOutages(group: string, watched: Watched, now: number): void {
    // A node that was cut off has yet to learn that the other nodes were served.
    if (now - (this.#state.quorumSince ?? now) < LOG_AFTER || watched.judgement.state !== "up") {
      return;
    }
    for (const { at, downMs } of watched.judgement.outages.toReversed()) {
      const start = now - (Date.now() - Date.parse(at));
      if (start <= watched.loggedUntil || now - start - downMs < LOG_AFTER) continue;
      watched.loggedUntil = start + downMs;
      const text = `The endpoint of group ${group} was down for ${formatDowntime(downMs)}`;
      const known = { since: at, downMs };
      this.#ports.note({ level: "info", rule: "endpoint-outage", group, text, known });
    }
  }
}

/**
 * Follows one group through the events of all nodes, and finds the periods in which it did not serve.
 *
 * Only first-hand events count. The active node logs when it stops serving, and the next one logs when
 * it starts. A report that the active node is down proves nothing, because the observer may be the one
 * that is cut off. Such a report only dates a loss that a later start has proven.
 */
import type { Rule } from "../../explanations/rules.ts";
import { loggerOf, timeOf } from "../timeline/merge.ts";
import type { Onset, Silences } from "./silences.ts";
import type { MergedEvent } from "../timeline/types.ts";

/** A period in which a group did not serve. Times are milliseconds since 1970. */
export interface Gap extends Onset {
  /** Null if the events do not show the end. */
  readonly end: number | null;
  /** The node that served before, or null if it is unknown. */
  readonly from: string | null;
  /** The node that served afterwards, or null if there is none. */
  readonly to: string | null;
  /** The epoch in which the group was started again. Absent if it only resumed. */
  readonly epoch?: number;
  /** A clause that can follow "because", or null if the cause is unknown. */
  readonly cause: string | null;
  readonly planned: boolean;
}

/** Why the group is not serving. A resource is named by its id. */
type Obstacle = "stopped" | "suspended" | `resource ${string}`;

interface Draft extends Onset {
  cause: string | null;
  planned: boolean;
  readonly obstacles: Set<Obstacle>;
  /** A restarted agent may still adopt the resources, which then have never stopped. */
  mayBeAdopted?: boolean;
  /** When the last resource was started, if resources are being replaced in place. */
  replacedAt?: number | null;
  /** The push that removes a volume takes effect only after the resources have stopped. */
  awaitsPush?: boolean;
}

type Reason = readonly [clause: (node: string) => string, planned: boolean];

/** The reasons for a stop. The event of a move explains those that always lead to another node. */
const STOP_REASONS: Partial<Record<Rule, Reason>> = {
  "operator-stop": [() => "an administrator stopped it", true],
  "moved": [() => "an administrator requested a switchover", true],
  "standby": [(node) => `${node} was in standby mode`, true],
  "shutdown": [(node) => `the agent on ${node} was stopped`, true],
  "check-required": [(node) => `a required check failed on ${node}`, false],
  "network-lost": [(node) => `clients could not reach ${node}`, false],
};

/** The events of a node that concern every group that it runs. */
export const NODE_RULES: readonly string[] = [
  "agent-started",
  "config",
  "shutdown",
  "own-pause",
] satisfies Rule[];

/** The history of one group. */
export class GroupTrace {
  readonly gaps: Gap[] = [];
  readonly #silences: Silences;
  /** The node that served last. Null until an event shows it. */
  #server: string | null = null;
  #servedSince = 0;
  /** For each node that has served, the epoch in which another node succeeded it. */
  readonly #succeededIn = new Map<string, number>();
  #isNew = false;
  #open: Draft | null = null;
  #stopReason: Reason | undefined;
  /** When the lease ended during the last pause of the active node's agent, and when the pause did. */
  #pause: { readonly leaseEnd: number; readonly end: number } | null = null;

  constructor(silences: Silences) {
    this.#silences = silences;
  }

  /** The node that served last, or null if no event shows it. */
  get server(): string | null {
    return this.#server;
  }

  /** Processes an event of the group, or one with a rule in {@linkcode NODE_RULES}. */
  follow(event: MergedEvent): void {
    const { rule, group, known: { owner, epoch } } = event;
    const node = loggerOf(event);
    const at = timeOf(event);
    // The start of a group that has run for long is no longer among the events.
    if (typeof owner === "string" && owner !== "released") this.#server ??= owner;
    if (rule === "first-take") this.#isNew = true;
    if (rule === "running") return this.started(node, at, Number(epoch));
    if (rule === "start" && this.#isSuccessor(node, Number(epoch))) return this.lose(at);
    if (rule === "failed" && this.#open?.planned) {
      this.#begin({ at }, "stopped", null);
      this.#open.cause += `, and it then failed on ${node}`;
      this.#open.planned = false;
    }
    if (node !== this.#server && (this.#server !== null || group === undefined)) return;
    const wasServing = this.#open === null;
    this.#followServer(event, node, at);
    if (wasServing && this.#open !== null) this.#server = node;
  }

  /** Notes that all resources are running on a node. */
  started(node: string, at: number, epoch: number): void {
    this.#settleReplacement();
    if (this.#isOutdated(node, epoch)) return;
    // The epochs begin again if the state of the group is lost.
    for (const [each, its] of this.#succeededIn) if (its > epoch) this.#succeededIn.delete(each);
    if (this.#isSuccessor(node, epoch)) {
      this.#succeededIn.set(this.#server!, epoch);
      this.lose(at);
    }
    const isFirst = this.#isNew || epoch <= 1;
    if (this.#server === null && !isFirst) this.#begin({ at, after: 0 }, "stopped", null);
    this.#end(at, node, epoch);
  }

  /** Notes that the active node had failed by this time, without having logged it. */
  lose(by: number): void {
    this.#settleReplacement();
    if (this.#open !== null) return void this.#open.obstacles.add("stopped");
    const onset = this.#silences.onset(this.#server!, this.#servedSince, by);
    const isUnseen = onset.after !== undefined;
    const what = isUnseen ? "went down while no other node observed it" : "stopped responding";
    this.#begin(onset, "stopped", `${this.#server} ${what}`);
  }

  /** The gap whose end is not among the events, given whether the group is serving now. */
  unfinished(isServing: boolean): (Gap & { readonly mayBeAdopted: boolean }) | null {
    if (isServing) this.#settleReplacement();
    if (this.#open === null) return null;
    return { ...this.#gap(null, null), mayBeAdopted: this.#open.mayBeAdopted ?? false };
  }

  #isSuccessor(node: string, epoch: number): boolean {
    return this.#server !== null && node !== this.#server && !this.#isOutdated(node, epoch);
  }

  /** If a node boots with a clock that is behind, its old events appear after those of its successor. */
  #isOutdated(node: string, epoch: number): boolean {
    const isServing = this.#open === null || this.#open.replacedAt !== undefined;
    return isServing && epoch < (this.#succeededIn.get(node) ?? 0);
  }

  #followServer({ rule, known }: MergedEvent, node: string, at: number): void {
    const resource = `resource ${known.resource}` as const;
    this.#stopReason = STOP_REASONS[rule as Rule] ?? this.#stopReason;
    switch (rule as Rule) {
      case "stop": {
        const [clause, planned] = this.#stopReason ?? [() => `${node} stopped it`, true];
        this.#settleReplacement();
        return this.#begin({ at }, "stopped", clause(node), planned);
      }
      case "failed":
      case "failed-held":
      case "restart":
      case "restarts-used-up": {
        const obstacle = known.resource === undefined ? "stopped" : resource;
        const mode = rule === "failed-held" ? " in maintenance mode" : "";
        return this.#failed(obstacle, at, `${known.resource ?? "it"} failed on ${node}${mode}`);
      }
      case "config":
        // Other events with this rule report a detail of the same push.
        if (known.before !== undefined) this.#pushed();
        return;
      case "start-failed":
        if (this.#open !== null) delete this.#open.replacedAt;
        return;
      case "resource-stop":
      case "resource-forcedStop":
        return this.#resourceStopped(resource, node, at);
      case "resource-start":
      case "resource-back":
        if (this.#open?.replacedAt !== undefined) this.#open.replacedAt = at;
        return this.#remove(resource, at);
      case "own-pause":
        this.#pause = { leaseEnd: at - Number(known.pausedForMs) + Number(known.leaseMs), end: at };
        return;
      case "lease-lost":
        return this.#suspended(node, at);
      case "lease-back":
        return this.#remove("suspended", at);
      case "deposed":
        return this.#begin({ at }, "stopped", `${node} lost its lease`);
      case "agent-started":
        return this.#agentStarted(node, at);
      case "guard-froze":
      case "not-adopted":
        if (this.#open !== null) this.#open.mayBeAdopted = false;
        return;
      case "adopted":
        if (this.#open?.mayBeAdopted) this.#open = null;
    }
  }

  #failed(obstacle: Obstacle, at: number, cause: string): void {
    const open = this.#open;
    // A resource that does not start with its new settings has been down since it was stopped.
    const isReplaced = open?.replacedAt !== undefined && open.obstacles.has(obstacle);
    if (isReplaced) this.#open = null;
    this.#settleReplacement();
    this.#begin({ at: isReplaced ? open.at : at }, obstacle, cause);
  }

  /** What a push starts or stops does not continue the replacement that an earlier push began. */
  #pushed(): void {
    if (this.#open?.awaitsPush) this.#open.awaitsPush = false;
    else this.#settleReplacement();
  }

  #suspended(node: string, at: number): void {
    this.#settleReplacement();
    const { leaseEnd = NaN, end = 0 } = this.#pause ?? {};
    const wasPaused = at - end < 1000 && leaseEnd < at;
    const cause = wasPaused
      ? `the agent on ${node} was paused`
      : `${node} could not reach a majority of the voters`;
    this.#begin({ at: wasPaused ? Math.max(leaseEnd, this.#servedSince) : at }, "suspended", cause);
  }

  #agentStarted(node: string, at: number): void {
    this.#settleReplacement();
    const wasServing = this.#open === null;
    this.lose(at);
    if (!wasServing) return;
    const open = this.#open!;
    open.mayBeAdopted = true;
    if (open.at === at && open.after === undefined) open.cause = `the agent on ${node} restarted`;
  }

  #resourceStopped(resource: Obstacle, node: string, at: number): void {
    if (this.#open?.replacedAt) this.#settleReplacement();
    const wasServing = this.#open === null;
    this.#begin({ at }, resource, `resources were restarted or replaced on ${node}`, true);
    if (wasServing) this.#open!.replacedAt = null;
    if (resource.startsWith("resource volume:")) this.#open!.awaitsPush = true;
  }

  /** A resource that a push has removed never starts again, and its stop alone is no outage. */
  #settleReplacement(): void {
    const at = this.#open?.replacedAt;
    if (at === null) this.#open = null;
    else if (at !== undefined) this.#end(at, this.#server);
  }

  #begin(onset: Onset, obstacle: Obstacle, cause: string | null, planned = false): void {
    this.#open ??= { ...onset, cause, planned, obstacles: new Set() };
    this.#open.obstacles.add(obstacle);
    if (obstacle === "stopped") delete this.#open.replacedAt;
  }

  #remove(obstacle: Obstacle, at: number): void {
    const obstacles = this.#open?.obstacles;
    if (obstacles?.delete(obstacle) && obstacles.size === 0) this.#end(at, this.#server);
  }

  #end(at: number, node: string | null, epoch?: number): void {
    if (this.#open !== null) this.gaps.push({ ...this.#gap(at, node), ...(epoch && { epoch }) });
    this.#open = null;
    this.#stopReason = undefined;
    this.#server = node;
    this.#servedSince = at;
  }

  #gap(end: number | null, to: string | null): Gap {
    const { at, after, cause, planned } = this.#open!;
    const onset = after === undefined ? { at } : { at, after };
    return { ...onset, end, from: this.#server, to, cause, planned };
  }
}

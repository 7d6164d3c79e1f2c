/**
 * Keeps a provider pointing at this node while the node has the group's lease.
 *
 * No provider accepts a condition with a claim, so a request of the previous owner can arrive last.
 * The owner therefore keeps reading the holder, and claims again if it differs.
 *
 * @module
 */
import { errorMessage } from "../../base/errors.ts";
import { isProvided, type ProvidedResource } from "../../config/resource_types.ts";
import { runningMs } from "../../os/process/running_time.ts";
import { pause } from "../../os/process/timers.ts";
import type { Caveat } from "../caveat.ts";
import type { ResourceContext } from "../kind.ts";
import { MissingPrerequisite } from "../process/prerequisite_watch.ts";
import { apiOf, whyNoAccess } from "./access.ts";
import { type ProviderApi, Refusal } from "./api.ts";
import { Pace } from "./pace.ts";

/** Milliseconds for a test of the access. All are below the timeouts of their callers. */
const PATIENCE = { preflight: 8000, beforeMove: 25_000, ready: 4000 } as const;
/** These polls last until the periodic preflight has run. */
const SUCCESSOR_POLLS = { count: 300, pause: 250 } as const;
const START_POLL_MS = 20;
/** The number of consecutive refused claims after which another node should try. */
const MAX_REFUSALS = 3;

/**
 * Whether each address led to this node when that was last known. It decides whether a group may
 * start during an outage of the API, and must outlast the resource, which a push replaces.
 */
const ledHere = new Map<string, boolean>();

/** The state from a start or a resumption until the next stop or suspension. */
class Watch {
  readonly controller = new AbortController();
  readonly pace = new Pace(runningMs());
  /** The node that the last successful read has found, or a description of another target. */
  holder: string | undefined;
  hasClaimed = false;
  /** The error of the last round. */
  failure: string | undefined;
  refusals = 0;
}

/** The provider's side of one address. */
export class Claimant {
  readonly #first: ProvidedResource;
  readonly #context: ResourceContext;
  readonly #key: string;
  #watch: Watch | undefined;
  #ended: Promise<unknown> = Promise.resolve();
  #gaveUpAt = Infinity;
  #successorTimer: ReturnType<typeof setTimeout> | undefined;

  constructor(resource: ProvidedResource, context: ResourceContext) {
    this.#first = resource;
    this.#context = context;
    this.#key = `${context.node} ${resource.address}`;
  }

  /** The previous agent process had the address. */
  inherit(): void {
    ledHere.set(this.#key, true);
  }

  /** Begins to read and to claim in the background. */
  begin(): void {
    if (this.#watch !== undefined) return;
    clearTimeout(this.#successorTimer);
    const watch = this.#watch = new Watch();
    this.#ended = this.#ended.then(() => this.#keep(watch));
  }

  /** Cancels the request or kills the command that is in progress. Releases nothing. */
  async end(): Promise<void> {
    if (this.#watch !== undefined) this.#noticeSuccessor(SUCCESSOR_POLLS.count);
    this.#watch?.controller.abort("the group has stopped or lost its lease");
    this.#watch = undefined;
    await this.#ended;
  }

  /** Waits until a read confirms this node, or until the group should start without that. */
  async confirmed(signal: AbortSignal): Promise<void> {
    const halfway = runningMs() + this.#first.startTimeout / 2;
    for (; !signal.aborted && this.refusal() === undefined; await pause(START_POLL_MS, signal)) {
      const { holder, failure } = this.#watch ?? {};
      if (holder === this.#context.node || this.#context.inMaintenance?.()) return;
      const isSilent = holder === undefined && runningMs() > halfway;
      if ((failure !== undefined || isSilent) && ledHere.get(this.#key)) return;
    }
    this.#gaveUpAt = runningMs();
    const { misdirected, unconfirmed } = this.caveat();
    throw new MissingPrerequisite(misdirected ?? unconfirmed ?? "the group has no lease");
  }

  /** The reason why this node cannot get the address, unless that may be an outage of the API. */
  refusal(): string | undefined {
    if ((this.#watch?.refusals ?? 0) < MAX_REFUSALS || ledHere.get(this.#key)) return undefined;
    return this.#watch?.failure;
  }

  caveat(): Caveat {
    if (this.#watch === undefined) return {};
    const { holder, failure, pace } = this.#watch;
    const provider = `provider ${this.#resource.provider.name}`;
    if (holder !== undefined && holder !== this.#context.node) {
      const cause = failure === undefined ? "" : ` (${failure})`;
      return { misdirected: `${provider} points the address at ${holder}${cause}` };
    }
    // Public APIs fail single requests routinely.
    if (holder !== undefined && pace.failures < 2) return {};
    return { unconfirmed: `${provider}: ${failure ?? "it has not answered yet"}` };
  }

  /** Rejects if this node could not claim the address. */
  async preflight(patience?: number): Promise<void> {
    patience ??= this.#context.isBeforeMove ? PATIENCE.beforeMove : PATIENCE.preflight;
    if (this.#context.runsElsewhere?.()) ledHere.set(this.#key, false);
    const why = await whyNoAccess(this.#resource, this.#context, patience);
    if (why !== null) throw new MissingPrerequisite(why);
  }

  /** Rejects while another start would fail too. */
  async ready(): Promise<void> {
    await this.preflight(PATIENCE.ready).catch((error) => {
      const hasWaited = runningMs() - this.#gaveUpAt > 2 * this.#first.startTimeout;
      if (ledHere.has(this.#key) || !hasWaited) throw error;
      // The cluster has started during an outage, and no other node has succeeded either. The
      // address may well lead here, and a stopped group certainly serves nobody.
      ledHere.set(this.#key, true);
    });
  }

  /** A push changes the settings of a provider without replacing the resource. */
  get #resource(): ProvidedResource {
    const now = this.#context.configured?.(this.#first.id);
    const applies = now !== undefined && isProvided(now) &&
      this.#context.node in now.provider.servers;
    return applies ? now : this.#first;
  }

  get #mayClaim(): boolean {
    return this.#context.leaseHolds?.() !== false && !this.#context.inMaintenance?.();
  }

  /** Once another node runs the group, the last read of this node is out of date. */
  #noticeSuccessor(polls: number): void {
    const { runsElsewhere } = this.#context;
    if (runsElsewhere === undefined || polls === 0) return;
    if (runsElsewhere()) return void ledHere.set(this.#key, false);
    this.#successorTimer = setTimeout(
      () => this.#noticeSuccessor(polls - 1),
      SUCCESSOR_POLLS.pause,
    );
    Deno.unrefTimer(this.#successorTimer);
  }

  async #keep(watch: Watch): Promise<void> {
    const { pace, controller: { signal } } = watch;
    while (!signal.aborted) {
      const { id, provider: { name, interval } } = this.#resource;
      const api = apiOf(this.#resource, this.#context);
      const failure = await this.#round(api, watch).then(() => undefined, errorMessage);
      if (signal.aborted) return;
      watch.failure = failure;
      pace.endRound(failure !== undefined);
      if (pace.failures === 2) this.#context.log("warning", `${id}: provider ${name}: ${failure}`);
      const isUrgent = watch.holder !== this.#context.node && this.#mayClaim;
      await pause(
        pace.pause(runningMs(), { isUrgent, interval, spacing: api.spacing?.() ?? 0 }),
        signal,
      );
    }
  }

  async #round(api: ProviderApi, watch: Watch): Promise<void> {
    const isDue = () =>
      watch.holder !== this.#context.node && this.#mayClaim && watch.pace.mayClaim(runningMs());
    try {
      await this.#read(api, watch);
    } catch (error) {
      // Reads can be limited or broken while claims work. Without any read, one claim is enough.
      if (!isDue() || watch.holder === undefined && watch.hasClaimed) throw error;
      watch.failure = errorMessage(error);
    }
    if (!isDue()) return;
    await this.#claim(api, watch);
    await this.#read(api, watch);
  }

  async #read(api: ProviderApi, watch: Watch): Promise<void> {
    const { signal } = watch.controller;
    const { id, provider } = this.#resource;
    const holder = nameOf(await api.holder({ signal }), provider.servers);
    signal.throwIfAborted();
    const isHere = holder === this.#context.node;
    if (holder !== watch.holder && watch.holder !== undefined) {
      const text = `${id}: provider ${provider.name} now points the address at ${holder}`;
      this.#context.log(isHere ? "info" : "warning", text);
    }
    watch.holder = holder;
    ledHere.set(this.#key, isHere);
    if (isHere) watch.refusals = 0;
  }

  async #claim(api: ProviderApi, watch: Watch): Promise<void> {
    const { signal } = watch.controller;
    const permit = () => {
      if (!signal.aborted && this.#mayClaim) return;
      throw new Error("the lease expired or maintenance mode began during the claim");
    };
    await api.claim({ signal, permit }).catch((error) => {
      watch.refusals = error instanceof Refusal ? watch.refusals + 1 : 0;
      throw error;
    });
    watch.pace.claimed(runningMs());
    [watch.hasClaimed, watch.refusals] = [true, 0];
    if (watch.holder !== undefined) watch.failure = undefined;
    ledHere.set(this.#key, true);
  }
}

function nameOf(holder: string | null, servers: Readonly<Record<string, string>>): string {
  if (holder === null) return "no node";
  return Object.keys(servers).find((node) => servers[node] === holder) ??
    `the unknown server ${holder}`;
}

/** Observes the groups that run on this node, and records their profiles. */
import { errorMessage } from "../../base/errors.ts";
import { mountPointOf } from "../../config/constraints/kind_traits.ts";
import type { Config, ResourceConfig } from "../../config/types.ts";
import { type Listener, listeningSockets, withFamilies } from "../../os/net/listeners.ts";
import { runningMs } from "../../os/process/running_time.ts";
import { waitAtMost, withTimeout } from "../../os/process/timers.ts";
import { isObservable, madePortable, observeService } from "../../resource/profile/observation.ts";
import { ownersIn } from "../../resource/profile/owners.ts";
import type { Accounts } from "../../resource/profile/profile_types.ts";
import { Recollection } from "../../resource/profile/recollection.ts";
import { residentsOf } from "../../resource/profile/residents.ts";
import { addressesOf } from "../../resource/resource_addresses.ts";
import { processesOf, type Starter } from "../../resource/resource_processes.ts";
import { logText } from "../../status/logging.ts";
import { ProfileStore } from "./profile_store.ts";

/**
 * The pause between two rounds in milliseconds. It is short after a start, because the passive node
 * needs the profile before the first failover. It then grows, and is at least a multiple of the duration
 * of a round, because a server may have many thousands of open files.
 */
const PAUSE = { first: 500, growth: 4, usual: 60_000, most: 900_000, rounds: 300 } as const;
/** The owners are searched this many milliseconds after a start, and then at this interval. */
const OWNERS = { first: 2_000, interval: 3_600_000, timeout: 60_000 } as const;
/** A round that waits for a hung process must not keep the agent from exiting. */
const LAST_ROUND_MS = 5_000;
/** An observation that has failed or hung for this many milliseconds is reported. */
const PATIENCE_MS = 120_000;

interface Running {
  readonly resources: readonly ResourceConfig[];
  readonly starter: Starter;
  /** Aborted when a resource of the group begins to start or stop. */
  readonly steady: AbortController;
  readonly since: number;
  observedAt: number;
  /** When the attempts since the last observation began. */
  triedSince: number;
  isBusy?: boolean;
  /** The error of the last attempt. */
  error?: string | undefined;
  ownersDue: number;
  /** The owners that the next round records. */
  owners?: Accounts | undefined;
}

/** Keeps the profiles of this node's groups current. */
export class ProfileWatch {
  readonly store: ProfileStore;
  /** The virtual IP addresses of all groups. */
  virtualAddresses: readonly string[] = [];
  readonly #node: string;
  readonly #changed: (group: string) => void;
  readonly #running = new Map<string, Running>();
  readonly #recollections = new Map<string, Recollection>();
  #pause: number = PAUSE.first;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #work = Promise.resolve();

  /** @param changed is called after the start of a group, and when its profile has changed */
  constructor(config: Config, node: string, changed: (group: string) => void) {
    this.#node = node;
    this.#changed = changed;
    this.store = new ProfileStore(config.paths.state, config.groups.map(({ name }) => name));
    this.follow(config.groups);
  }

  follow(groups: Config["groups"]): void {
    this.store.follow(groups.map(({ name }) => name));
    this.virtualAddresses = groups.flatMap(({ resources }) => resources.flatMap(addressesOf))
      .map(({ address }) => address);
  }

  /** Called after each step of a group's runner. `resources` is null unless all of them are up. */
  steady(group: string, resources: readonly ResourceConfig[] | null, starter: Starter): void {
    const known = this.#running.get(group);
    if ((known?.resources ?? null) === resources) return;
    known?.steady.abort("the group is changing");
    this.#running.delete(group);
    if (!resources?.some(isObservable)) return;
    const since = runningMs();
    const times = {
      since,
      observedAt: -Infinity,
      triedSince: since,
      ownersDue: since + OWNERS.first,
    };
    this.#running.set(group, { resources, starter, steady: new AbortController(), ...times });
    this.#observeAfter(this.#pause = PAUSE.first);
  }

  /** Whether all resources of a group with a profile are up on this node. */
  isRunning(group: string): boolean {
    return this.#running.has(group);
  }

  /** Why the profile of a running group is outdated, so that copies on its ports may go unnoticed. */
  failure(group: string, now = runningMs()): string | undefined {
    const { triedSince = Infinity, error } = this.#running.get(group) ?? {};
    if (now - triedSince < PATIENCE_MS) return undefined;
    return `its processes cannot be observed: ${error ?? "the observation does not finish"}`;
  }

  /** Ends the observations, and waits for the last write. */
  async close(): Promise<void> {
    for (const { steady } of this.#running.values()) steady.abort("the agent is stopping");
    this.#running.clear();
    clearTimeout(this.#timer);
    await waitAtMost(LAST_ROUND_MS, this.#work);
    await this.store.close();
  }

  #observeAfter(milliseconds: number): void {
    clearTimeout(this.#timer);
    if (this.#running.size === 0) return;
    const round = () => this.#work = this.#work.then(() => this.#round());
    Deno.unrefTimer(this.#timer = setTimeout(round, milliseconds));
  }

  /** The groups are observed together, so that they share one survey of the processes. */
  async #round(): Promise<void> {
    const [began, timer] = [runningMs(), this.#timer];
    const due = [...this.#running].filter(([, { since, observedAt, isBusy }]) =>
      !isBusy && (began - since < PAUSE.usual || began - observedAt > PAUSE.usual / 2)
    );
    const sockets = due.length > 0 ? listeningSockets() : Promise.resolve([]);
    const listening = sockets.then((all) => madePortable(withFamilies(all), this.virtualAddresses));
    // A process that hangs must not delay the observation of the other groups.
    await waitAtMost(
      PAUSE.usual,
      Promise.all(due.map((each) => this.#attempt(...each, listening))),
    );
    // A group that has started meanwhile has set the timer.
    if (timer !== this.#timer) return;
    this.#pause = Math.min(this.#pause * PAUSE.growth, PAUSE.usual);
    const cost = this.#pause < PAUSE.usual ? 0 : PAUSE.rounds * (runningMs() - began);
    this.#observeAfter(Math.min(Math.max(this.#pause, cost), PAUSE.most));
  }

  /** Never rejects. */
  async #attempt(
    group: string,
    running: Running,
    listening: Promise<Map<number, Listener>>,
  ): Promise<void> {
    running.isBusy = true;
    running.triedSince = Math.min(running.triedSince, runningMs());
    try {
      await this.#observe(group, running, await listening);
      [running.triedSince, running.error] = [Infinity, undefined];
    } catch (error) {
      running.error = errorMessage(error);
      logText("warning", `${this.#node} cannot observe ${group}: ${running.error}`);
    }
    running.isBusy = false;
  }

  async #observe(group: string, running: Running, listening: Map<number, Listener>): Promise<void> {
    const { resources, starter, steady } = running;
    // Without a guard, the service cannot be told from its status commands.
    const origin = starter.guard === undefined ? "any" : "start";
    const services = await Promise.all(
      resources.filter(isObservable).map(async ({ id }) =>
        await observeService(id, await processesOf(id, starter, origin), listening)
      ),
    );
    const residents = await residentsOf(resources);
    if (steady.signal.aborted) return;
    const [isFirst, now] = [running.observedAt < running.since, runningMs()];
    running.observedAt = now;
    if (!this.#recollections.has(group)) this.#recollections.set(group, new Recollection());
    const seen = { services, residents, owners: running.owners };
    const content = this.#recollections.get(group)!.combine(this.store.of(group), seen, now);
    running.owners = undefined;
    if (this.store.record(group, this.#node, content) || isFirst) this.#changed(group);
    if (now >= running.ownersDue) void this.#searchOwners(running);
  }

  /** Nothing waits for the search, because the file system may be frozen. Never rejects. */
  async #searchOwners(running: Running): Promise<void> {
    const mounts = running.resources.flatMap((each) => mountPointOf(each) ?? []);
    running.ownersDue = Infinity;
    if (mounts.length === 0) return;
    const search = (signal: AbortSignal) => ownersIn(mounts, signal);
    running.owners = await withTimeout(OWNERS.timeout, search, running.steady.signal)
      .catch(() => undefined);
    [running.ownersDue, running.observedAt] = [runningMs() + OWNERS.interval, -Infinity];
    if (running.owners !== undefined) this.#observeAfter(PAUSE.first);
  }
}

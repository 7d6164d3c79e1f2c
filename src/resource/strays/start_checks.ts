/**
 * Ensures that a service serves only if it was started after its storage.
 *
 * Stray copies are stopped before the storage starts, because a service that saves its state when
 * it stops could otherwise overwrite the group's files. The later resources are probed again when
 * the storage is up. A copy that appears after that has the right files, so the start of its
 * resource keeps it. This is how a unit that an earlier unit requires is started only once.
 */
import { errorMessage } from "../../base/errors.ts";
import {
  mountPointOf,
  providesStorage,
  runsPrograms,
} from "../../config/constraints/kind_traits.ts";
import { runningMs } from "../../os/process/running_time.ts";
import { pause } from "../../os/process/timers.ts";
import type { Health, Member, ResourceKind } from "../kind.ts";
import { POLL_MS } from "../process/process_group.ts";
import { gatedUnitOf, setPermit } from "../systemd/start_gate.ts";
import { limited, probe, SCRIPTED } from "./probe.ts";
import type { PortCopies } from "./port_copies.ts";
import { mountTable } from "../../os/disk/mount_table.ts";
import type { Rule } from "../../explanations/rules.ts";
import { isRehearsing, rehearsalGone } from "../process/rehearsed.ts";

/** The checks have timeouts of their own, so they suspend that of the start for this long at most. */
const LONGEST_MS = 86_400_000;

/** What the checks need from the group's runner. */
export interface StartPorts {
  members(): readonly Member[];
  /** Whether the group has lost its lease. */
  isSuspended(): boolean;
  node(): string;
  /** See `ResourceContext.providers`. */
  providers(): readonly Member["config"][];
  /** Logs a warning about the resource at this index. */
  note(rule: Rule, text: string, index: number): void;
  /** The resource at this index has failed. */
  died(index: number, reason: string): void;
}

/** The checks that precede the starts of one group's resources. */
export class StartChecks {
  readonly #ports: StartPorts;
  readonly #copies: PortCopies;
  /** The resources that have no copy that is older than the group's storage. */
  #cleared = new WeakSet<ResourceKind>();
  /** The index of the resource that follows storage that has just started. */
  #afterStorage = -1;
  #permitted: readonly string[] = [];

  constructor(ports: StartPorts, copies: PortCopies) {
    this.#ports = ports;
    this.#copies = copies;
  }

  /** Forgets all results, at the start of the group. */
  reset(): void {
    this.#cleared = new WeakSet();
    this.#afterStorage = -1;
  }

  /** Closes the start gates of the units that the cluster has not started. */
  withdrawPermits(): void {
    for (const unit of this.#permitted) setPermit(unit, "starting", false);
    this.#permitted = [];
  }

  /**
   * Must precede every start that is not an adoption, and rejects if the resource may not start.
   * Returns null if there is nothing to wait for. `extend` moves the deadline of the start.
   */
  before(index: number, signal: AbortSignal, extend: (ms: number) => void): Promise<void> | null {
    const members = this.#ports.members();
    const { config } = members[index]!;
    const [isStorage, followsStorage] = [providesStorage(config), this.#afterStorage === index];
    if (isStorage) this.reset();
    this.#afterStorage = isStorage ? index + 1 : -1;
    const suspects = isStorage && followsStorage
      ? []
      : members.slice(index).filter(({ kind }) => kind.stray && !this.#cleared.has(kind));
    const mounts = members.slice(0, runsPrograms(config) && !followsStorage ? index : 0)
      .filter(({ config }) => mountPointOf(config) !== undefined);
    // An address that precedes a mount would bring clients to a daemon that the mount ends later.
    const unmounted = isAddress(config) && !isAddress(members[index - 1]?.config)
      ? members.slice(index).flatMap(({ kind }) => kind.mountPoint ?? [])
      : [];
    const isMisled = isRehearsing() && members.some((each) => SCRIPTED.includes(each.config.kind));
    const listening = members.slice(index, index === 0 ? undefined : index + 1)
      .filter(({ config }) => this.#copies.concerns([config]));
    if (suspects.length + mounts.length + unmounted.length + listening.length === 0 && !isMisled) {
      return this.#permit(members.slice(index));
    }
    const began = runningMs();
    extend(LONGEST_MS);
    return (async () => {
      if (isMisled) await rehearsalGone();
      await this.#requireMounts(mounts, members, signal);
      await this.#clear(suspects, members, { isStorage, followsStorage }, signal);
      await this.#stopCopies(listening, members, index, signal);
      await Promise.all(unmounted.map((each) => each.endWriters(signal)));
      // The runner begins no start without a lease, and the resources rely on that.
      while (this.#ports.isSuspended() && !signal.aborted) await pause(POLL_MS, signal);
      signal.throwIfAborted();
      for (const { kind } of isStorage ? [] : suspects) this.#cleared.add(kind);
      this.#permit(members.slice(index));
    })().finally(() => extend(runningMs() - began - LONGEST_MS));
  }

  /** A service may need the later units, so all that have their storage are allowed to start. */
  #permit(members: readonly Member[]): null {
    const configs = members.map(({ config }) => config);
    const end = configs.findIndex(providesStorage);
    this.withdrawPermits();
    this.#permitted = configs.slice(0, end < 0 ? undefined : end || 1)
      .flatMap((config) => gatedUnitOf(config) ?? []);
    for (const unit of this.#permitted) setPermit(unit, "starting", true);
    return null;
  }

  /** A service fails at once if it is stopped for an unmount, long before the mount's next check. */
  async #requireMounts(mounts: Member[], all: readonly Member[], signal: AbortSignal) {
    for (const mount of mounts) {
      const { config, kind } = mount;
      // The check of a script or unit is slow, and may fail for other reasons.
      const isListed = (await mountTable()).some(({ path }) => path === mountPointOf(config));
      if (isListed && config.kind !== "mount") continue;
      const { state, caveat, reason = caveat?.doubt ?? "" } = await limited(
        mount,
        config.monitorTimeout,
        signal,
        (it) => kind.monitor(it),
      );
      // A resource agent whose checks are suspended has not seen the mount either.
      if (state === "running" && !(config.kind === "ocf" && caveat?.doubt)) continue;
      this.#ports.died(all.indexOf(mount), reason);
      throw new Error(reason);
    }
  }

  /** Stops the copies that their resources do not report, but that listen on their ports. */
  async #stopCopies(suspects: Member[], all: readonly Member[], next: number, signal: AbortSignal) {
    const { note, node } = this.#ports;
    const earlier = [...this.#ports.providers(), ...all.slice(0, next).map((it) => it.config)];
    const hasStorage = earlier.some(providesStorage);
    const { stopped = [], survivors = [] } = await this.#copies
      .stop(suspects.map(({ config }) => config), hasStorage ? "forced" : "orderly", signal)
      // A search that fails must not keep the group down.
      .catch((error) => {
        const text = `Cannot search for stray copies on ${node()}: ${errorMessage(error)}`;
        note("resource", text, next);
      }) ?? {};
    for (const text of stopped) {
      note(
        "stray-stopped",
        `Stopped ${text} on ${node()}, which the cluster had not started`,
        next,
      );
    }
    if (survivors.length > 0) {
      throw new Error(`${survivors[0]} cannot be stopped, and could serve the wrong data`);
    }
  }

  async #clear(
    suspects: readonly Member[],
    all: readonly Member[],
    { isStorage, followsStorage }: Record<"isStorage" | "followsStorage", boolean>,
    signal: AbortSignal,
  ): Promise<void> {
    // The start of a command stops any copy that the agent has not started.
    const asked = suspects.filter(({ config }) => isStorage || config.kind !== "command");
    const found = await Promise.all(asked.map((each) => probe(each, signal)));
    for (const [nth, member] of [...asked.entries()].reverse()) {
      signal.throwIfAborted();
      if (found[nth]!.state === "running") {
        // A copy that appeared while the storage was starting must not save its state on it.
        if (!await stopCopy(member, followsStorage, signal)) continue;
        const text = `Stopped a stray copy of ${member.config.id} on ${this.#ports.node()}, ` +
          "which the cluster had not started";
        this.#ports.note("stray-stopped", text, all.indexOf(member));
      } else if (isStorage && mayRun(found[nth]!)) {
        // Many scripts fail without their storage. The resource's own start checks it again.
        await stop(member, false, signal).catch(() => {});
      }
    }
  }
}

function isAddress(config: Member["config"] | undefined): boolean {
  return config?.kind === "ip" || config?.kind === "external";
}

function mayRun({ state, dead, hard }: Health): boolean {
  return state === "failed" && !dead && !hard;
}

function stop(member: Member, forced: boolean, signal: AbortSignal): Promise<unknown> {
  const { config, kind } = member;
  return limited(member, config.stopTimeout, signal, (limit) => kind.stop(limit, forced));
}

/** Returns whether a copy was stopped. Rejects if it is known to be running still. */
async function stopCopy(member: Member, forced: boolean, signal: AbortSignal): Promise<boolean> {
  try {
    await stop(member, forced, signal);
    return true;
  } catch (error) {
    signal.throwIfAborted();
    // Some status commands succeed while nothing runs. The mount still ends the users of its files.
    if (member.config.kind === "command") return false;
    if (!forced) return await stopCopy(member, true, signal);
    throw new Error(
      `a stray copy of ${member.config.id} cannot be stopped, and could serve the wrong data: ` +
        errorMessage(error),
    );
  }
}

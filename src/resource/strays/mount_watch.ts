/**
 * Withdraws a group's virtual IP addresses as soon as one of its mounts is unmounted or covered,
 * even in maintenance mode. A daemon that is started then works on the wrong files, and nothing can
 * prevent its start. Without the addresses, it has no clients whose writes it could acknowledge.
 */
import { errorMessage } from "../../base/errors.ts";
import { mountPointOf, runsPrograms } from "../../config/constraints/kind_traits.ts";
import type { Member, ResourceKind } from "../kind.ts";
import { limited } from "./probe.ts";
import type { StartPorts } from "./start_checks.ts";
import { WatchedMount } from "./watched_mount.ts";

/** What the watch needs from the group's runner. */
export interface WatchPorts extends StartPorts {
  runtimeDir(): string | undefined;
  inMaintenance(): boolean;
  isRunning(index: number): boolean;
  pass(what: "suspend" | "resume", index: number): void;
  /** Runs the health checks of all failed resources now. */
  recheck(): void;
}

/** Watches the mounts of one group, from their starts to their stops. */
export class MountWatch {
  readonly #ports: WatchPorts;
  readonly #mounts = new WeakMap<ResourceKind, WatchedMount>();
  /** The latest start or stop of each resource. The runner may have abandoned an earlier one. */
  readonly #latest = new WeakMap<ResourceKind, object>();
  /** The withdrawn addresses, each with the result of its health checks. */
  readonly #withheld = new Map<ResourceKind, string>();
  /** Aborted by every event that outdates the checks in progress. */
  #checks = new AbortController();
  /** The index of the first mount that was lost since the addresses were withdrawn. */
  #firstLost = Infinity;
  #isReleasing = false;

  constructor(ports: WatchPorts) {
    this.#ports = ports;
  }

  /** Whether the resource is an address that a regained lease must not restore. */
  withholds(kind: ResourceKind): boolean {
    return this.#withheld.has(kind);
  }

  /** Must precede an adoption, which restores the addresses long before it checks the mounts. */
  inherit(): void {
    for (const member of this.#ports.members()) this.#mountOf(member)?.inherit();
  }

  /** Performs an operation. A start or a health check fails if the resource is not trusted. */
  async around<T extends { readonly failure?: string }>(
    member: Member,
    what: "start" | "adoption" | "monitor" | "stop",
    operation: () => Promise<T>,
  ): Promise<T> {
    const [{ kind }, mount] = [member, this.#mountOf(member)];
    if (what === "start" || what === "stop") this.#forget(kind);
    const latest = this.#latest.get(kind);
    const isCurrent = () => this.#latest.get(kind) === latest;
    const result = await operation();
    if (!isCurrent()) return result;
    if (what === "stop") {
      const node = this.#ports.node();
      await mount?.endCoverUsers((users) =>
        this.#ports.note("stray-stopped", `On ${node}, killed ${users}`, this.#indexOf(kind))
      );
      return result;
    }
    if (mount && result.failure !== undefined) {
      if (what === "adoption" && mount.isPlaced) mount.lose(result.failure);
    } else if (mount) {
      if (what !== "monitor") await mount.begin(what === "adoption", isCurrent);
      if (what !== "start") await this.#examine(kind, mount);
    }
    const failure = this.#withheld.get(kind) ?? result.failure ?? mount?.fault;
    return failure === undefined ? result : { ...result, failure };
  }

  close(): void {
    for (const { kind } of this.#ports.members()) this.#forget(kind);
  }

  /** Restores each address if all mounts are back, and the services before the address run. */
  async release(): Promise<void> {
    if (this.#withheld.size === 0 || this.#isReleasing) return;
    const [members, { signal }] = [this.#ports.members(), this.#checks];
    if (members.some(({ kind }) => this.#mounts.get(kind)?.fault)) return;
    this.#isReleasing = true;
    for (const [index, member] of members.entries()) {
      if (signal.aborted || this.#withheld.size === 0) break;
      if (this.#withheld.delete(member.kind)) {
        if (!this.#ports.isSuspended()) this.#ports.pass("resume", index);
        this.#ports.recheck();
      } else if (index > this.#firstLost && !await this.#runs(index, signal)) break;
    }
    this.#isReleasing = false;
  }

  /** A stray copy may have taken the port of a service since the last health check. */
  async #runs(index: number, signal: AbortSignal): Promise<boolean> {
    const member = this.#ports.members()[index]!;
    const { config, kind } = member;
    if (!runsPrograms(config) || config.monitorInterval === 0) return true;
    if (!this.#ports.isRunning(index) || this.#ports.isSuspended()) return false;
    const check = limited(member, config.monitorTimeout, signal, (limit) => kind.monitor(limit));
    const { state, reason = `it is ${state}` } = await check
      .catch((error) => ({ state: "failed", reason: errorMessage(error) }));
    if (state !== "running" && !signal.aborted) this.#ports.died(index, reason);
    return state === "running";
  }

  /** Trusts a mount that is in place only if no stray copy works underneath it. */
  async #examine(kind: ResourceKind, mount: WatchedMount): Promise<void> {
    if (!mount.isPlaced || !mount.fault && !this.#ports.inMaintenance()) return;
    const { signal } = this.#checks;
    const configs = this.#ports.members().map(({ config }) => config);
    const isSteady = !mount.fault && configs.every((_, index) => this.#ports.isRunning(index));
    const strays = await kind.mountPoint?.endCoveredWriters(isSteady ? configs : null).catch(() =>
      mount.fault
    );
    if (signal.aborted) return;
    if (strays) mount.lose(strays);
    else mount.trust();
  }

  #mountOf({ config, kind }: Member): WatchedMount | undefined {
    const path = config.monitorInterval > 0 ? mountPointOf(config) : undefined;
    if (path !== undefined && !this.#mounts.has(kind)) {
      const events = {
        lost: (reason: string) => this.#withdraw(this.#indexOf(kind), reason),
        returned: () => this.#ports.recheck(),
        warn: (text: string) => this.#ports.note("resource", text, this.#indexOf(kind)),
      };
      this.#mounts.set(kind, new WatchedMount(path, this.#ports.runtimeDir(), events));
    }
    return this.#mounts.get(kind);
  }

  #withdraw(mount: number, reason: string): void {
    const members = this.#ports.members();
    const until = `until ${
      members[mount]?.config.id
    } and the services before the address run again`;
    this.#firstLost = this.#withheld.size > 0 ? Math.min(this.#firstLost, mount) : mount;
    this.#outdateChecks();
    for (const [index, { config, kind }] of members.entries()) {
      if (config.kind !== "ip" || this.#withheld.has(kind)) continue;
      this.#withheld.set(kind, `it is withdrawn ${until}`);
      this.#ports.pass("suspend", index);
      const text = `On ${this.#ports.node()}, ${reason}. ${config.id} is withdrawn ${until}`;
      this.#ports.note("address-withheld", text, index);
    }
    this.#ports.died(mount, reason);
  }

  #forget(kind: ResourceKind): void {
    this.#outdateChecks();
    this.#latest.set(kind, {});
    this.#withheld.delete(kind);
    this.#mounts.get(kind)?.endWatch();
  }

  #indexOf(kind: ResourceKind): number {
    return this.#ports.members().findIndex((member) => member.kind === kind);
  }

  #outdateChecks(): void {
    this.#checks.abort("the group has changed");
    this.#checks = new AbortController();
  }
}

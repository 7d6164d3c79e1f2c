/**
 * Withdraws a group's virtual IP addresses as soon as one of its mounts is unmounted or covered,
 * even in maintenance mode. A daemon that is started then works on the wrong files, and nothing can
 * prevent its start. Without the addresses, it has no clients whose writes it could acknowledge.
 */
import { errorMessage } from "../../base/errors.ts";
import { mountPointOf, runsPrograms } from "../../config/constraints/kind_traits.ts";
import type { Member, ResourceKind } from "../kind.ts";
import { mountTable, parseMountTable } from "../../os/disk/mount_table.ts";
import { visibleOn, watchMount } from "../mount/table_watch.ts";
import { limited } from "./probe.ts";
import type { StartPorts } from "./start_checks.ts";

/** What the watch needs from the group's runner. */
export interface WatchPorts extends StartPorts {
  inMaintenance(): boolean;
  isRunning(index: number): boolean;
  pass(what: "suspend" | "resume", index: number): void;
}

/** Watches the mounts of one group, from their starts to their stops. */
export class MountWatch {
  readonly #ports: WatchPorts;
  /** The functions that end the watch of each mount. */
  readonly #watches = new Map<ResourceKind, () => void>();
  readonly #lost = new Set<ResourceKind>();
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
    const mounts = this.#ports.members().filter((it) => it.config.kind === "mount" && pathOf(it));
    if (mounts.length === 0) return;
    const table = parseMountTable(Deno.readTextFileSync("/proc/self/mountinfo"));
    for (const mount of mounts) {
      const path = pathOf(mount)!;
      if (!visibleOn(path, table)) this.#lose(mount, unmounted(path));
    }
  }

  /** Awaits a start or health check that has just begun, whose result it may turn into a failure. */
  async review<T extends { readonly failure?: string }>(
    member: Member,
    isAdoption: boolean,
    operation: Promise<T>,
  ): Promise<T> {
    const [{ signal }, result] = [this.#checks, await operation];
    let failure = this.#withheld.get(member.kind) ?? result.failure;
    if (pathOf(member) !== undefined && !signal.aborted) {
      if (failure !== undefined && isAdoption) this.#lose(member, failure);
      failure ??= await this.#confirm(member);
    }
    return failure === undefined ? result : { ...result, failure };
  }

  /** Must precede each stop, and each start that is not an adoption. */
  forget(kind: ResourceKind): void {
    this.#outdateChecks();
    this.#withheld.delete(kind);
    this.#watches.get(kind)?.();
    this.#watches.delete(kind);
  }

  close(): void {
    for (const { kind } of this.#ports.members()) this.forget(kind);
    this.#checks.abort("closed");
  }

  /** Restores each address if all mounts are back, and the services before the address run. */
  async release(): Promise<void> {
    if (this.#withheld.size === 0 || this.#isReleasing) return;
    const [members, { signal }] = [this.#ports.members(), this.#checks];
    if (members.some(({ kind }) => this.#lost.has(kind))) return;
    this.#isReleasing = true;
    for (const [index, member] of members.entries()) {
      if (signal.aborted || this.#withheld.size === 0) break;
      if (this.#withheld.delete(member.kind)) {
        if (!this.#ports.isSuspended()) this.#ports.pass("resume", index);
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

  /** Watches a mount that is in place. Returns a description of any stray copy underneath it. */
  async #confirm(member: Member): Promise<string | undefined> {
    const [{ kind }, path, { signal }] = [member, pathOf(member)!, this.#checks];
    const isDoubted = this.#lost.has(kind) || this.#ports.inMaintenance();
    if (!isDoubted && this.#watches.has(kind)) return undefined;
    const strays = isDoubted && await kind.mountPoint?.endCoveredWriters().catch(() => null);
    const mount = visibleOn(path, await mountTable().catch(() => []));
    if (signal.aborted) return undefined;
    if (strays) {
      this.#lose(member, strays);
      return strays;
    }
    if (this.#watches.has(kind) && (mount === undefined || !this.#lost.has(kind))) return undefined;
    this.#lost.delete(kind);
    const endPrevious = this.#watches.get(kind);
    // The path of a script may be a symbolic link, which the table never shows.
    if (mount !== undefined) {
      const changed = (visible: typeof mount | undefined, isSame: boolean) =>
        isSame ? void this.#confirm(member).then(() => this.release()) : this.#lose(
          member,
          visible ? `${visible.source} is mounted over ${path}` : unmounted(path),
        );
      this.#watches.set(kind, watchMount(mount, changed));
    }
    endPrevious?.();
    return undefined;
  }

  #lose(mount: Member, reason: string): void {
    const members = this.#ports.members();
    const at = members.findIndex(({ kind }) => kind === mount.kind);
    this.#firstLost = this.#withheld.size > 0 ? Math.min(this.#firstLost, at) : at;
    this.#outdateChecks();
    this.#lost.add(mount.kind);
    for (const [index, { config, kind }] of members.entries()) {
      if (config.kind !== "ip" || this.#withheld.has(kind)) continue;
      const until = `until ${mount.config.id} and the services before the address run again`;
      this.#withheld.set(kind, `it is withdrawn ${until}`);
      this.#ports.pass("suspend", index);
      this.#ports.note(
        "address-withheld",
        `On ${this.#ports.node()}, ${reason}. ${config.id} is withdrawn ${until}`,
        index,
      );
    }
    this.#ports.died(at, reason);
  }

  #outdateChecks(): void {
    if (this.#checks.signal.aborted) return;
    this.#checks.abort("the group has changed");
    this.#checks = new AbortController();
  }
}

/** The mount point of a mount that is monitored. */
function pathOf({ config }: Member): string | undefined {
  return config.monitorInterval > 0 ? mountPointOf(config) : undefined;
}

function unmounted(path: string): string {
  return `nothing is mounted on ${path}`;
}

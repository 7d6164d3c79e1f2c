/** Has each file system of a group flushed from its start to its stop, whatever kind has mounted it. */
import { errorMessage } from "../../base/errors.ts";
import { mountPointOf } from "../../config/constraints/kind_traits.ts";
import { isBind } from "../../config/groups/bind_mounts.ts";
import type { ResourceConfig } from "../../config/types.ts";
import { deviceOf, type Mount, mountTable } from "../../os/disk/mount_table.ts";
import { withTimeout } from "../../os/process/timers.ts";
import type { Member, ResourceContext, ResourceKind } from "../kind.ts";
import type { Flusher, Flushing, FlushProblem } from "./flusher.ts";
import { permitOf, revoke } from "./permit.ts";

/** How long the forced stop of a script or a unit waits for a flush, in milliseconds. */
const FORCED_WAIT_MS = 5_000;

/** The part of a group's context that its flushes need. */
export interface FlushContext extends Pick<ResourceContext, "runtimeDir" | "log"> {
  readonly flusher?: Flusher | undefined;
}

/** What the flushes need from the group's runner. */
export interface FlushPorts {
  members(): readonly Member[];
  context(): FlushContext;
}

/** One start of a mount. A file system without a block device is not flushed. */
interface Started {
  flushing?: Flushing;
  /** Why the mount was not found. The next health check tries again. */
  failure?: string | undefined;
}

/** The flushes of one group. */
export class GroupFlushes {
  readonly #ports: FlushPorts;
  readonly #started = new Map<ResourceKind, Started>();

  constructor(ports: FlushPorts) {
    this.#ports = ports;
  }

  /** Called after each successful start and health check, since a mount may be made by hand. */
  async begin({ config, kind }: Member): Promise<void> {
    const path = flushedPathOf(config);
    const known = this.#started.get(kind);
    const { flusher, runtimeDir, log } = this.#ports.context();
    if (!path || !flusher || !runtimeDir || (known && known.failure === undefined)) return;
    const started: Started = { ...known };
    this.#started.set(kind, started);
    const mount = await flushedMountOn(path, config).catch(errorMessage);
    if (this.#started.get(kind) !== started) return;
    started.failure = typeof mount === "string" ? `${path} is not flushed: ${mount}` : undefined;
    if (mount === null || typeof mount === "string") return;
    started.flushing = flusher.add({
      path: mount.path,
      device: deviceOf(mount),
      source: mount.source,
      permit: permitOf(runtimeDir, path),
      isEnabled: () => this.#isEnabled(kind),
      log: (level, text) => log(level, `${config.id}: ${text}`, config.id),
    });
  }

  /** Called before each stop. Returns what the stop must wait for, if anything. */
  end({ config, kind }: Member, signal: AbortSignal, forced: boolean): Promise<unknown> | null {
    this.#forget(kind);
    const path = flushedPathOf(config);
    const { runtimeDir } = this.#ports.context();
    // The stop of a `mount` waits for as long as its disk makes progress.
    if (!path || !runtimeDir || config.kind === "mount") return null;
    const wait = (limit: AbortSignal) => revoke(permitOf(runtimeDir, path), limit);
    return forced ? withTimeout(FORCED_WAIT_MS, wait, signal) : wait(signal);
  }

  problemOf(kind: ResourceKind): FlushProblem {
    const started = this.#started.get(kind);
    if (started?.failure !== undefined) return { flushFailure: started.failure };
    return started?.flushing?.problem() ?? {};
  }

  /** Ends the reports of past write errors. */
  acknowledge(): void {
    for (const { flushing } of this.#started.values()) flushing?.acknowledge();
  }

  close(): void {
    for (const kind of this.#started.keys()) this.#forget(kind);
  }

  #forget(kind: ResourceKind): void {
    this.#started.get(kind)?.flushing?.[Symbol.dispose]();
    this.#started.delete(kind);
  }

  #isEnabled(kind: ResourceKind): boolean {
    const config = this.#ports.members().find((member) => member.kind === kind)?.config;
    return config?.kind !== "mount" || config.flush !== false;
  }
}

/** The source of a bind mount is flushed by the mount that contains it, or is not the group's. */
function flushedPathOf(config: ResourceConfig): string | undefined {
  return config.kind === "mount" && isBind(config) ? undefined : mountPointOf(config);
}

/** Returns null if the file system is not on a block device, or is not the resource's own. */
async function flushedMountOn(path: string, { kind }: ResourceConfig): Promise<Mount | null> {
  const table = await mountTable();
  const on = (place: string) => table.findLast((each) => each.path === place);
  // The path of a script may contain a symbolic link, which the table never shows.
  const mount = on(path) ?? on(await Deno.realPath(path));
  if (mount === undefined) throw new Error("the kernel lists no mount on that path");
  // A script or a unit can make a bind mount too, even of the machine's root file system.
  const isCopy = kind !== "mount" && table.find(({ device }) => device === mount.device) !== mount;
  return isCopy || deviceOf(mount).startsWith("0:") ? null : mount;
}

/** Has each file system of a group flushed from its start to its stop, whatever kind has mounted it. */
import { errorMessage } from "../../base/errors.ts";
import { mountPointOf } from "../../config/constraints/kind_traits.ts";
import { isBind } from "../../config/groups/bind_mounts.ts";
import type { ResourceConfig } from "../../config/types.ts";
import { deviceOf, mountTable } from "../../os/disk/mount_table.ts";
import { withTimeout } from "../../os/process/timers.ts";
import type { Member, ResourceContext, ResourceKind } from "../kind.ts";
import type { Flusher, Flushing } from "./flusher.ts";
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
    const { flusher, runtimeDir, log } = this.#ports.context();
    if (!path || !flusher || !runtimeDir || this.#started.has(kind)) return;
    const started: Started = {};
    this.#started.set(kind, started);
    const table = await mountTable().catch((error) => {
      log("warning", `${config.id}: its flushes cannot begin: ${errorMessage(error)}`, config.id);
      return [];
    });
    if (this.#started.get(kind) !== started) return;
    const mount = table.findLast((each) => each.path === path);
    if (mount === undefined) return void this.#started.delete(kind);
    const device = deviceOf(mount);
    if (device.startsWith("0:")) return;
    started.flushing = flusher.add({
      path,
      device,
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
    // A `mount` waits by itself, for as long as its disk makes progress.
    if (!path || !runtimeDir || config.kind === "mount") return null;
    const wait = (limit: AbortSignal) => revoke(permitOf(runtimeDir, path), limit);
    return forced ? withTimeout(FORCED_WAIT_MS, wait, signal) : wait(signal);
  }

  /** Why the written files of a resource may have stayed unflushed for long, if that is so. */
  lagOf(kind: ResourceKind): string | undefined {
    return this.#started.get(kind)?.flushing?.lag();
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

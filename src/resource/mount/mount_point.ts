/** The node's own directory underneath a mount, in which no service may keep its data. */
import { resolve } from "node:path";
import { errorMessage } from "../../base/errors.ts";
import { isRunning, killProcess } from "../../os/process/process.ts";
import { withTimeout } from "../../os/process/timers.ts";
import type { Health, ResourceContext } from "../kind.ts";
import { survivorsOf } from "../process/marked.ts";
import { type FileUser, nameUsers } from "./file_users.ts";
import { HiddenFiles } from "./hidden_files.ts";
import { isManaged, localWriters } from "./local_writers.ts";
import { isWithin, mountTable } from "./mount_table.ts";

/** Milliseconds for a process to exit after each signal. The group is down meanwhile. */
const EXIT_TIMEOUT_MS = 5_000;
/** SIGKILL is repeated for the processes that a dying server has started in the meantime. */
const SIGNALS = ["SIGTERM", "SIGKILL", "SIGKILL"] as const;

/** Watches the mount point of one resource. */
export class MountPoint {
  /** Undefined if the mount point lies on an earlier mount of the group, and so is replicated. */
  readonly hiddenFiles: HiddenFiles | undefined;
  readonly #path: string;
  readonly #context: ResourceContext;
  /** The writers that the previous search found. */
  #seen: readonly FileUser[] = [];

  constructor(path: string, context: ResourceContext) {
    const { storage, before = [] } = this.#context = context;
    this.#path = path;
    const isLocal = !before.some((each) => each.kind === "mount" && isWithin(path, each.path));
    this.hiddenFiles = storage && isLocal
      ? new HiddenFiles(path, resolve(storage.paths.state), context)
      : undefined;
  }

  /** Must directly precede the mount. Rejects if a process keeps working in the directory. */
  async vacate(signal: AbortSignal): Promise<void> {
    const { note, group, node } = this.#context;
    const stopped = await this.#stopWriters(signal);
    if (stopped !== null) note?.("stray-stopped", `Stray copy of ${group} on ${node}: ${stopped}`);
    await this.hiddenFiles?.search();
  }

  /** Describes the writers that the previous call found too. A brief `cp` is no stray copy. */
  async lastingWriters(signal: AbortSignal): Promise<string | null> {
    this.hiddenFiles?.begin();
    const found = await this.#strays().catch(() => []);
    if (signal.aborted) return null;
    const lasting = found.filter(({ pid }) => this.#seen.some((each) => each.pid === pid));
    this.#seen = found;
    return lasting.length === 0 ? null : this.#describe(lasting);
  }

  /** Stops the writers if `lastingWriters` has seen any, and describes them. */
  async stopSeenWriters(): Promise<string | null> {
    return this.#seen.some(isRunning) ? await this.#stopWriters() : null;
  }

  /** The health of a missing mount. In maintenance mode, an administrator may mount it again. */
  async unmounted(): Promise<Health> {
    if (this.#context.inMaintenance?.()) {
      const found = await this.#writers().catch(() => []);
      // A search finds nothing if the path is mounted meanwhile.
      if (found.length > 0) this.#seen = found;
    }
    return { state: "stopped", reason: `nothing is mounted on ${this.#path}` };
  }

  /** The failure of a mount that an administrator has put over the files of a running service. */
  get fault(): Health | null {
    const covered = this.#seen.filter(isRunning);
    return covered.length === 0 ? null : { state: "failed", reason: this.#describe(covered) };
  }

  #describe(users: readonly FileUser[]): string {
    return `the unreplicated files in ${this.#path} are in use by ${nameUsers(users)}`;
  }

  async #stopWriters(signal?: AbortSignal): Promise<string | null> {
    // A search that fails must not keep the group down. The resources' own checks still apply.
    const find = () =>
      this.#strays().catch((error) => {
        this.#context.log("warning", errorMessage(error));
        return [];
      });
    const first = await find();
    let left = first;
    for (const how of SIGNALS) {
      if (left.length === 0 || signal?.aborted) break;
      for (const each of left) killProcess(each, how);
      await withTimeout(EXIT_TIMEOUT_MS, (limit) => survivorsOf(left, limit), signal);
      left = await find();
    }
    this.#seen = left;
    if (left.length > 0) throw new Error(`${this.#describe(left)}, which cannot be stopped`);
    if (first.length === 0) return null;
    return `stopped ${nameUsers(first)}, which used the unreplicated files in ${this.#path}`;
  }

  async #strays(): Promise<FileUser[]> {
    const writers = await this.#writers();
    const managed = await Promise.all(writers.map(isManaged));
    return writers.filter((_, index) => !managed[index]);
  }

  /** A mounted file system of the group may be frozen, and its mount point has been searched. */
  async #writers(): Promise<FileUser[]> {
    const around = [this.#path, ...this.#context.mounts ?? []]
      .filter((path) => isWithin(this.#path, path));
    const isCovered = (await mountTable()).some(({ path }) => around.includes(path));
    return isCovered ? [] : await localWriters(this.#path);
  }
}

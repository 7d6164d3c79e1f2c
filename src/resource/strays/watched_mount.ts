/** Tracks whether the path of one mount has shown only the group's files since the mount's start. */
import { existsSync } from "node:fs";
import { errorMessage } from "../../base/errors.ts";
import { tryRemove } from "../../os/best_effort.ts";
import { type Mount, mountTable, visibleOn } from "../../os/disk/mount_table.ts";
import { killProcess } from "../../os/process/process.ts";
import { detachedUsers, nameUsers } from "../mount/file_users.ts";
import { sameAs, watchMount } from "../mount/table_watch.ts";
import { fileNameOf } from "../process/output/file_name.ts";

/** The reactions to a change of the mount table. */
export interface MountEvents {
  lost(reason: string): void;
  returned(): void;
  warn(text: string): void;
}

/** One monitored mount of a group. */
export class WatchedMount {
  readonly #path: string;
  readonly #events: MountEvents;
  /** A file that tells the next agent process of the loss. */
  readonly #mark: string | undefined;
  #fault: string | undefined;
  /** The state `doubted` ends only with a new start, because a service may be using any files. */
  #state: "placed" | "unmounted" | "doubted" = "placed";
  #covers: Mount[] = [];
  #endWatch: (() => void) | undefined;

  constructor(path: string, runtime: string | undefined, events: MountEvents) {
    this.#path = path;
    this.#mark = runtime && `${runtime}/lost.${fileNameOf(path)}`;
    this.#events = events;
  }

  /** Why the mount is not trusted, if it is not. */
  get fault(): string | undefined {
    return this.#fault;
  }

  /** Whether the right files are visible, and no foreign ones have been. */
  get isPlaced(): boolean {
    return this.#state === "placed";
  }

  /** Continues with the knowledge of the previous agent process. */
  inherit(): void {
    if (!this.#mark || !existsSync(this.#mark)) return;
    this.doubt(`${this.#path} was unmounted or covered before the agent restarted`);
  }

  /** Accepts the mount that a start or an adoption has left. Only a start ends a doubt. */
  async begin(isAdoption: boolean, isCurrent: () => boolean): Promise<void> {
    const mount = visibleOn(this.#path, await mountTable().catch(this.#warn("watch")));
    if (!isCurrent() || isAdoption && this.#state === "doubted") return;
    this.endWatch();
    if (mount && mount.path !== this.#path) return this.#covered(mount);
    this.trust();
    // The path of a script may be a symbolic link, which the table never shows.
    if (mount === undefined) return;
    const isOwn = sameAs(mount);
    this.#endWatch = watchMount(mount, (visible) => {
      if (visible && !isOwn(visible)) return this.#covered(visible);
      if (this.#state === "doubted") return;
      this.#state = visible ? "placed" : "unmounted";
      if (visible) this.#events.returned();
      else this.lose(`nothing is mounted on ${this.#path}`);
    });
  }

  endWatch(): void {
    this.#endWatch?.();
    this.#endWatch = undefined;
  }

  trust(): void {
    [this.#state, this.#fault] = ["placed", undefined];
    if (this.#mark) tryRemove(this.#mark);
  }

  lose(reason: string): void {
    this.#fault = reason;
    this.#events.lost(reason);
    try {
      if (this.#mark) Deno.writeTextFileSync(this.#mark, "");
    } catch {
      // An adoption still checks the mount itself.
    }
  }

  doubt(reason: string): void {
    this.#state = "doubted";
    this.lose(`${reason}, so the agent must mount it again`);
  }

  /** Kills the processes that have kept the files of a former cover, and reports them. */
  async endCoverUsers(report: (text: string) => void): Promise<void> {
    for (const cover of this.#covers.splice(0).filter(({ path }) => path === this.#path)) {
      const users = await detachedUsers(cover, () => {}).catch(
        this.#warn("find the former users of"),
      );
      for (const each of users) if (each.pid !== 1) killProcess(each, "SIGKILL");
      if (users.length > 0) report(`${nameUsers(users)}, which used the wrong ${this.#path}`);
    }
  }

  #warn(action: string): (error: unknown) => never[] {
    return (error) => {
      this.#events.warn(`Cannot ${action} ${this.#path}: ${errorMessage(error)}`);
      return [];
    };
  }

  #covered(cover: Mount): void {
    this.#covers.push(cover);
    this.doubt(`${this.#path} was covered by the mount of ${cover.source} on ${cover.path}`);
  }
}

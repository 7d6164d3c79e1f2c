/**
 * Reads files for a scan, and remembers enough to tell cheaply whether another scan is needed. It
 * makes one asynchronous call at a time, so a hung file system occupies only one thread.
 */
import { dirname, join } from "node:path";
import { ACCESS_ACL, peekAttribute } from "../../os/disk/attributes.ts";
import { stampOfInfo } from "../../os/disk/file_stamp.ts";
import { isWithin } from "../../os/disk/mount_table.ts";

/** The limit of Linux for one lookup. */
const MAX_LINKS = 40;

/** A path without symbolic links. It has no attributes if it is missing or on a group's mount. */
export interface Resolved {
  readonly path: string;
  readonly info: Deno.FileInfo | null;
  /** The directories that the lookup has entered, in that order. */
  readonly via: readonly string[];
}

/** The file system during one scan. */
export class FileView {
  /** The path that was accessed last, which is the cause if the scan hangs. */
  current = "";
  readonly #mounts: readonly string[];
  readonly #infos = new Map<string, Deno.FileInfo | null>();
  readonly #watched = new Set<string>();
  /** The permissions of the directories on the way. Their other entries are of no interest. */
  readonly #entered = new Map<string, string>();

  constructor(mounts: readonly string[]) {
    this.#mounts = mounts;
  }

  /** Whether a path is on the mount of a group. */
  isMounted(path: string): boolean {
    return this.#mounts.some((mount) => isWithin(path, mount));
  }

  /** Follows links one component at a time, because realpath(3) would enter the groups' mounts. */
  async resolve(wanted: string): Promise<Resolved> {
    const rest = wanted.split("/");
    let [path, links] = ["/", 0];
    let info: Deno.FileInfo | null = null;
    const via: string[] = [];
    while (rest.length > 0) {
      path = join(path, rest.shift()!);
      if (this.isMounted(path)) return { path: join(path, ...rest), info: null, via };
      if (!this.#infos.has(path)) this.#infos.set(path, await this.#lstat(path));
      info = this.#infos.get(path) ?? null;
      if (!info?.isDirectory || rest.length === 0) this.#watched.add(path);
      if (info === null || links > MAX_LINKS) return { path: join(path, ...rest), info: null, via };
      if (info.isDirectory && rest.length > 0) {
        via.push(path);
        if (!this.#entered.has(path)) this.#entered.set(path, await permissionsOf(path, info));
      }
      if (!info.isSymlink) continue;
      const target = await Deno.readLink(path);
      rest.unshift(...target.split("/"));
      [path, links] = [target.startsWith("/") ? "/" : dirname(path), links + 1];
    }
    return { path, info, via };
  }

  /** Whether the modes let every local user read a file. */
  isPublic({ info, via }: Resolved): boolean {
    return (info!.mode! & 0o004) !== 0 && via.every((it) => this.#infos.get(it)!.mode! & 0o001);
  }

  /** Whether anything that was resolved has changed since. */
  async hasChanged(): Promise<boolean> {
    const stamp = (info: Deno.FileInfo | null = null) => info && stampOfInfo(info);
    for (const wanted of this.#watched) {
      if (stamp(await this.#lstat(wanted)) !== stamp(this.#infos.get(wanted))) return true;
    }
    for (const [path, before] of this.#entered) {
      const info = await this.#lstat(path);
      if (info === null || await permissionsOf(path, info) !== before) return true;
    }
    return false;
  }

  /** The names of the local users or groups, by id. */
  async names(table: "passwd" | "group"): Promise<Map<number | null, string>> {
    const rows = (await this.rows(table)).reverse();
    return new Map(rows.map(([name, , id]) => [Number(id), name!]));
  }

  /** The fields of the local users or groups. */
  async rows(table: "passwd" | "group" | "shadow"): Promise<string[][]> {
    const { path, info } = await this.resolve(`/etc/${table}`);
    return (info ? await Deno.readTextFile(path) : "").split("\n").map((row) => row.split(":"));
  }

  async #lstat(path: string): Promise<Deno.FileInfo | null> {
    try {
      return await Deno.lstat(this.current = path);
    } catch (error) {
      const { NotFound, NotADirectory } = Deno.errors;
      if (error instanceof NotFound || error instanceof NotADirectory) return null;
      throw error;
    }
  }
}

async function permissionsOf(path: string, { mode, uid, gid }: Deno.FileInfo): Promise<string> {
  return `${mode} ${uid} ${gid} ${(await peekAttribute(path, ACCESS_ACL)).toHex()}`;
}

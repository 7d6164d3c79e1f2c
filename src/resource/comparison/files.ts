/** Collects the digests of a group's configuration files, and of the files that those refer to. */
import { basename, join, resolve } from "node:path";
import { isCommonFolder } from "./exclusions.ts";
import type { FileView, Resolved } from "./file_view.ts";
import { EXECUTABLE, type Item, MAX_ITEMS, UNREAD } from "./inventory.ts";
import type { Query } from "./packages.ts";

/** A child process reads larger files, so that the agent's memory does not grow. */
const MAX_READ = 1 << 18;
const DIGITS = 12;
const CERTIFICATE = /(?<![^\s="'<])\/[\w./@+-]+\.(?:pem|crt|cer|key|p12|pfx|jks)(?![\w./])/g;
const INCLUDED = /\b(?:include\w*|crt|\w+file)[\s="']+(\/etc\/[\w./@+-]+)(?![^\s;"'])/gi;
/** A lookup table, such as `hash:/etc/aliases`. */
const TABLE = /(?<=[\s=,:])[a-z]+:(\/etc\/[\w./@+-]+)(?![^\s,])/g;

/** The certificates, tables and included files that a configuration file names outside its comments. */
export function referencesIn(text: string): string[] {
  const active = text.replace(/#.*|^[ \t]*(;|\/\/).*/gm, "");
  return [
    ...active.match(CERTIFICATE) ?? [],
    ...[INCLUDED, TABLE].flatMap((each) => [...active.matchAll(each)].map((match) => match[1]!)),
  ].map((path) => resolve(path));
}

/** The digest of a file of any size. */
export async function digestOfFile(path: string, query: Query): Promise<string> {
  return (await query("sha256sum", path))[0]!.replace(/^\\/, "").slice(0, DIGITS);
}

/** The files of one group. */
export class FileCollection {
  readonly items: Item[] = [];
  readonly roots = new Set<string>();
  /** Where each of the regular files was found. */
  readonly places = new Map<string, Resolved>();
  /** The entries that cannot be opened, because the runtime replaces the bytes that are not UTF-8. */
  readonly misnamed: string[] = [];
  /** The directories that were read. */
  readonly folders: string[] = [];
  /** Whether the content behind a link counts even if the link leaves its root. */
  readsBeyondRoots = true;
  readonly #view: FileView;
  readonly #query: Query;
  readonly #isExcluded: (path: string) => boolean;
  readonly #visited = new Set<string>();
  #readsPrivate = true;
  #users = new Map<number | null, string>();
  #groups = new Map<number | null, string>();

  constructor(view: FileView, query: Query, isExcluded: (path: string) => boolean) {
    this.#view = view;
    this.#query = query;
    this.#isExcluded = (path) => isExcluded(path) || view.isMounted(path);
  }

  /** Adds a path that was found automatically. */
  add(path: string): void {
    if (!isCommonFolder(path) && !this.#isExcluded(path)) this.roots.add(path);
  }

  /** Reads the roots that are new, including those that it finds on the way. */
  async read(readsPrivate: boolean): Promise<void> {
    this.#readsPrivate = readsPrivate;
    this.#users = await this.#view.names("passwd");
    this.#groups = await this.#view.names("group");
    for (const root of this.roots) await this.#visit(root, []);
  }

  async #visit(name: string, parents: readonly string[]): Promise<void> {
    if (this.#visited.has(name) || this.#isExcluded(name)) return;
    if (this.#visited.add(name).size > MAX_ITEMS) {
      throw new Error(`the limit of ${MAX_ITEMS} files was reached in ${parents[0] ?? name}`);
    }
    const place = await this.#view.resolve(name);
    const { path, info } = place;
    if (info === null && basename(name).includes("\uFFFD")) this.misnamed.push(name);
    const isBeyond = parents.length > 0 && !path.startsWith(`${parents[0]}/`);
    // A link such as /etc/httpd/modules leads to a directory that holds no configuration.
    const leaves = info?.isDirectory && isBeyond &&
      (isCommonFolder(path) || !path.startsWith("/etc/"));
    if (leaves || this.#isExcluded(path)) {
      this.items.push({ kind: "file", name, value: "not followed" });
    } else if (info?.isFile) {
      this.places.set(name, place);
      const mayRead = (this.#readsPrivate || this.#view.isPublic(place)) &&
        (this.readsBeyondRoots || !isBeyond);
      this.items.push({
        kind: "file",
        name,
        value: mayRead ? await this.#digest(path, info) : UNREAD,
        access: this.#access(info),
        modified: Math.max(0, Number(info.mtime)),
        changed: Math.max(0, Number(info.ctime)),
      });
    } else if (info?.isDirectory && !parents.includes(path)) {
      this.folders.push(path);
      const entries: string[] = [];
      for await (const entry of Deno.readDir(path)) {
        if (!this.#isExcluded(join(name, entry.name))) entries.push(join(name, entry.name));
        if (entries.length > MAX_ITEMS) break;
      }
      for (const entry of entries.sort()) await this.#visit(entry, [...parents, path]);
    }
  }

  async #digest(path: string, { size }: Deno.FileInfo): Promise<string> {
    if (size > MAX_READ) return await digestOfFile(path, this.#query);
    const bytes = await Deno.readFile(path);
    if (!bytes.includes(0)) {
      for (const each of referencesIn(new TextDecoder().decode(bytes))) this.add(each);
    }
    return new Uint8Array(await crypto.subtle.digest("SHA-256", bytes)).toHex().slice(0, DIGITS);
  }

  /** Leaves out what depends on a umask or on numeric ids, and makes no difference to a service. */
  #access({ mode, uid, gid }: Deno.FileInfo): string {
    const group = mode! & 0o040 ? ` and group ${this.#groups.get(gid) ?? gid}` : "";
    const readers = mode! & 0o004 ? "all" : `${this.#users.get(uid) ?? uid}${group}`;
    return `${mode! & 0o100 ? EXECUTABLE : ""}readable by ${readers}`;
  }
}

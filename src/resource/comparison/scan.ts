/** Takes the inventory of one group on this machine. */
import { errorMessage } from "../../base/errors.ts";
import { findAccount, findGroup } from "../process/account.ts";
import { systemPath } from "../process/busybox.ts";
import { MissingPrerequisite } from "../process/prerequisite_watch.ts";
import { observedAccounts } from "./accounts.ts";
import { type Copied, copiedIn, unionOf } from "./copied.ts";
import { isLocalFile, isMachineFile, matcherOf } from "./exclusions.ts";
import { FileView, type Resolved } from "./file_view.ts";
import { digestOfFile, FileCollection } from "./files.ts";
import { type Inventory, type Item, MAX_ITEMS, MISSING, UNREAD } from "./inventory.ts";
import { packageRoots } from "./package_files.ts";
import { findManager, type PackageManager, type Query, withParts } from "./packages.ts";
import { blockedFiles, type Reader, readerOfUnit } from "./readers.ts";
import type { Lead, Subject } from "./subjects.ts";
import { digestOfTree } from "./trees.ts";
import { unitLeads } from "./units.ts";

/** Each reader costs a child process in every scan. */
const MAX_READERS = 16;

/** What a scan needs besides the file system. */
export interface ScanPorts {
  readonly query: Query;
  unitSettings(unit: string): Promise<string[]>;
  /** The files that the agents compare in other ways, such as the scripts of resources. */
  readonly covered: readonly string[];
  /** Present on the origin of a new group. The `trees` are copied as a whole, and are not read. */
  readonly arrival?: { readonly trees: readonly string[] };
}

/** One scan. Afterwards, its view tells whether the result is still current. */
export class Scan {
  readonly view: FileView;
  /** Whether systemd has not read the files of a unit, which may name further dependencies. */
  awaitsReload = false;
  /** Whether the scan has ended early. */
  hasFailed = false;
  readonly #subject: Subject;
  readonly #ports: ScanPorts;
  readonly #files: FileCollection;
  readonly #isExcepted: (name: string) => boolean;
  readonly #items = new Map<string, Item>();
  readonly #packages = new Set<string>();
  readonly #readers = new Map<string, Reader>();
  readonly #followed = new Set<string>();
  /** A profile comes from the network, so it must not cause the digest of a private file. */
  #followsProfile = false;
  #copied: Copied = unionOf();
  #manager: Promise<PackageManager | null> | undefined;

  constructor(subject: Subject, ports: ScanPorts) {
    this.#subject = subject;
    this.#ports = ports;
    this.view = new FileView(subject.mounts);
    this.#isExcepted = matcherOf(subject.except);
    const listed = subject.leads.filter(({ kind }) => kind === "listed").map(({ name }) => name);
    const isLocal = ports.arrival ? isMachineFile : isLocalFile;
    const isExcluded = (path: string) =>
      this.#isExcepted(path) || this.#copied.except.includes(path) ||
      isLocal(path, listed) && isLocal(path, this.#copied.paths) ||
      ports.covered.includes(path) && !listed.includes(path);
    this.#files = new FileCollection(this.view, ports.query, isExcluded);
  }

  /** Never rejects. After a failure, the inventory has what was found until then. */
  async run(): Promise<Inventory> {
    const items = () => [...this.#items.values(), ...this.#files.items];
    try {
      this.#copied = await this.#recallCopied();
      for (const lead of this.#subject.leads) await this.#service(lead);
      await this.#files.read(true);
      await this.#followCopied();
      const accounts = await this.#profile();
      if (items().length > MAX_ITEMS) throw new Error(`there are more than ${MAX_ITEMS} files`);
      const roots = [...this.#files.roots].slice(0, MAX_ITEMS);
      const [misnamed] = this.#files.misnamed;
      const failure = misnamed && `the name of ${misnamed.slice(0, 400)} is not valid UTF-8`;
      return { roots, accounts, ...await this.#withReaders(items()), ...(failure && { failure }) };
    } catch (error) {
      this.hasFailed = true;
      const failure = errorMessage(error).slice(0, 500);
      return { roots: [], items: items().slice(0, MAX_ITEMS), failure };
    }
  }

  async #recallCopied(): Promise<Copied> {
    const [{ copied }, { arrival }] = [this.#subject, this.#ports];
    if (arrival !== undefined || copied === undefined) return unionOf(arrival);
    const { path, info } = await this.view.resolve(copied.file);
    return copiedIn(info ? await Deno.readTextFile(path) : "", copied);
  }

  /** The directory of a library may have links to its programs, whose versions need not be equal. */
  async #followCopied(): Promise<void> {
    const { paths, trees, packages } = this.#copied;
    for (const name of packages) await this.#package(name);
    for (const name of this.#ports.arrival ? [] : trees) {
      const tree = await digestOfTree(name, this.view, this.#isExcepted);
      const found = tree && { value: `${Deno.build.arch} ${tree.digest}`, modified: tree.modified };
      this.#add({ kind: "program", name, value: MISSING, isDirectory: tree !== null, ...found });
    }
    for (const path of paths) this.#files.add(path);
    this.#files.readsBeyondRoots = false;
    await this.#files.read(true);
    this.#files.readsBeyondRoots = true;
  }

  /**
   * Follows the profile, and returns its accounts. It comes last, so that it cannot change the items
   * of the configuration, which a node with a different profile also has.
   */
  async #profile(): Promise<Item[]> {
    const { units, programs, accounts } = this.#subject.observed;
    this.#followsProfile = true;
    for (const name of units) await this.#service({ kind: "unit", name });
    for (const name of programs) await this.#service({ kind: "program", name });
    await this.#files.read(false);
    const further = accounts.filter(({ kind, name }) =>
      !this.#followed.has(`${kind}:${name}`) && !this.#isExcepted(`${kind}:${name}`)
    );
    const found = await observedAccounts(further, this.view, this.#ports.query);
    for (const { kind, name, isMinor } of found) {
      if (kind === "user" && !isMinor) this.#addReader({ user: name });
    }
    return found;
  }

  /** Where the kernel cannot be asked, as in an agent without root, the modes are compared. */
  async #withReaders(items: readonly Item[]): Promise<Pick<Inventory, "items" | "readers">> {
    const { places } = this.#files;
    const answers = new Map<string, ReadonlyMap<string, string>>();
    for (const reader of places.size > 0 && Deno.uid() === 0 ? this.#readers.values() : []) {
      const blocked = await blockedFiles(reader, places, this.#ports.query).catch(() => null);
      if (blocked !== null) answers.set(reader.user, blocked);
    }
    return {
      readers: [...answers.keys()],
      items: items.map((item) => {
        const denied = [...answers].flatMap(([user, blocked]) =>
          item.kind === "file" && blocked.has(item.name)
            ? [{ user, at: blocked.get(item.name)! }]
            : []
        );
        return denied.length > 0 ? { ...item, denied } : item;
      }),
    };
  }

  #addReader(reader: Reader | undefined): void {
    if (reader === undefined || /^(0|root)$/.test(reader.user)) return;
    if (this.#readers.size < MAX_READERS && !this.#readers.has(reader.user)) {
      this.#readers.set(reader.user, reader);
    }
  }

  async #service(lead: Lead): Promise<void> {
    // The program of an instance must not lead to the files of the other instances.
    const owners = (await this.#follow(lead))
      .filter((name) => !this.#followsProfile || !this.#packages.has(name));
    const manager = owners.length > 0 && await this.#packageManager();
    if (!manager) return;
    const all = await withParts(manager, owners);
    for (const { name, version } of all) {
      this.#packages.add(name);
      this.#add({ kind: "package", name, value: version });
    }
    // A library may be installed for several architectures, which makes its name ambiguous.
    const packages = all.filter(({ name }) => owners.includes(name) || !name.startsWith("lib"));
    const instance = lead.kind === "unit" ? /@(.+)\./.exec(lead.name)?.[1] : undefined;
    const service = { name: lead.name, instance, packages, known: this.#files.roots };
    for (const path of await packageRoots(service, manager, this.view)) this.#files.add(path);
  }

  /** Returns the packages that a lead belongs to. */
  async #follow({ kind, name }: Lead): Promise<string[]> {
    if (this.#followed.has(`${kind}:${name}`)) return [];
    this.#followed.add(`${kind}:${name}`);
    if (kind === "unit") return await this.#unit(name);
    if (kind === "program") return await this.#program(name);
    if (kind === "packaged") return await this.#owners(await this.view.resolve(name));
    if (kind === "path") this.#files.add(name);
    else if (kind === "listed") await this.#listed(name);
    else if (kind === "package") await this.#package(name);
    else await this.#account(kind, name);
    return [];
  }

  async #unit(name: string): Promise<string[]> {
    const owners: string[] = [];
    const settings = await this.#ports.unitSettings(name);
    this.awaitsReload ||= settings.includes("NeedDaemonReload=yes");
    this.#addReader(readerOfUnit(settings));
    for (const lead of unitLeads(settings)) {
      if (lead.kind === "unit") await this.#service(lead);
      else owners.push(...await this.#follow(lead));
    }
    return owners;
  }

  async #listed(name: string): Promise<void> {
    if (this.#copied.trees.includes(name)) return;
    const { path, info } = await this.view.resolve(name);
    this.#files.roots.add(name);
    if (info === null && !this.view.isMounted(path)) {
      this.#add({ kind: "file", name, value: MISSING });
    }
  }

  async #package(name: string): Promise<void> {
    const [found] = await (await this.#packageManager())?.describe([name]) ?? [];
    this.#add({ kind: "package", name, value: found?.version ?? MISSING });
  }

  async #program(name: string): Promise<string[]> {
    const folders = name.includes("/") ? [""] : systemPath().split(":");
    for (const folder of folders) {
      const place = await this.view.resolve(`${folder}/${name}`);
      const { path, info } = place;
      if (this.view.isMounted(path)) return [];
      if (this.#followsProfile && info?.isFile === false) return [];
      if (!info?.isFile) continue;
      const owners = await this.#owners(place);
      if (owners.length > 0) this.#add({ kind: "program", name, value: "packaged" });
      else if (this.#followsProfile && !(info.mode! & 0o001 && this.view.isPublic(place))) {
        this.#add({ kind: "program", name, value: UNREAD });
      } else if (!await isBinary(path)) this.#files.add(folder === "" ? name : path);
      else if (!this.#isExcepted(path)) {
        const value = `${Deno.build.arch} ${await digestOfFile(path, this.#ports.query)}`;
        this.#add({ kind: "program", name, value, modified: Math.max(0, Number(info.mtime)) });
      }
      return owners;
    }
    // A resource may have a PATH of its own, and its readiness check reports a missing script.
    if (!name.includes("/") || this.#ports.covered.includes(name)) return [];
    this.#add({ kind: "program", name, value: MISSING });
    this.#files.add(name);
    return [];
  }

  async #account(kind: "user" | "group", name: string): Promise<void> {
    try {
      const ids = kind === "group"
        ? `GID ${await findGroup(name)}`
        : await findAccount(name).then(({ uid, gid }) => `UID ${uid}, GID ${gid}`);
      this.#add({ kind, name, value: this.#subject.hasStorage ? ids : "exists" });
      if (kind === "user") this.#addReader({ user: name });
    } catch (error) {
      if (!(error instanceof MissingPrerequisite)) throw error;
      this.#add({ kind, name, value: MISSING });
    }
  }

  async #owners({ path, info }: Resolved): Promise<string[]> {
    if (!info?.isFile || /^\/(run|etc\/systemd)\//.test(path)) return [];
    return await (await this.#packageManager())?.owners(path) ?? [];
  }

  #packageManager(): Promise<PackageManager | null> {
    return this.#manager ??= findManager(this.view, this.#ports.query);
  }

  #add(item: Item): void {
    const { kind, name } = item;
    if (this.#isExcepted(name.startsWith("/") ? name : `${kind}:${name}`)) return;
    const isMinor = this.#followsProfile && kind === "program";
    this.#items.set(`${kind} ${name}`, isMinor ? { ...item, isMinor } : item);
  }
}

async function isBinary(path: string): Promise<boolean> {
  using file = await Deno.open(path);
  const start = new Uint8Array(64);
  return start.subarray(0, await file.read(start) ?? 0).includes(0);
}

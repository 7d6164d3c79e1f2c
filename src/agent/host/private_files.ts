/**
 * Keeps other users out of the configuration, the state directory and the files of open replicas,
 * whichever program has created them. The evaluations of the health drive it. It works in the
 * background, and a failure is only logged, so neither a slow disk nor a refusal can stop a volume.
 *
 * @module
 */
import { shellLine } from "../../base/quote.ts";
import { stateEntryOf } from "../../base/state_entries.ts";
import { confinedUnit, isConfined, witnessAccess } from "../../config/secrets/witness_account.ts";
import type { Config } from "../../config/types.ts";
import { reasonOf } from "../../os/disk/file_errors.ts";
import { privateMode } from "../../os/disk/private_file.ts";
import { siblingPath } from "../../os/disk/sibling_path.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import type { StatusDocument, VolumeStatus } from "../../status/types.ts";

/** An editor or a copy may replace the configuration file at any time. In milliseconds. */
const REVIEW_INTERVAL = 5000;
/** The suffix of an entry that is being replaced, as several are while the agent starts. */
const DRAFT = /(\.new|(\.[\da-f-]{36})?~)$/;

/** The private files of one node. */
export class PrivateFiles {
  readonly #config: () => Config;
  readonly #node: string;
  readonly #note: (note: LogEvent) => void;
  readonly #busy = new Set<string>();
  /** The paths whose failure has been logged. */
  readonly #exposed = new Set<string>();
  #open = new Set<string>();
  #reviewAt = 0;

  constructor(config: () => Config, node: string, note: (note: LogEvent) => void) {
    this.#config = config;
    this.#node = node;
    this.#note = note;
  }

  /** Protects the files that have been opened since the last call, and the configuration. */
  async observe({ volumes }: Pick<StatusDocument, "volumes">): Promise<void> {
    const open = new Set(volumes.flatMap((volume) => this.#openFilesOf(volume)));
    const opened = [...open.difference(this.#open)];
    this.#open = open;
    await Promise.all([...opened.map((path) => this.#protect(path)), this.#review()]);
  }

  /** A file that has been refused may be somebody else's, so it keeps its mode. */
  #openFilesOf({ name, role, disk, store }: VolumeStatus): string[] {
    if (role === "Unknown" || disk === "Diskless") return [];
    const replica = this.#config().volumes.find((volume) => volume.name === name)
      ?.replicas.find(({ node }) => node === this.#node);
    if (replica === undefined) return [];
    const hasStore = store !== undefined && store.failure === undefined;
    return [
      replica.disk,
      ...replica.metaDisk === "internal" ? [] : [replica.metaDisk],
      ...hasStore && replica.store !== undefined ? [replica.store] : [],
    ];
  }

  async #review(): Promise<void> {
    if (performance.now() < this.#reviewAt) return;
    const isFirst = this.#reviewAt === 0;
    this.#reviewAt = Infinity;
    const config = this.#config();
    if (isFirst) { for (const path of await ownState(config)) await this.#protect(path); }
    const file = await Deno.realPath(config.file).catch(() => config.file);
    for (const path of [file, siblingPath(file, "old")]) await this.#protect(path, witnessAccess);
    this.#reviewAt = performance.now() + REVIEW_INTERVAL;
  }

  async #protect(path: string, keptFor = (_gid: number | null) => 0): Promise<void> {
    if (this.#busy.has(path)) return;
    this.#busy.add(path);
    try {
      // A missing or inaccessible file is reported by the code that needs it.
      const kept = (info: Deno.FileInfo) => keptFor(info.gid) | ownGroupAccess(info);
      const exposure = () =>
        Deno.stat(path).then(
          (info) => privateMode(info) === null ? null : privateMode(info, kept(info)),
          () => null,
        );
      const mode = await exposure();
      if (mode !== null) {
        const reason = await Deno.chmod(path, mode)
          .then(() => "its file system ignores modes", reasonOf);
        if (await exposure() !== null) return this.#report(path, mode, reason);
      }
      this.#exposed.delete(path);
    } finally {
      this.#busy.delete(path);
    }
  }

  #report(path: string, mode: number, reason: string): void {
    if (this.#exposed.has(path)) return;
    this.#exposed.add(path);
    const node = this.#node;
    const reload = shellLine("systemctl", "reload", confinedUnit());
    const chmod = shellLine("chmod", mode.toString(8), path);
    const fix = isConfined()
      ? `Run "bascule confine" and "${reload}"`
      : `Make sure that the agent's user owns it, and run "${chmod}"`;
    const text = `Other users of ${node} can access ${path}, and the agent cannot change that: ` +
      `${reason}. ${fix} on ${node}`;
    this.#note({ level: "warning", rule: "file-exposed", node, text, known: {} });
  }
}

/**
 * An agent without privileges reaches a file of another owner through its group, as it does the state
 * directory of the container image. That access is its own, and not that of other users.
 */
function ownGroupAccess({ uid, gid }: Deno.FileInfo): number {
  const needsGroup = Deno.uid() !== 0 && uid !== Deno.uid();
  return needsGroup && gid === Deno.gid() ? 0o070 : 0;
}

/**
 * Returns the state directory, or only the agent's entries if the directory has other uses. Services
 * and clients must still reach what an administrator has placed there.
 */
async function ownState({ paths: { state, runtime }, groups, volumes }: Config): Promise<string[]> {
  const entries = await Array.fromAsync(Deno.readDir(state)).catch(() => []);
  const own = entries.filter(({ name }) => stateEntryOf(name.replace(DRAFT, "")) !== undefined);
  // These paths may not exist yet.
  const needed = [`${runtime}/`, groups, volumes.map((volume) => volume.export)];
  const isShared = own.length < entries.length || JSON.stringify(needed).includes(`${state}/`);
  return isShared ? own.map(({ name }) => `${state}/${name}`) : [state];
}

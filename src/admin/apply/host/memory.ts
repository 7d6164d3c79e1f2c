/** The files that `bascule apply` reads and keeps in a node's state directory. */
import { Buffer } from "node:buffer";
import { statePath } from "../../../base/state_entries.ts";
import { readStateStrictly } from "../../../os/disk/read_state.ts";
import type { Config } from "../../../config/types.ts";
import { syncDirectory, writeFileAtomically } from "../../../os/disk/durable_file.ts";
import { statIfExists } from "../../../os/disk/file_errors.ts";
import type { Revision } from "../../../revisions/revision.ts";
import { type NodeFile, RevisionStore } from "../../../revisions/store.ts";

/**
 * Versions up to 0.4.0 wrote `applied`, the text of the last configuration that worked, and `history`,
 * the hashes of all such configurations. The revisions now record both.
 *
 * `pending` is the remaining work of a run, and `format-VOLUME` the progress of a new
 * file system. `taken` is the former state of the resources that a run has taken over, `restore-VOLUME`
 * the set of a restored backup, and `upgraded` the incarnation of an agent whose executable was replaced.
 * `installed` is the progress of the preparation for new groups, and `copied` its result.
 * `HostFacts` describes `undone` and `keeper`.
 */
type Name =
  | "applied"
  | "history"
  | "pending"
  | "undone"
  | "keeper"
  | "taken"
  | "upgraded"
  | "installed"
  | "copied"
  | `${"format" | "restore"}-${string}`;

const pathOf = ({ paths }: Config, name: Name) => statePath(paths.state, `apply-${name}.json`);

/** Creates the state directory, which does not exist before the agent's first start. */
export function makeStateDirectory({ paths }: Config): void {
  Deno.mkdirSync(paths.state, { recursive: true, mode: 0o700 });
}

/** Returns a stored value, or null if it is missing or damaged. */
export function recall<T>(config: Config, name: Name): T | null {
  return readStateStrictly(pathOf(config, name), (value) => value as T);
}

/** Durably stores a value. Null removes it. */
export function remember(config: Config, name: Name, value: unknown): void {
  const path = pathOf(config, name);
  if (value !== null) {
    makeStateDirectory(config);
    // The agent of a confined witness reads these files, and owns the directory.
    const owner = Deno.statSync(config.paths.state);
    writeFileAtomically(path, new TextEncoder().encode(JSON.stringify(value)), owner);
  } else if (statIfExists(path) !== undefined) {
    Deno.removeSync(path);
    syncDirectory(config.paths.state);
  }
}

/** The hashes of the configurations that runs have completed on this node, the latest first. */
export function completedHashes(config: Config, revisions: readonly Revision[]): string[] {
  const hashes = revisions.filter(({ isCompleted }) => isCompleted).map(({ hash }) => hash);
  return [...new Set([...hashes, ...recall<string[]>(config, "history") ?? []])];
}

/** Records that a configuration has been applied completely. */
export async function rememberApplied(file: NodeFile): Promise<void> {
  const { config } = file;
  await new RevisionStore(config.paths.state).completed(file);
  for (const { name } of config.volumes) {
    remember(config, `format-${name}`, null);
    remember(config, `restore-${name}`, null);
  }
}

/** Whether an agent has ever run on this node. */
export function hasVoted({ paths }: Config): boolean {
  return statIfExists(statePath(paths.state, "voter.log")) !== undefined;
}

/** Whether an agent on this node has ever opened a replica of the volume. */
export function hasOpened({ paths }: Config, volume: string): boolean {
  return statIfExists(statePath(paths.state, `replica-${volume}.json`)) !== undefined;
}

/**
 * The configured volumes that this node's votes mention. The log is searched instead of parsed, so
 * that a damaged log, or one that is being written, still counts as a trace.
 */
export function votedVolumes(config: Config): string[] {
  if (!hasVoted(config)) return [];
  const log = Buffer.from(Deno.readFileSync(statePath(config.paths.state, "voter.log"))).toString(
    "latin1",
  );
  const found = [...log.matchAll(/"([^"]+)":\{[^{}]*"upToDate"/g)].map(([, name]) => name);
  return config.volumes.map(({ name }) => name).filter((name) => found.includes(name));
}

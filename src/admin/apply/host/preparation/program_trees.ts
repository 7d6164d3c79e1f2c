/** Copies the directory of a program without a package as a whole, with GNU tar. */
import { statfsSync } from "node:fs";
import { basename, dirname } from "node:path";
import { CommandError } from "../../../../base/exit.ts";
import { formatBytes } from "../../../../base/format.ts";
import type { Config } from "../../../../config/types.ts";
import { syncFolderOf } from "../../../../os/disk/durable_file.ts";
import { isWithin } from "../../../../os/disk/mount_table.ts";
import { runToEnd } from "../../../../os/process/run_program.ts";
import { matcherOf } from "../../../../resource/comparison/exclusions.ts";
import { FileView } from "../../../../resource/comparison/file_view.ts";
import { mountsOf } from "../../../../resource/comparison/subjects.ts";
import { digestOfTree, EMPTY_TREE } from "../../../../resource/comparison/trees.ts";
import { siblingPath } from "../../../../os/disk/sibling_path.ts";
import { exists } from "../../../remote/service_files.ts";
import type { Blueprint, ProgramTree } from "../../blueprint.ts";
import { shelterOf } from "../origin/aside.ts";
import { syncFileSystem } from "../programs.ts";
import { recallProgress, recordProgress } from "./progress.ts";

const TIMEOUT_MS = 600_000;
const PIECE_BYTES = 1 << 20;
/** The owners in ACLs are sent by name, which their extended attributes are not. */
const ATTRIBUTES = ["--acls", "--xattrs", "--xattrs-include=*", "--xattrs-exclude=system.*"];

const exceptionsOf = ({ groups }: Config, group: string) =>
  groups.find(({ name }) => name === group)!.compareExcept ?? [];

/** The patterns for tar and du. The data of a group are copied to its volume instead. */
function excludedFrom(config: Config, group: string): string[] {
  const mounts = mountsOf(config).map((path) => path.replace(/[*?[\\]/g, "\\$&"));
  const excepted = exceptionsOf(config, group).filter((entry) => entry.startsWith("/"));
  return [...mounts, ...mounts.map(shelterOf), ...excepted];
}

async function digestOf(config: Config, group: string, path: string): Promise<string | undefined> {
  const isExcepted = matcherOf(exceptionsOf(config, group));
  return (await digestOfTree(path, new FileView(mountsOf(config)), isExcepted))?.digest;
}

/** Describes a directory of the origin. */
export async function describeTree(
  config: Config,
  group: string,
  path: string,
): Promise<ProgramTree> {
  const excluded = excludedFrom(config, group).map((pattern) => `--exclude=${pattern}`);
  const { stdout } = await runToEnd(["du", "-sxk", ...excluded, path], TIMEOUT_MS);
  const bytes = 1024 * (parseInt(stdout) || 0);
  return { path, bytes, digest: (await digestOf(config, group, path))! };
}

/** Why this machine cannot send or receive these directories. */
export async function toolObstacles(trees: readonly ProgramTree[]): Promise<string[]> {
  if (trees.length === 0) return [];
  const { stdout } = await runToEnd(["tar", "--version"], TIMEOUT_MS);
  return stdout.includes("GNU tar")
    ? []
    : [`GNU tar is missing, so ${trees[0]!.path} cannot be copied. Install the package tar`];
}

/** A directory that this node lacks, or has with other content. */
export interface DifferingTree extends ProgramTree {
  readonly group: string;
  readonly origin: string;
  /** Whether the node has a version that `apply` has not put there. */
  readonly isOwn: boolean;
}

/** Changes nothing. The origin's program keeps running, so a copy may not have the planned digest. */
export async function differingTrees(
  config: Config,
  blueprints: readonly Blueprint[],
): Promise<DifferingTree[]> {
  const found = new Map<string, DifferingTree>();
  const { received = {} } = recallProgress(config);
  for (const { group, origin, machine } of blueprints) {
    for (const tree of machine.trees) {
      const own = await digestOf(config, group, tree.path);
      const isReceived = own !== undefined && own === received[tree.path]?.own;
      if (own === tree.digest || isReceived && received[tree.path]!.planned === tree.digest) {
        continue;
      }
      // The package of an interpreter creates empty directories in /usr/local.
      const isOwn = !isReceived && exists(tree.path) && own !== EMPTY_TREE;
      found.set(tree.path, { ...tree, group, origin, isOwn });
    }
  }
  return [...found.values()];
}

/** Why this node has no room for the directories. */
export function spaceObstacles(trees: readonly ProgramTree[]): string[] {
  const existing = (path: string): string => exists(path) ? path : existing(dirname(path));
  const places = Map.groupBy(trees, ({ path }) => Deno.statSync(existing(dirname(path))).dev);
  return [...places.values()].flatMap((all) => {
    const { bavail, bsize, blocks } = statfsSync(existing(dirname(all[0]!.path)));
    const needed = all.reduce((sum, { bytes }) => sum + bytes, 0);
    if (blocks === 0 || needed <= bavail * bsize) return [];
    return `the copy of ${all[0]!.path} needs ${formatBytes(needed)}, but its file system has ` +
      `${formatBytes(bavail * bsize)} free. Make room, or list a part in the key compare_except`;
  });
}

/** Puts a received directory in place. Returns the new name of an earlier one. */
export async function installTree(
  config: Config,
  tree: DifferingTree,
): Promise<string | undefined> {
  const { path, group, digest: planned } = tree;
  const staging = siblingPath(path, "new");
  const draft = `${staging}/${basename(path)}`;
  if (!exists(draft)) {
    throw new CommandError(`${path} was not sent. Run "bascule apply" on ${tree.origin}`);
  }
  await syncFileSystem(staging);
  // The digest does not cover every file, so even a copy of an earlier run is kept.
  const aside = exists(path) ? shelterOf(path) : undefined;
  if (aside !== undefined) Deno.renameSync(path, aside);
  Deno.renameSync(draft, path);
  Deno.removeSync(staging);
  syncFolderOf(path);
  const own = (await digestOf(config, group, path))!;
  recordProgress(config, {
    received: { ...recallProgress(config).received, [path]: { planned, own } },
  });
  return aside;
}

/** The tar process of a session, which sends or receives one directory at a time. */
export class TreeStream {
  #tar: { readonly child: Deno.ChildProcess; readonly messages: Promise<string> } | undefined;
  readonly #staged = new Set<string>();

  /** Returns the next piece of the archive in Base64, or null after its end. */
  async read(config: Config, group: string, path: string): Promise<string | null> {
    const excluded = excludedFrom(config, group).map((it) => `--exclude=${it.slice(1)}`);
    const options = ["--sparse", "--one-file-system", "--anchored", ...excluded];
    const { stdout } = this.#tar?.child ??
      this.#start("--create", ...options, "-C", "/", path.slice(1));
    const reader = stdout.getReader();
    const pieces: Uint8Array<ArrayBuffer>[] = [];
    for (let size = 0; size < PIECE_BYTES;) {
      const { value } = await reader.read();
      if (value === undefined) break;
      pieces.push(value);
      size += value.length;
    }
    reader.releaseLock();
    if (pieces.length > 0) return (await new Blob(pieces).bytes()).toBase64();
    // The exit code 1 means that a file has changed meanwhile, as the log of a running program does.
    await this.#finish(`${path} cannot be read`, 1);
    return null;
  }

  /** Unpacks a piece beside the directory. Null ends the archive. */
  async write(path: string, base64: string | null): Promise<void> {
    const { stdin } = this.#tar?.child ?? this.#startUnpacking(path);
    const writer = stdin.getWriter();
    const work = base64 === null ? writer.close() : writer.write(Uint8Array.fromBase64(base64));
    const isBroken = await work.then(() => false, () => true);
    writer.releaseLock();
    if (base64 === null || isBroken) await this.#finish(`${path} cannot be written`, 0);
  }

  /** Removes whatever has not been put in place. */
  async close(): Promise<void> {
    const { child } = this.#tar ?? {};
    await child?.[Symbol.asyncDispose]();
    for (const path of this.#staged) if (exists(path)) Deno.removeSync(path, { recursive: true });
  }

  #startUnpacking(path: string): Deno.ChildProcess {
    const staging = siblingPath(path, "new");
    if (exists(staging)) Deno.removeSync(staging, { recursive: true });
    Deno.mkdirSync(dirname(path), { recursive: true });
    Deno.mkdirSync(staging, { mode: 0o700 });
    this.#staged.add(staging);
    const strip = `--strip-components=${path.split("/").length - 2}`;
    return this.#start("--extract", "--ignore-zeros", strip, "-C", staging);
  }

  #start(mode: "--create" | "--extract", ...options: string[]): Deno.ChildProcess {
    const streams = mode === "--create"
      ? { stdin: "null", stdout: "piped" } as const
      : { stdin: "piped", stdout: "null" } as const;
    const args = [mode, "--file=-", ...ATTRIBUTES, ...options];
    const child = new Deno.Command("tar", { args, ...streams, stderr: "piped" }).spawn();
    this.#tar = { child, messages: new Response(child.stderr).text() };
    return child;
  }

  async #finish(problem: string, tolerated: number): Promise<void> {
    const { child, messages } = this.#tar!;
    this.#tar = undefined;
    if ((await child.status).code <= tolerated) return;
    const lines = (await messages).trim().split("\n");
    throw new CommandError(`${problem}: ${lines.slice(-3).join("; ")}`);
  }
}

/** Whether a path is in one of the directories. */
export function isInTrees(path: string, trees: readonly { readonly path: string }[]): boolean {
  return trees.some((tree) => isWithin(path, tree.path));
}

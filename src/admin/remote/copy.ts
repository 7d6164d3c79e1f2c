/**
 * `config push --copy`: copies the configuration file, and the files that it refers to, to all
 * nodes or to none.
 *
 * There are three steps, and each begins only when every node has finished the previous one: check
 * and stage the files, replace the old files, and commit. A node that loses its connection before
 * the commit restores its old files. The agents take no part, because these files contain commands
 * that run as root, and the cluster key alone must not be enough to write them.
 *
 * @module
 */
import { resolve } from "node:path";
import type { Config, NodeConfig } from "../../config/types.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import type { Interactive, Terminal } from "../../base/terminal.ts";
import { reasonOf } from "../../os/disk/file_errors.ts";
import type { ConfigSelection } from "../../config/selection.ts";
import type { SshOptions } from "../../os/process/ssh.ts";
import { identifyLocalNode } from "../own_addresses.ts";
import { checkKey, namedFiles, readForTransfer, requireTrusted } from "./named_files.ts";
import type { FileTransfer } from "./messages.ts";
import { RemoteNode } from "./remote_node.ts";
import { lockFolderOf } from "./replacement.ts";
import { currentAuthor } from "../../revisions/revision.ts";
import { nextRevision, recordCopy } from "./record_copy.ts";

/** The nodes and files to skip, and the ssh settings. */
export interface CopyOptions extends ConfigSelection, SshOptions, Interactive {
  readonly without: readonly string[];
  readonly except: readonly string[];
  readonly dryRun: boolean;
}

/** A running group whose resources the push changes. */
export interface ChangedGroup {
  readonly group: string;
  readonly owner: string;
}

/**
 * Copies the files, and prints what each node received. Returns the missing prerequisites that
 * would keep the `changed` groups from restarting on their active nodes.
 *
 * @throws {CommandError} if a node fails; the message states which files the nodes now have
 */
export async function copyToNodes(
  config: Config,
  options: CopyOptions,
  changed: readonly ChangedGroup[] = [],
): Promise<string[]> {
  const { terminal } = options;
  const nodes = receivers(config, options);
  const transfersFor = await pack(config, options);
  const lock = lockFolderOf(config.file);
  const remotes: RemoteNode[] = [];
  const untouched = () => "No files were changed on any node";
  try {
    await onAll(
      nodes,
      async (node) =>
        remotes.push(
          await RemoteNode.connect(
            node,
            options,
            `. If ${node.name} is down, add --without ${node.name}`,
          ),
        ),
      untouched,
    );
    remotes.sort((a, b) => a.name < b.name ? -1 : 1);
    const stage = (remote: RemoteNode) =>
      remote.ask({ type: "stage", hash: config.hash, parcels: transfersFor(remote.name) });
    const differing = await onAll(remotes, stage, untouched);
    // Without a difference, the files are no new revision.
    const author = differing.flat().length > 0 ? currentAuthor() : undefined;
    if (!options.dryRun) {
      const number = await replaceOnAll(remotes, author, await nextRevision(config));
      await recordCopy(config, identifyLocalNode(config, options)?.name, { author, number });
    }
    for (const [index, paths] of differing.entries()) {
      const news = `${options.dryRun ? "would receive" : "received"} ${paths.join(", ")}`;
      terminal.printLine(
        `${remotes[index]!.name}: ${paths.length === 0 ? "already up to date" : news}`,
      );
    }
    for (const name of options.without) {
      terminal.printLine(
        `${name}: skipped. Run "bascule config push --copy" again when ${name} is back`,
      );
    }
    if (options.dryRun) return [];
    await Promise.all(remotes.map((remote) => reportMissingPrerequisites(remote, terminal)));
    return await missingOnActiveNodes(remotes, changed, terminal);
  } finally {
    await Promise.all(remotes.map((remote) => remote.close()));
    lock.close();
  }
}

/** Returns the number of the revision, which is at least `lowest`. */
async function replaceOnAll(
  remotes: readonly RemoteNode[],
  author: string | undefined,
  lowest: number,
): Promise<number> {
  const again = "Fix the problem, then run the same command again";
  const free = await onAll(remotes, (remote) => remote.ask({ type: "replace" }), async () => {
    const isBack = await Promise.all(remotes.map((remote) => remote.close()));
    const unsure = remotes.filter((_, index) => !isBack[index]).map(({ name }) => name).join(", ");
    return unsure === ""
      ? "The previous files were restored on every node"
      : `The previous files were restored, except possibly on ${unsure}. ${again}`;
  });
  const number = Math.max(lowest, ...free.flat().map(Number).filter(Number.isSafeInteger));
  await onAll(
    remotes,
    (remote) => remote.ask({ type: "keep", author, number }),
    () => `All other nodes have the new files, but the configuration was not applied. ${again}`,
  );
  return number;
}

async function reportMissingPrerequisites(remote: RemoteNode, terminal: Terminal): Promise<void> {
  const lacks = await remote.ask({ type: "inspect" }).catch((error) => [reasonOf(error)]);
  for (const text of lacks) terminal.printError(`warning: ${remote.name}: ${text}`);
}

async function missingOnActiveNodes(
  remotes: readonly RemoteNode[],
  changed: readonly ChangedGroup[],
  terminal: Terminal,
): Promise<string[]> {
  const lacks: string[] = [];
  for (const { group, owner } of changed) {
    const asked = remotes.find(({ name }) => name === owner)?.ask({ type: "lack", group });
    // A test without an answer refuses nothing.
    const texts = await asked?.catch((error) => {
      terminal.printError(`warning: ${owner}: group ${group} was not tested: ${reasonOf(error)}`);
    });
    for (const text of texts ?? []) lacks.push(`${owner}: ${text}`);
  }
  return lacks;
}

/**
 * Runs `step` on all nodes concurrently. If it fails on any node, the error lists the failures,
 * followed by the text that `outcome` returns.
 */
export async function onAll<Node extends { readonly name: string }, T>(
  nodes: readonly Node[],
  step: (node: Node) => Promise<T>,
  outcome: () => string | Promise<string>,
): Promise<T[]> {
  const steps = nodes.map(step);
  const failures = (await Promise.allSettled(steps)).flatMap((result, index) =>
    result.status === "rejected" ? [`${nodes[index]!.name}: ${result.reason.message}`] : []
  );
  if (failures.length > 0) throw new CommandError([...failures, await outcome()].join("\n"));
  return await Promise.all(steps);
}

function receivers(config: Config, options: CopyOptions): NodeConfig[] {
  const here = identifyLocalNode(config, options);
  const others = config.nodes.filter((node) => node !== here);
  checkAmong("--without", options.without, others.map(({ name }) => name));
  return others.filter(({ name }) => !options.without.includes(name));
}

/**
 * Reads each file only once, so that all nodes receive the same content. Unless `isStrict`, `except`
 * may list files that the configuration does not refer to.
 */
export async function pack(
  config: Config,
  { except, terminal }: CopyOptions,
  isStrict = true,
): Promise<(node: string) => FileTransfer[]> {
  checkKey(config.cluster.keyFile);
  const named = await namedFiles(config);
  const excepted = except.map((path) => resolve(path));
  checkAmong(
    "--except",
    isStrict ? excepted : [],
    named.filter(({ kind }) => kind !== "configuration").map(({ path }) => path),
  );
  const packed: { parcel: FileTransfer; nodes: readonly string[] }[] = [];
  for (const file of named.filter(({ path }) => !excepted.includes(path))) {
    requireTrusted(file.path);
    const parcel = await readForTransfer(file);
    if (typeof parcel !== "string") {
      packed.push({ parcel, nodes: file.nodes });
      continue;
    }
    const text = `${file.path} was not copied: ${parcel}`;
    if (file.kind === "configuration") {
      throw new CommandError(`${text}. Specify the configuration file with --config`, EXIT.usage);
    }
    terminal.printError(`warning: ${text}. Install it on each node yourself`);
  }
  return (node) => packed.filter(({ nodes }) => nodes.includes(node)).map(({ parcel }) => parcel);
}

/** Throws a usage error unless everything that an option skips is `known`. */
export function checkAmong(
  option: string,
  given: readonly string[],
  known: readonly string[],
): void {
  const wrong = given.find((each) => !known.includes(each));
  if (wrong === undefined) return;
  throw new CommandError(
    `${option}: ${wrong} cannot be skipped. Specify one of ${known.join(", ")}`,
    EXIT.usage,
  );
}

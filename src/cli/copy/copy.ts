/**
 * `config push --copy`: the configuration and what it names go to all nodes, or to none.
 *
 * Every node checks and stages; when all have, every node replaces; when all have, they keep it. A node
 * that loses the sender before that goes back by itself. No agent takes part: these files hold commands
 * that run as root, and the cluster's key shall not be enough to write them.
 *
 * @module
 */
import { resolve } from "node:path";
import { distrusted } from "../../config/secrets/trust.ts";
import type { Config, NodeConfig } from "../../config/types.ts";
import { CommandError, EXIT } from "../base/exit.ts";
import { checkKey, nodeHere } from "../init/this_machine.ts";
import { reasonOf } from "../base/new_file.ts";
import type { GlobalOptions } from "../base/options.ts";
import { printError, printLine } from "../base/output.ts";
import type { SshOptions } from "../base/ssh.ts";
import { namedFiles, parcelOf } from "./named_files.ts";
import type { Parcel } from "./orders.ts";
import { RemoteNode } from "./remote_node.ts";
import { lockFolderOf } from "./replacement.ts";

/** What is left out of a copy, and how nodes are reached. */
export interface CopyOptions extends GlobalOptions, SshOptions {
  readonly without: readonly string[];
  readonly except: readonly string[];
  readonly dryRun: boolean;
}

/** A running group that gets other resources. */
export interface Changed {
  readonly group: string;
  readonly owner: string;
}

/**
 * Says what each node got; throws a {@link CommandError} that says what each has if one fails. Gives what the
 * owners of `changed` groups lack to start them again.
 */
export async function copyToNodes(
  config: Config,
  options: CopyOptions,
  changed: readonly Changed[] = [],
): Promise<string[]> {
  const nodes = receivers(config, options);
  const parcelsFor = pack(config, options.except);
  const lock = lockFolderOf(config.file);
  const remotes: RemoteNode[] = [];
  const untouched = () => "no node has got anything";
  try {
    await onAll(
      nodes,
      async (node) =>
        remotes.push(
          await RemoteNode.reach(
            node,
            options,
            `, or, if the node is down, say --without ${node.name}`,
          ),
        ),
      untouched,
    );
    remotes.sort((a, b) => a.name < b.name ? -1 : 1);
    const stage = (remote: RemoteNode) =>
      remote.ask({ type: "stage", hash: config.hash, parcels: parcelsFor(remote.name) });
    const differing = await onAll(remotes, stage, untouched);
    if (!options.dryRun) await replaceOnAll(remotes);
    for (const [index, paths] of differing.entries()) {
      const news = `${options.dryRun ? "would get" : "got"} ${paths.join(", ")}`;
      printLine(`${remotes[index]!.name}: ${paths.length === 0 ? "has the same files" : news}`);
    }
    for (const name of options.without) printLine(`${name}: left out; copy again when it is back`);
    if (options.dryRun) return [];
    await Promise.all(remotes.map(reportLacks));
    return await lacksOfOwners(remotes, changed);
  } finally {
    await Promise.all(remotes.map((remote) => remote.close()));
    lock.close();
  }
}

async function replaceOnAll(remotes: readonly RemoteNode[]): Promise<void> {
  const again = "say the same again when that is mended";
  await onAll(remotes, (remote) => remote.ask({ type: "replace" }), async () => {
    const isBack = await Promise.all(remotes.map((remote) => remote.close()));
    const unsure = remotes.filter((_, index) => !isBack[index]).map(({ name }) => name).join(", ");
    return `every node has its former files again${
      unsure && `, but perhaps not ${unsure}; ${again}`
    }`;
  });
  await onAll(
    remotes,
    (remote) => remote.ask({ type: "keep" }),
    () => `all others have the new files, and nothing is pushed; ${again}`,
  );
}

async function reportLacks(remote: RemoteNode): Promise<void> {
  const lacks = await remote.ask({ type: "inspect" }).catch((error) => [reasonOf(error)]);
  for (const text of lacks) printError(`warning: ${remote.name}: ${text}`);
}

async function lacksOfOwners(
  remotes: readonly RemoteNode[],
  changed: readonly Changed[],
): Promise<string[]> {
  const lacks: string[] = [];
  for (const { group, owner } of changed) {
    const asked = remotes.find(({ name }) => name === owner)?.ask({ type: "lack", group });
    // An older program does not know the question, and has warned of all that it found.
    for (const text of await asked?.catch(() => []) ?? []) lacks.push(`${owner}: ${text}`);
  }
  return lacks;
}

/** Takes a step on all nodes at once. If some fail, throws why, and what `outcome` makes of it. */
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
  const here = nodeHere(config, options);
  const others = config.nodes.filter((node) => node !== here);
  checkAmong("--without", options.without, others.map(({ name }) => name));
  return others.filter(({ name }) => !options.without.includes(name));
}

/** Reads each file once, so that all nodes get the same. */
function pack(config: Config, except: readonly string[]): (node: string) => Parcel[] {
  checkKey(config.cluster.keyFile);
  const named = namedFiles(config);
  const excepted = except.map((path) => resolve(path));
  checkAmong(
    "--except",
    excepted,
    named.filter(({ kind }) => kind !== "configuration").map(({ path }) => path),
  );
  const packed = named.filter(({ path }) => !excepted.includes(path)).flatMap((file) => {
    const [doubt] = distrusted({ "what is to be copied": file.path });
    if (doubt?.severity === "error") throw new CommandError(doubt.text, EXIT.usage);
    const parcel = parcelOf(file);
    if (typeof parcel !== "string") return [{ parcel, nodes: file.nodes }];
    const text = `${file.path} is not copied: ${parcel}`;
    if (file.kind === "configuration") {
      throw new CommandError(`${text}; name one with --config`, EXIT.usage);
    }
    printError(`warning: ${text}; see to it on each node`);
    return [];
  });
  return (node) => packed.filter(({ nodes }) => nodes.includes(node)).map(({ parcel }) => parcel);
}

function checkAmong(option: string, given: readonly string[], known: readonly string[]): void {
  const wrong = given.find((each) => !known.includes(each));
  if (wrong === undefined) return;
  throw new CommandError(
    `${option}: ${wrong} cannot be left out; name one of ${known.join(", ")}`,
    EXIT.usage,
  );
}

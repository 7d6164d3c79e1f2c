/** The sending end of `bascule config copy --group`. */
import { resolve } from "node:path";
import { CommandError, EXIT } from "../../base/exit.ts";
import { groupNamedOn, groupsNamed } from "../../config/constraints/instances.ts";
import { localNode, openConfig } from "../../config/selection.ts";
import type { Config, NodeConfig } from "../../config/types.ts";
import type { StatusDocument } from "../../status/types.ts";
import { addressesOf, boundAddressesOf } from "../own_addresses.ts";
import { onAll } from "../remote/copy.ts";
import { receiversAmong, type ServiceCopyOptions } from "../remote/service_copy.ts";
import type { Blueprint } from "./blueprint.ts";
import { Connection } from "./connection.ts";
import { type Drift, driftLines, newerRefusal } from "./drift.ts";
import { describeServices } from "./host/preparation/origin.ts";
import { describeAddition } from "./host/preparation/origin_files.ts";
import { query } from "./host/preparation/preparation.ts";
import { replacedFolder } from "./plan/preparation.ts";
import type { Request } from "./requests.ts";

/** The first level of sessions that know the request. */
const LEVEL = 3;
const UNTOUCHED = "Nothing was changed";

type Receiver = NodeConfig & {
  readonly drift: Drift;
  /** The active node, according to the receiver. The agent of a stale sender may not know it. */
  readonly owner: string | null | undefined;
};

/** Changes no node until all of them have been compared, and the administrator has agreed. */
export async function runCopyGroup(group: string, options: ServiceCopyOptions): Promise<number> {
  const { terminal } = options;
  const config = openConfig(options);
  const text = Deno.readTextFileSync(config.file);
  const self = localNode(config, options).name;
  const targets = targetsOf(config, group, self, options.to);
  if (Deno.uid() !== 0) throw new CommandError("--group needs root privileges", EXIT.usage);
  const blueprint = await describeGroup(config, group, self);
  for (const problem of blueprint.addition?.problems ?? []) {
    terminal.printError(`Note: ${problem}.`);
  }
  const request = { action: "copy-group", text, blueprint } as const;
  // A session would not outlast a long wait for the answer, so each of the two passes has its own.
  const receivers = await onAll(targets, async (node): Promise<Receiver> => {
    const replies = await askOnce(node, [request, { action: "status" }], config, options);
    const [drift, status] = replies as [Drift, StatusDocument | null];
    const owner = status?.groups.find(({ name }) => name === blueprint.group)?.owner;
    return { ...node, drift, owner };
  }, () => UNTOUCHED);
  const changed = review(receivers, self, options);
  await onAll(
    changed,
    (node) => askOnce(node, [{ ...request, approved: node.drift }], config, options),
    () => "Some changes may have been made. Fix the problem, and run the command again",
  );
  if (changed.some(({ drift }) => drift.changes.some(({ action }) => action !== "create"))) {
    terminal.printLine(`Each node keeps its previous files in ${replacedFolder(config)}.`);
  }
  return EXIT.done;
}

function targetsOf(
  { groups, nodes }: Config,
  group: string,
  self: string,
  to: readonly string[],
): NodeConfig[] {
  const candidates = groupsNamed(groups, group).flatMap(({ candidates }) => candidates);
  if (!candidates.includes(self)) {
    const problem = candidates.length === 0
      ? `the configuration has no group ${group}`
      : `${self} is not a node of group ${group}. Run this command on ${candidates.join(" or ")}`;
    throw new CommandError(problem, EXIT.usage);
  }
  const others = nodes.filter(({ name }) => name !== self && candidates.includes(name));
  return receiversAmong(others, to, `node of group ${group}`);
}

/** Includes the paths that `apply` has made equal, because the agents compare those too. */
async function describeGroup(config: Config, name: string, self: string): Promise<Blueprint> {
  const group = groupNamedOn(config.groups, name, self)!.name;
  const blueprint = await describeServices(config, group, self);
  if (blueprint === null) {
    throw new CommandError(`group ${name} has no files or accounts that the nodes compare`);
  }
  const { obstacles, recorded: created = [], machine: { room } } = blueprint;
  if (obstacles.length > 0) throw new CommandError([...obstacles, UNTOUCHED].join("\n"));
  return {
    ...blueprint,
    addition: await describeAddition(config, { group, created, room }, query),
  };
}

async function askOnce(
  node: NodeConfig,
  requests: readonly Request[],
  { file }: Config,
  options: ServiceCopyOptions,
): Promise<unknown[]> {
  const { name } = node;
  const login = { name, addresses: addressesOf(node), bound: boundAddressesOf(node) };
  const identity = { ...login, file: resolve(file), paths: {} };
  const connection = await Connection.remote(identity, options, false, "");
  try {
    if (connection.level < LEVEL) {
      throw new CommandError("the installed bascule is too old for --group. Upgrade it");
    }
    await connection.ask({ action: "lock" });
    const show = (line: string) => options.terminal.printLine(`${name}: ${line}`);
    const replies = [];
    for (const request of requests) replies.push(await connection.ask(request, show));
    return replies;
  } finally {
    await connection.close();
  }
}

/** Shows the differences, and returns the nodes that are to change. Throws unless that may happen. */
function review(
  receivers: readonly Receiver[],
  self: string,
  { terminal, yes = false }: ServiceCopyOptions,
): Receiver[] {
  const changed = receivers.filter(({ drift }) => driftLines(drift, self).length > 0);
  for (const { name, drift } of receivers) {
    const lines = driftLines(drift, self);
    terminal.printLine(lines.length > 0 ? `On ${name}:` : `Nothing needs to be copied to ${name}.`);
    for (const line of lines) terminal.printLine(`  ${line}`);
    for (const note of drift.notes) terminal.printError(`Note: on ${name}, ${note}.`);
  }
  const obstacles = receivers.flatMap(({ name, drift }) =>
    drift.obstacles.map((each) => `${name}: ${each}`)
  );
  if (obstacles.length > 0) throw new CommandError([...obstacles, UNTOUCHED].join("\n"));
  const active = changed.map(({ owner }) => owner).find((owner) => owner && owner !== self);
  if (active) {
    terminal.printError(
      `Warning: the group runs on ${active}, so ${self} may be out of date. The copy would then ` +
        `bring back deleted files and accounts. To copy the group as it runs, run this command on ${active}.`,
    );
  }
  const ahead = changed.filter(({ drift }) =>
    active || drift.changes.some(({ mayBeNewer, widensAccess }) => mayBeNewer || widensAccess)
  ).map(({ name }) => name);
  if (ahead.length > 0 && !Deno.stdin.isTerminal()) {
    throw new CommandError(newerRefusal(ahead, self), EXIT.usage);
  }
  if (changed.length > 0) terminal.confirm("Make these changes?", yes && ahead.length === 0);
  return changed;
}

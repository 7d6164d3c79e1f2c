/**
 * The commands `bascule snapshot create`, `list`, `delete`, `attach` and `detach`.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { optional } from "@optique/core/modifiers";
import { argument, option } from "@optique/core/primitives";
import { string } from "@optique/core/valueparser";
import { timeName } from "../../agent/snapshots/time_name.ts";
import { SnapshotDevice } from "../../agent/volumes/snapshot_device.ts";
import { openExport } from "../../backup/jobs/source.ts";
import { againstAttaching } from "../../disk/duplicate_uuid.ts";
import { formatBytes } from "../../base/format.ts";
import { type Command, defineCommand } from "../base/command.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { volumeName } from "../base/names.ts";
import { formatTable, printError, printLine } from "../base/output.ts";
import {
  consistency,
  inventoryOf,
  localSnapshot,
  type Subject,
  subjectOf,
  tell,
  timeOf,
} from "../../api/snapshots.ts";
import { groupOf, namesOf, selectMembers, takeTogether } from "../../api/snapshot_sets.ts";
import { groupOption } from "../base/options.ts";

const volume = argument(volumeName, {
  description: message`The name of the volume.`,
});
const name = argument(string({ metavar: "NAME" }), {
  description: message`The name of the snapshot.`,
});
const json = option("--json", { description: message`Print the result as JSON.` });

export const snapshotCommands: readonly Command[] = [
  defineCommand(
    "create",
    message`Take a snapshot on all replicas that are in sync. Its default name is the time in UTC.`,
    object({ volume, name: optional(name), group: groupOption }),
    (options) => create(selectMembers(subjectOf(options), "snapshots", options), options.name),
  ),
  defineCommand(
    "list",
    message`List the snapshots of a volume and the usage of its stores.`,
    object({ volume, json }),
    (options) => list(subjectOf(options), options.json),
  ),
  defineCommand(
    "delete",
    message`Delete a snapshot on all connected replicas.`,
    object({ volume, name, group: groupOption }),
    (options) => (options.group ? removeFromGroup : remove)(subjectOf(options), options.name),
  ),
  defineCommand(
    "attach",
    message`Provide a snapshot as a read-only block device on this node, and print its path.`,
    object({
      volume,
      name,
      force: option("--force", {
        description:
          message`Attach Btrfs or LVM, although this node can mistake the snapshot for the volume.`,
      }),
    }),
    (options) => attach(subjectOf(options), options.name, options.force),
  ),
  defineCommand(
    "detach",
    message`Remove the block device of a snapshot from this node.`,
    object({ volume, name }),
    (options) => detach(subjectOf(options), options.name),
  ),
];

async function create(members: readonly Subject[], name = timeName()): Promise<number> {
  await takeTogether(members, "create", name);
  for (const member of members) await reportCreation(member, name);
  return EXIT.done;
}

async function reportCreation(subject: Subject, name: string): Promise<void> {
  const { snapshots, stores, unreachable } = await inventoryOf(subject);
  const made = snapshots.find((each) => each.name === name);
  const prefix = `volume ${subject.volume.name}:`;
  if (made === undefined) {
    throw new CommandError(`${prefix} snapshot ${name} was dropped. "bascule health" shows why`);
  }
  printLine(
    `${prefix} created snapshot ${name} (${consistency(made)}) on ${made.nodes.join(" and ")}`,
  );
  for (const { node, failure } of stores.filter(({ node }) => !made.nodes.includes(node))) {
    const why = failure ?? 'its replica is not in sync, or "bascule events" shows another cause';
    printError(`warning: ${node} does not have the snapshot: ${why}`);
  }
  for (const node of unreachable) {
    printError(`warning: ${node} does not have the snapshot: its store is not connected`);
  }
}

async function list(subject: Subject, json: boolean): Promise<number> {
  const inventory = await inventoryOf(subject);
  const { stores, unreachable } = inventory;
  const members = groupOf(subject, "snapshots");
  // Ignore errors, because the snapshot store of another volume in the group may not be open.
  const all = await Promise.all(members.map((each) => inventoryOf(each).catch(() => null)));
  const snapshots = inventory.snapshots.map((label) => {
    const volumes = namesOf(members)
      .filter((_, index) => all[index]?.snapshots.some(({ id }) => id === label.id));
    return { ...label, ...(members.length > 1 && { volumes }) };
  });
  const rows = snapshots.map((each) => [
    ...[each.name, timeOf(each), each.kind, consistency(each), each.nodes.join(", ")],
    ...each.volumes ? [each.volumes.join(", ")] : [],
  ]);
  const more = members.length > 1 ? ["VOLUMES"] : [];
  const lines = [
    ...rows.length === 0
      ? [`volume ${subject.volume.name} has no snapshots`]
      : formatTable(["NAME", "CREATED", "KIND", "CONSISTENCY", "NODES", ...more], rows),
    "",
    ...snapshots.flatMap(({ name, suspectOn }) => suspectOn ? damageText(name, suspectOn) : []),
    ...stores.map(({ node, usedBytes, sizeBytes, failure }) =>
      `store on ${node}: ${
        failure ?? `${formatBytes(usedBytes)} of ${formatBytes(sizeBytes)} used`
      }`
    ),
    ...unreachable.map((node) =>
      `store on ${node}: not connected, so its snapshots are not listed`
    ),
  ];
  for (const line of json ? [JSON.stringify({ ...inventory, snapshots }, null, 2)] : lines) {
    printLine(line);
  }
  return EXIT.done;
}

function damageText(name: string, nodes: readonly string[]): string {
  return `snapshot ${name} on ${nodes.join(" and ")} may contain damage from the disk`;
}

/** Volumes that lack the snapshot are skipped, so that the command can be repeated. */
async function removeFromGroup(subject: Subject, name: string): Promise<number> {
  const holders: Subject[] = [];
  for (const member of groupOf(subject, "snapshots")) {
    refuseAttached(member, name);
    const { snapshots } = await inventoryOf(member);
    if (snapshots.some((each) => each.name === name)) holders.push(member);
  }
  for (const member of holders.length > 0 ? holders : [subject]) await remove(member, name);
  return EXIT.done;
}

async function remove(subject: Subject, name: string): Promise<number> {
  refuseAttached(subject, name);
  await tell(subject, "delete", name);
  printLine(`volume ${subject.volume.name}: deleted snapshot ${name}`);
  for (const node of (await inventoryOf(subject)).unreachable) {
    printError(`warning: ${node} is not connected, and may still have the snapshot`);
  }
  return EXIT.done;
}

async function attach(subject: Subject, name: string, force: boolean): Promise<number> {
  const { suspect } = await localSnapshot(subject, name);
  if (suspect) printError(`warning: ${damageText(name, [subject.node])}`);
  refuseAttached(subject, name);
  const fail = failed(`cannot attach snapshot ${name}`);
  if (!force) await refuseDuplicateUuid(subject, name).catch(fail);
  printLine(await deviceOf(subject, name).attach().catch(fail));
  return EXIT.done;
}

async function refuseDuplicateUuid(subject: Subject, name: string): Promise<void> {
  const nbd = await openExport(subject, name);
  const copy = { size: nbd.info.size, read: nbd.read.bind(nbd) };
  const risk = await againstAttaching(copy, subject.node).finally(() => nbd.close());
  if (risk !== null) throw new Error(risk);
}

async function detach(subject: Subject, name: string): Promise<number> {
  const device = deviceOf(subject, name);
  const { path } = device;
  if (path === null) throw new CommandError(`snapshot ${name} is not attached on ${subject.node}`);
  await device.detach(printError).catch(failed(`cannot detach snapshot ${name}`));
  printLine(`volume ${subject.volume.name}: detached snapshot ${name} from ${path}`);
  return EXIT.done;
}

function refuseAttached(subject: Subject, name: string): void {
  const { path } = deviceOf(subject, name);
  if (path === null) return;
  throw new CommandError(
    `snapshot ${name} is attached as ${path}. Run "bascule snapshot detach ` +
      `${subject.volume.name} ${name}" first`,
  );
}

function deviceOf({ config, node, volume }: Subject, name: string): SnapshotDevice {
  return new SnapshotDevice(config, node, volume.name, name);
}

function failed(what: string): (error: Error) => never {
  return (error) => {
    throw new CommandError(`${what}: ${error.message}`);
  };
}

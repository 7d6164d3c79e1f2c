/**
 * The commands `bascule volume create` and `bascule volume status`.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { optional } from "@optique/core/modifiers";
import { argument, option } from "@optique/core/primitives";
import { DiskError } from "../../disk/disk.ts";
import { isDispensable, requestReplacement } from "../../disk/replacement.ts";
import { examineReplica, lacksDataDisk } from "../../disk/wrong_disk.ts";
import { createStore } from "../../disk/store_file.ts";
import { type CreatedReplica, createReplica } from "../../disk/volume_create.ts";
import { readReplica, type ReplicaOnDisk } from "../../disk/volume_inspect.ts";
import type { Config, VolumeConfig } from "../../config/types.ts";
import { count, formatBytes } from "../../base/format.ts";
import { AgentUnreachable, askStatus } from "../../api/client.ts";
import { reportedHealth } from "../../status/health/health.ts";
import { progressLines } from "../../status/progress.ts";
import type { StatusDocument, VolumeStatus } from "../../status/types.ts";
import { hasAgentButInvalidConfig, runtimeDirectory } from "../../api/runtime_directory.ts";
import { defineCommand } from "../base/command.ts";
import { exposureOf } from "../../admin/host_checks/disk_exposure.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { volumeName } from "../base/names.ts";
import type { GlobalOptions } from "../base/options.ts";
import { formatTable, printError, printLine } from "../base/output.ts";
import { offsiteImageAt } from "../../backup/offsite/adoption.ts";
import { findVolume, localNode, openConfig } from "../../config/selection.ts";
import { splitLines } from "./split_brain_lines.ts";
import { problemLines } from "../inspect/problem_lines.ts";
import { formatMicroseconds, roleOf } from "../inspect/status_table.ts";
import { attachmentLines } from "./attachment_lines.ts";
import { upToDateNames } from "../../status/health/survey.ts";
import { confirm } from "../base/terminal.ts";

export const volumeCreateCommand = defineCommand(
  "create",
  message`Create the replica of a volume on this node: create its file or check its device, and write its metadata.`,
  object({
    volume: argument(volumeName, {
      description: message`The name of the volume.`,
    }),
    keepData: optional(option("--keep-data", {
      description:
        message`Keep the data on the disk as the initial content of the volume. Use this on one node only.`,
    })),
    store: optional(option("--store", {
      description: message`Create only the snapshot store, and leave the replica unchanged.`,
    })),
    force: optional(option("--force", {
      description:
        message`Use the disk even if it holds data. Without --keep-data, that data is lost.`,
    })),
    yes: optional(option("--yes", {
      description:
        message`Do not ask for confirmation, even if the disk holds the only up-to-date replica.`,
    })),
  }),
  runVolumeCreate,
);

export const volumeListCommand = defineCommand(
  "list",
  message`List all volumes with their state, as "bascule volume status" does.`,
  object({ json: optional(option("--json", { description: message`Print the result as JSON.` })) }),
  (options) => runVolumeStatus({ ...options, volume: undefined }),
);

export const volumeStatusCommand = defineCommand(
  "status",
  message`Show the state of the volumes. If the agent is not running, read it from the disks of this node.`,
  object({
    volume: optional(argument(volumeName, {
      description: message`Show only this volume.`,
    })),
    json: optional(option("--json", { description: message`Print the result as JSON.` })),
  }),
  runVolumeStatus,
);

export async function runVolumeCreate(
  options: GlobalOptions & {
    readonly volume: string;
    readonly keepData: boolean | undefined;
    readonly store?: boolean | undefined;
    readonly force: boolean | undefined;
    readonly yes: boolean | undefined;
  },
): Promise<number> {
  const config = openConfig(options);
  const node = localNode(config, options).name;
  const volume = findVolume(config, options.volume);
  const { store } = volume.replicas.find((replica) => replica.node === node) ?? {};
  if (options.store === true) {
    if (store === undefined) {
      throw new CommandError(
        `volume ${volume.name} has no store on ${node} in ${config.file}`,
        EXIT.usage,
      );
    }
    if (options.keepData === true) {
      throw new CommandError("--store and --keep-data cannot be used together", EXIT.usage);
    }
    makeStateDirectory(config.paths.state, volume, node);
    makeStore(volume, store, options.force === true);
    printLine(`The agent on ${node} opens the store when it runs this configuration.`);
    return EXIT.done;
  }
  if (options.force === true && options.keepData !== true && isOnlyGoodCopy(volume, node)) {
    const question =
      `According to its metadata, ${node} holds the only up-to-date replica of volume ` +
      `${volume.name}. DESTROY the data of ${volume.name} on ${node}?`;
    confirm(question, options.yes === true);
  }
  for (const text of await exposureOf(volume, node)) printError(`warning: ${text}`);
  makeStateDirectory(config.paths.state, volume, node);
  // Create the store first, because a running agent opens both as soon as the replica exists.
  if (store !== undefined) makeStore(volume, store, false);
  const replace = () => replaceDataDisk(config, volume, node, options.force === true);
  if (options.keepData !== true && attempt(volume, replace)) return EXIT.done;
  const created = attempt(volume, () =>
    createReplica(volume, node, {
      force: options.force === true,
      keepData: options.keepData === true,
      offsiteImageAt,
    }));
  for (const line of creationLines(volume, node, created)) printLine(line);
  return EXIT.done;
}

/** Returns false unless the node's `meta_disk` stays and only its data disk is new. */
function replaceDataDisk(config: Config, volume: VolumeConfig, node: string, force: boolean) {
  const examined = examineReplica(config, volume, node);
  if (examined === null || !lacksDataDisk(examined)) return false;
  const { superblock, location } = examined;
  const startsOver = superblock.size > volume.size || !isDispensable(examined, superblock);
  if (force && startsOver) return false;
  requestReplacement(examined, superblock, force);
  printLine(
    `volume ${volume.name}: ${location.disk} replaces the previous disk. When the agent on ` +
      `${node} opens it, it becomes an empty replica and is resynchronized`,
  );
  return true;
}

function makeStore(volume: VolumeConfig, path: string, force: boolean): void {
  const bytes = attempt(volume, () => createStore(volume, path, force));
  const result = bytes === null ? "already exists" : `was created with ${formatBytes(bytes)}`;
  printLine(`volume ${volume.name}: the snapshot store ${path} ${result}`);
}

/**
 * Creates the state directory if one of the replica's files is in it, as with imported
 * configurations. The directory does not exist before the agent's first start.
 */
function makeStateDirectory(state: string, { replicas }: VolumeConfig, node: string): void {
  const own = replicas.find((replica) => replica.node === node);
  if (![own?.disk, own?.metaDisk, own?.store].some((path) => path?.startsWith(`${state}/`))) return;
  try {
    Deno.mkdirSync(state, { recursive: true, mode: 0o700 });
  } catch {
    // Creating the replica's files in the directory fails next, and reports the reason.
  }
}

/** Whether the local metadata records this replica as the only one that is up to date. */
function isOnlyGoodCopy(volume: VolumeConfig, node: string): boolean {
  if (volume.replicas.length < 2) return false;
  try {
    const { replicaId, upToDate } = readReplica(volume, node);
    return upToDate.length === 1 && upToDate[0] === replicaId;
  } catch (error) {
    // There is no readable replica whose data could be lost.
    if (error instanceof DiskError) return false;
    throw error;
  }
}

/** Returns exit code 0 if the state of every requested volume could be shown. */
export async function runVolumeStatus(
  options: GlobalOptions & {
    readonly volume: string | undefined;
    readonly json: boolean | undefined;
  },
): Promise<number> {
  if (hasAgentButInvalidConfig(options)) {
    const status = await askStatus(runtimeDirectory(options));
    const known = status.volumes.filter(({ name }) => name === (options.volume ?? name));
    if (known.length > 0) {
      printVolumes(known, status, options.json === true);
      return EXIT.done;
    }
  }
  const config = openConfig(options);
  const wanted = options.volume === undefined
    ? config.volumes
    : [findVolume(config, options.volume)];
  const names = new Set(wanted.map((volume) => volume.name));
  try {
    const status = await askStatus(config.paths.runtime);
    const volumes = status.volumes.filter((volume) => names.has(volume.name));
    printVolumes(volumes, status, options.json === true);
    return EXIT.done;
  } catch (error) {
    if (!(error instanceof CommandError && error.cause instanceof AgentUnreachable)) throw error;
    printError(`${error.message}. Reading the state from the disks of this node instead:`);
    const node = localNode(config, options).name;
    return offline(wanted, node, config.paths.state, options.json === true);
  }
}

/** Runs `work`, and reports a problem with a disk as an error of the command. */
export function attempt<T>(volume: VolumeConfig, work: () => T): T {
  try {
    return work();
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    throw new CommandError(`volume ${volume.name}: ${error.message}`);
  }
}

function creationLines(volume: VolumeConfig, node: string, created: CreatedReplica): string[] {
  const { disk, newFile, metaDisk, metaStart, metaBytes, replicaId, blank, copied } = created;
  const content = copied ? "a copy of the other replica; only differing blocks are resynced" : {
    zero: "empty (all zeroes), so two new replicas need no initial resync",
    unknown: "content unknown, so one replica is copied to the other at the first start",
    no: `kept as the initial content; the other replica is copied from ${node}`,
  }[blank];
  const other = volume.replicas.find((replica) => replica.node !== node)?.node;
  const next = other === undefined || copied
    ? 'Next, start the agent ("bascule run") if it is not running.'
    : `Next, start the agent ("bascule run") if it is not running. If ${other} already has a ` +
      `replica, its data is copied to ${node}. Otherwise, also run "bascule volume create ` +
      `${volume.name}" on ${other}.`;
  return [
    `volume ${volume.name}: created replica ${replicaId} on ` +
    `${disk}${newFile ? " (a new file)" : ""}`,
    `  data      ${volume.size} bytes, ${content}`,
    `  metadata  ${metaBytes} bytes at byte ${metaStart} of ${metaDisk}`,
    next,
  ];
}

function printVolumes(
  volumes: readonly VolumeStatus[],
  status: StatusDocument,
  json: boolean,
): void {
  if (json) return printLine(JSON.stringify(volumes, null, 2));
  for (const line of volumeLines(volumes, status)) printLine(line);
}

/** Formats the output of `volume status` from an agent's status document. */
export function volumeLines(volumes: readonly VolumeStatus[], status: StatusDocument): string[] {
  const { node } = status;
  const problems = reportedHealth(status).problems.filter(({ subject }) =>
    subject.kind === "volume"
  );
  const rows = volumes.map((volume) => [
    volume.name,
    roleOf(volume),
    volume.disk,
    volume.connection,
    volume.peers.map(({ node, disk, outOfSyncBytes }) =>
      `${node} ${disk}${outOfSyncBytes > 0 ? `, ${outOfSyncBytes} bytes out of sync` : ""}`
    ).join("; "),
    upToDateNames(volume, status).join(", "),
  ]);
  const header = ["VOLUME", "ROLE", "DISK", "CONNECTION", "PEERS", "UP TO DATE"];
  return [
    ...formatTable(header, rows),
    ...volumes.flatMap((each) => {
      // Add only the two sides of a split brain, because the health problem has the summary and
      // remedies.
      const sides = splitLines(each, node).slice(1, -1);
      const details = [...sides, ...progressLines(each)];
      return [
        ...problems.filter(({ subject }) => subject.name === each.name).flatMap(problemLines),
        ...(details.length === 0 ? [] : ["", ...details]),
      ];
    }),
    ...volumes.flatMap(({ name, device }) =>
      device ? [`volume ${name} is ${device} on ${node}`] : []
    ),
    ...volumes.flatMap(({ name, peers }) =>
      peers.filter(({ protection }) => protection)
        .map((peer) => `volume ${name}: the link to ${peer.node} is ${peer.protection}`)
    ),
    ...volumes.flatMap((each) => attachmentLines(each, node)),
    ...volumes.flatMap(sizeLines),
    ...volumes.flatMap(ioLines),
  ];
}

/**
 * Describes the volume's size, memory use and I/O engine. A node without a replica has no such
 * lines.
 */
export function sizeLines({ name, size, memory, engine }: VolumeStatus): string[] {
  if (size === undefined || memory === undefined) return [];
  const { bitmap, log } = memory;
  const by = engine === undefined
    ? ""
    : engine.name === "io_uring"
    ? "; I/O engine: io_uring"
    : `; I/O engine: ${engine.name} (${engine.why})`;
  return [
    "",
    `volume ${name}: ${formatBytes(size)}; memory use: ${formatBytes(bitmap)} for the dirty ` +
    `bitmap, ${formatBytes(log)} for the activity log${by}`,
  ];
}

/** Formats the request counts and latencies. The result is empty before the first request. */
function ioLines({ name, clients, io }: VolumeStatus): string[] {
  const used = Object.entries(io ?? {}).filter(([, { requests }]) => requests > 0);
  if (used.length === 0) return [];
  const rows = used.map(([kind, { requests, errors, bytes, latency }]) => [
    kind,
    String(requests),
    String(errors),
    kind === "flush" ? "-" : formatBytes(bytes),
    ...[latency.total, latency.queue, latency.disk, latency.replica].map(({ p50, p99 }) =>
      p50 === null || p99 === null ? "-" : `${formatMicroseconds(p50)}, ${formatMicroseconds(p99)}`
    ),
  ]);
  const header = ["REQUEST", "COUNT", "ERRORS", "BYTES", "TOTAL", "QUEUE", "DISK", "REPLICA"];
  return [
    "",
    `volume ${name}: ${count(clients ?? 0, "NBD client")}; latencies are upper bounds for ` +
    "the 50th and 99th percentiles",
    ...formatTable(header, rows),
  ];
}

function offline(
  volumes: readonly VolumeConfig[],
  node: string,
  state: string,
  json: boolean,
): number {
  const found: ReplicaOnDisk[] = [];
  let failed = false;
  for (const volume of volumes) {
    if (!volume.replicas.some((replica) => replica.node === node)) continue;
    try {
      found.push(attempt(volume, () => readReplica(volume, node, state)));
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      failed = true;
      printError(error.message);
    }
  }
  if (json) {
    printLine(JSON.stringify(found, null, 2));
  } else if (found.length === 0) {
    if (!failed) printLine(`${node} has no replicas`);
  } else {
    const rows = found.map((one) => [
      one.name,
      one.disk,
      one.state,
      String(one.epoch),
      one.generation,
      one.replicaId,
      one.clean ? "clean" : "unclean",
    ]);
    const header = ["VOLUME", "DISK", "STATE", "EPOCH", "GENERATION", "REPLICA", "STOP"];
    for (const line of formatTable(header, rows)) printLine(line);
  }
  return failed ? EXIT.failed : EXIT.done;
}

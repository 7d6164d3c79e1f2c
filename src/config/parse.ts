/**
 * Parses the configuration file, which is written in TOML and is identical on every node.
 *
 * {@link parseConfig} turns the text into a validated {@link Config}, or into a list of all its
 * problems. It works in layers. `syntax/toml.ts` gives every value its line and column, and
 * `syntax/schema.ts` reads typed fields and collects problems. The files in `sections/` and
 * `groups/` each validate one table, both in itself and against the tables read before it. All of
 * this code is pure. `load.ts` reads the configuration file from disk, and `secrets/key_file.ts`
 * reads the cluster key.
 *
 * @module
 */

import { createHash } from "node:crypto";
import type { BackupSettings } from "./backup_types.ts";
import { Claims } from "./values/claims.ts";
import { readCluster, readPaths } from "./sections/cluster.ts";
import { readGroups } from "./groups/groups.ts";
import { checkSize, heartbeatBytes, slowSerialWarning } from "./sections/heartbeat_size.ts";
import { hiddenFiles, withDevices } from "./groups/mounts.ts";
import { withClusterMounts } from "./groups/cluster_mounts.ts";
import { readNotify } from "./sections/notify.ts";
import { checkFenceUse, type NodeSet, readNodes } from "./sections/nodes.ts";
import { type Hazard, type Problem, Problems } from "./syntax/problem.ts";
import { readTable, table, type TableReader } from "./syntax/schema.ts";
import { readPower } from "./sections/power.ts";
import { checkStores } from "./sections/snapshots.ts";
import { readStatus } from "./sections/status.ts";
import { readToml, type TomlTable } from "./syntax/toml.ts";
import { type Config, type PathsConfig, QUORUM_MODES, type QuorumMode } from "./types.ts";
import { readVolumes, type VolumeSet } from "./sections/volumes.ts";
import { canonical } from "./syntax/canonical.ts";
import { readHooks } from "./sections/hooks.ts";
import { readChecks, reviewChecks } from "./groups/checks.ts";
import { readProviders, reviewProviders } from "./sections/providers.ts";

/** The result of parsing. `config` is present only if there are no errors. */
export interface ParsedConfig {
  readonly config?: Config;
  /** The errors and warnings, in file order. If `config` is present, they are all warnings. */
  readonly problems: readonly Problem[];
  /** Present together with `config`. */
  readonly hazards?: readonly Hazard[];
}

/**
 * Parses and validates a configuration. It never throws, whatever the input.
 *
 * @param text the content of the file
 * @param file its path, which is kept for messages
 * @param paths directories from the command line, which override those in the file
 */
export function parseConfig(
  text: string,
  file: string,
  paths: Partial<PathsConfig> = {},
): ParsedConfig {
  const problems = new Problems();
  const root = readToml(text, problems);
  if (root === undefined) return { problems: problems.list() };
  const config = readTable(
    root,
    problems,
    (reader) => readRoot(reader, root, file, paths, problems),
  );
  const list = problems.list();
  if (config === undefined || problems.failed) return { problems: list };
  return { config, problems: list, hazards: problems.hazards };
}

function readRoot(
  reader: TableReader,
  root: TomlTable,
  file: string,
  paths: Partial<PathsConfig>,
  problems: Problems,
): Config | undefined {
  const claims = new Claims();
  const clusterTable = reader.section("cluster");
  const written = clusterTable && readCluster(clusterTable, countNodes(root), problems);
  const pathsConfig = readPaths(reader.optional("paths", table)?.value, paths, problems);
  const nodesTable = reader.section("nodes");
  const nodes: NodeSet = nodesTable === undefined
    ? { declared: new Map(), fences: new Map(), nodes: [] }
    : readNodes(nodesTable, claims, problems, written?.quorum ?? quorumOf(clusterTable));
  const volumes = readVolumes(reader.optional("volumes", table)?.value, {
    nodes,
    claims,
    problems,
    deadtime: written?.deadtime,
    quorum: written?.quorum,
    sockets: new Map(),
    runtime: pathsConfig.runtime,
  });
  const checksTable = reader.optional("checks", table)?.value;
  const checks = readChecks(checksTable, nodes, problems);
  const providersTable = reader.optional("providers", table)?.value;
  const groupsTable = reader.optional("groups", table);
  const plain = readGroups(groupsTable?.value, {
    nodes,
    volumes,
    checks,
    providers: readProviders(providersTable, nodes, problems),
    claims,
    problems,
    ping: written?.ping ?? [],
    hasWatchdog: clusterTable?.entries.has("watchdog") ?? false,
    quorum: written?.quorum,
  });
  const context = { nodes, volumes: volumes.volumes, groupsTable, claims, problems };
  const groups = withClusterMounts(reader, plain, context, written);
  reviewProviders(providersTable, claims, problems);
  reviewChecks(checksTable, checks, groups, problems);
  if (written !== undefined) checkFenceUse(nodes, written.quorum, groups, problems);
  const hidden = hiddenFiles(groups, volumes.volumes, pathsConfig);
  for (const warning of hidden) problems.warning(groupsTable!.at, warning);
  checkStores(groups, volumes.volumes, groupsTable?.at, problems);
  const listed = { nodes: nodes.nodes, volumes: volumes.volumes, groups };
  checkSize(listed, groupsTable?.at, problems);
  const optional = readOptional(reader, nodes, volumes, groupsTable?.value, problems);
  if (written === undefined) return undefined;
  const slow = slowSerialWarning(nodes.nodes, heartbeatBytes(listed), written.deadtime);
  if (nodesTable !== undefined && slow !== null) problems.warning(nodesTable.at, slow);
  const { ping: _ofGroups, ...cluster } = written;
  const checked = {
    cluster,
    nodes: nodes.nodes,
    volumes: withDevices(volumes.volumes, groups),
    groups,
    ...(checks.size > 0 && { checks: [...checks.values()].flatMap((check) => check ?? []) }),
    ...optional,
  };
  return { file, hash: hash(checked, volumes), paths: pathsConfig, ...checked };
}

/** A missing table leaves no key, so the hash is the same as in versions that do not know it. */
function readOptional(
  reader: TableReader,
  nodes: NodeSet,
  { volumes, declared }: VolumeSet,
  groups: TomlTable | undefined,
  problems: Problems,
): Pick<Config, "status" | "notify" | "power" | "hooks"> {
  const statusTable = reader.optional("status", table)?.value;
  const status = statusTable && readStatus(statusTable, volumes, problems);
  const notifyTable = reader.optional("notify", table)?.value;
  const notify = notifyTable && readNotify(notifyTable, nodes, problems);
  const powerTable = reader.optional("power", table)?.value;
  const power = powerTable && readPower(powerTable, [...nodes.declared.keys()], problems);
  const hooksTable = reader.optional("hooks", table)?.value;
  const hooks = hooksTable === undefined ? [] : readHooks(hooksTable, {
    nodes: [...nodes.declared.keys()],
    groups: [...groups?.entries.keys() ?? []],
    volumes: [...declared.keys()],
  }, problems);
  return {
    ...(status && { status }),
    ...(notify && { notify }),
    ...(power && { power }),
    ...(hooks.length > 0 && { hooks }),
  };
}

/** The number of nodes in the file, including those with errors. Every node is a voter. */
function countNodes(root: TomlTable): number {
  const nodes = root.entries.get("nodes")?.value;
  return nodes?.kind === "table" ? nodes.entries.size : 0;
}

/** Reads only the quorum mode, for when other keys of `[cluster]` have errors. */
function quorumOf(cluster: TomlTable | undefined): QuorumMode | undefined {
  const written = cluster?.entries.get("quorum")?.value;
  return written?.kind === "string"
    ? QUORUM_MODES.find((mode) => mode === written.value)
    : undefined;
}

function hashedBackup({ neverVerify: _, ...settings }: BackupSettings): BackupSettings {
  return settings;
}

/**
 * Returns the SHA-256 of the settings that must be identical on every node. It omits the file's
 * path and `[paths]`, which may differ, and the default exports and device links that depend on the
 * runtime directory.
 */
function hash(checked: Omit<Config, "file" | "hash" | "paths">, volumes: VolumeSet): string {
  const shared = {
    ...checked,
    volumes: checked.volumes.map(({ verify: { every, repair }, encrypt, ...volume }) => ({
      ...volume,
      ...(encrypt && { encrypt }),
      verify: { every, repair },
      ...(volume.backup && { backup: hashedBackup(volume.backup) }),
      ...(volumes.declared.get(volume.name)?.defaultExport && { export: null }),
    })),
    groups: checked.groups.map((group) => ({
      ...group,
      resources: group.resources.map((each) =>
        each.kind === "mount" && each.volume !== undefined ? { ...each, device: null } : each
      ),
    })),
  };
  return createHash("sha256").update(canonical(shared)).digest("hex");
}

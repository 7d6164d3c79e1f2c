/**
 * Compares two configurations and classifies each difference: it takes effect immediately, it
 * requires a restart of the agent, or it cannot be applied while the cluster is running.
 *
 * @module
 */

import { formatNetwork } from "../values/address.ts";
import { discreetUrl } from "../sections/notify.ts";
import { writtenVerify } from "../sections/resync.ts";
import type { Change, Differences, GroupChange } from "./change.ts";
import { formatBrief, formatChange } from "./change_text.ts";
import { changesSharing, firstChanged, keptResources } from "./resource_changes.ts";
import { renumberings } from "../groups/cluster_mounts.ts";
import { CLUSTER_FILE_SYSTEMS } from "../lock_types.ts";
import type {
  Config,
  ExportConfig,
  GroupConfig,
  NodeConfig,
  ReplicaConfig,
  ResyncSettings,
} from "../types.ts";
import { formatDuration, formatSize } from "../syntax/units.ts";
import { transitionOf } from "../constraints/group_transition.ts";
import { isLiveVolumeChange } from "./volume_changes.ts";
import { writtenBackup } from "./written_backup.ts";
import {
  type ApplyMode,
  clusterApplyMode,
  FULL_RESTART_ADVICE,
  membershipApplyMode,
} from "./cluster_changes.ts";
import { formatEndpoint } from "../../base/ip.ts";
import { endpointsOf, type GroupEndpoint } from "../endpoint_types.ts";
import { isProvided } from "../resource_types.ts";
import { staysConnected } from "./link_changes.ts";
import { movesOut } from "./moved_resources.ts";

const TWICE =
  "the resource could start in the new group before it has stopped in the old one; run " +
  '"bascule apply" while all nodes are online, or remove it in one push and add it in the next';

const SHARING =
  "shared cannot change while a group uses the volume; stop the group, remove it or its " +
  'volume, run "bascule apply", then add it again with the new setting';

const SHRINKS =
  "a volume cannot shrink; correct the size in the configuration file. If the volume has not " +
  "yet grown to the larger size, restart the agents one at a time with the new configuration " +
  'file, then run "bascule config push"';

/** Compares two configurations, and classifies the changes for the agent of `node`. */
export function diffConfigs(running: Config, next: Config, node: string): Differences {
  const found = { live: [] as Change[], restart: [] as Change[], refused: [] as Change[] };
  const add = (mode: ApplyMode, change: Change) => {
    if (mode === "live" || mode === "restart") found[mode].push(change);
    else found.refused.push({ ...change, refusal: mode.refused });
  };
  for (const change of diffKeys("cluster", running.cluster, next.cluster)) {
    add(clusterApplyMode(running, next, change.key), change);
  }
  nodesDiffer(running, next, node, add);
  for (const change of diffEntries("volumes", running.volumes, next.volumes)) {
    const mode = volumeApplyMode(running, next, change, node);
    for (const detail of volumeDetails(running, next, change)) add(mode, detail);
  }
  groupsDiffer(running, next, add);
  for (const type of CLUSTER_FILE_SYSTEMS) {
    for (const text of renumberings(type, running.groups, next.groups)) {
      add(
        { refused: `two nodes could use the same number for a moment; ${FULL_RESTART_ADVICE}` },
        other(type, text, `${type}.nodes changes`),
      );
    }
  }
  found.live.push(
    ...diffEntries("checks", running.checks ?? [], next.checks ?? []),
    ...diffEntries("providers", providersIn(running), providersIn(next)),
    ...diffKeys("status", statusOf(running), statusOf(next)),
    ...diffKeys("power", powerOf(running), powerOf(next)),
    ...notifyDiffers(running, next),
    ...hooksDiffer(running, next),
  );
  if (next.nodes.every(({ name }) => name !== node)) {
    add(
      "restart",
      other("nodes", `nodes.${node}: ${node} is no longer listed in the configuration`),
    );
  }
  const groups = [
    ...next.groups.flatMap((group) => changeOf(running, next, group)),
    ...running.groups.filter(({ name }) => next.groups.every((each) => each.name !== name))
      .flatMap((group) => changeOf(running, next, { ...group, resources: [] })),
  ];
  return groups.length === 0 ? found : { ...found, groups };
}

function other(section: string, text: string, brief?: string): Change {
  return { kind: "other", section, text, ...(brief && { brief }) };
}

function volumeApplyMode(
  running: Config,
  next: Config,
  { name, key }: EntryChange,
  node: string,
): ApplyMode {
  if (key === undefined) return "live";
  if (key === "shared" && changesSharing(running, next, name)) return { refused: SHARING };
  const volumeIn = ({ volumes }: Config) => volumes.find((each) => each.name === name)!;
  const [was, is] = [volumeIn(running), volumeIn(next)];
  if (key === "size") return is.size > was.size ? "live" : { refused: SHRINKS };
  return isLiveVolumeChange([was, is], key, next, node) ? "live" : "restart";
}

const VOLUME_TABLES = ["replicas", "resync", "snapshots", "backup", "offsite"] as const;

/** Divides the change of a volume's table into the changes of its keys. */
function volumeDetails(running: Config, next: Config, change: EntryChange): Change[] {
  const key = VOLUME_TABLES.find((each) => each === change.key);
  if (key === undefined) return [change];
  const [was, is] = [running, next].map(({ volumes }) => {
    const table = volumes.find(({ name }) => name === change.name)![key];
    return table && asWritten(key, table) as Table;
  });
  const details = diffTables(`${change.name}.${key}`, was, is);
  return details.length > 0 ? details : [change];
}

type Table = Readonly<Record<string, unknown>> | undefined;

/** Compares a table below `[volumes]`, and the tables within it. */
function diffTables(name: string, was: Table = {}, is: Table): Change[] {
  if (is === undefined) return [{ kind: "removed", section: "volumes", name }];
  return Object.keys({ ...was, ...is }).flatMap((key) => {
    const value = is[key] ?? was[key];
    if (typeof value === "object" && value !== null && !Array.isArray(value)) {
      return diffTables(`${name}.${key}`, was[key] as Table, is[key] as Table);
    }
    return diffKeys("volumes", { [key]: was[key] }, { [key]: is[key] })
      .map((change) => ({ ...change, name }));
  });
}

function groupsDiffer(
  running: Config,
  next: Config,
  add: (mode: ApplyMode, change: Change) => void,
): void {
  diffEntries("groups", running.groups.map(withNames), next.groups.map(withNames)).forEach(
    (change) => {
      const { name, key, kind } = change;
      if (key !== "resources" && kind !== "removed") return add("live", change);
      const was = running.groups.find((each) => each.name === name)!;
      const { next: is } = transitionOf(running, next, was);
      for (const { id, to } of movesOut(running, next, was)) {
        add({ refused: TWICE }, other("groups", `${id} moves from groups.${name} to groups.${to}`));
      }
      if (is === undefined) return add("live", change);
      const text = (format: typeof formatChange) =>
        `groups.${name}.resources differ: ${howResourcesDiffer(was, is, format)}`;
      add("live", {
        ...other("groups", text(formatChange), text(formatBrief)),
        name,
        key: "resources",
      });
    },
  );
}

/** Omits the settings of providers, which are compared separately, and the marks of routes. */
function withNames(group: GroupConfig) {
  const resources = group.resources.map((one) => {
    if (one.kind === "route") return { ...one, isBehindZero: undefined };
    return isProvided(one) ? { ...one, provider: one.provider.name } : one;
  });
  return { ...group, resources };
}

function providersIn({ groups }: Config) {
  const users = groups.flatMap(({ resources }) => resources.filter(isProvided));
  return [...new Map(users.map(({ provider }) => [provider.name, provider])).values()];
}

function howResourcesDiffer(
  before: GroupConfig,
  after: GroupConfig,
  format: typeof formatChange,
): string {
  const byId = (group: GroupConfig) =>
    withNames(group).resources.map(({ healthCheck: health, ...one }) => ({
      ...one,
      ...(health && { health: "url" in health ? health.url : health.command }),
      name: one.id,
    }));
  const texts = diffEntries("", byId(before), byId(after)).map(format);
  return texts.join("; ") || `the order becomes ${after.resources.map(({ id }) => id).join(", ")}`;
}

function changeOf(running: Config, next: Config, group: GroupConfig): GroupChange[] {
  const was = running.groups.find(({ name }) => name === group.name);
  const [old, { resources }] = [was?.resources ?? [], group];
  const leaves = was?.candidates.filter((node) => !group.candidates.includes(node)) ?? [];
  if (firstChanged(old, resources) === null && leaves.length === 0) return [];
  const ids = (list: GroupConfig["resources"]) => list.map(({ id }) => id);
  const keeps = was && transitionOf(running, next, was).stops
    ? []
    : ids(keptResources(old, resources));
  const before = ids(old).filter((id) => !keeps.includes(id));
  const after = ids(resources).filter((id) => !keeps.includes(id));
  return [{
    group: group.name,
    isNew: was === undefined,
    ...(leaves.length > 0 && { leaves }),
    keeps,
    stops: before.filter((id) => !after.includes(id)),
    restarts: after.filter((id) => before.includes(id)),
    starts: after.filter((id) => !before.includes(id)),
  }];
}

function notifyDiffers(running: Config, next: Config): Change[] {
  const { channels: before = [], ...was } = running.notify ?? {};
  const { channels: after = [], ...is } = next.notify ?? {};
  const changes = [
    ...diffKeys("notify", was, is),
    ...diffEntries("notify.channels", before, after),
  ];
  const isReordered = JSON.stringify(running.notify) !== JSON.stringify(next.notify);
  return changes.length === 0 && isReordered
    ? [other("notify", "notify: the table is written differently")]
    : changes;
}

function hooksDiffer({ hooks: before = [] }: Config, { hooks: after = [] }: Config): Change[] {
  const changes = diffEntries("hooks", before, after);
  const [was, is] = [before, after].map((all) => all.map(({ name }) => name).join(", "));
  return changes.length === 0 && was !== is
    ? [other("hooks", `hooks: the order becomes ${is}`)]
    : changes;
}

/** Returns `[power]` with each UPS formatted as `NAME@HOST:PORT`. */
function powerOf({ power }: Config): object {
  if (power === undefined) return {};
  const ups = Object.entries(power.ups).map(([node, all]) => [
    node,
    all.map(({ name, host, port }) => `${name}@${host.includes(":") ? `[${host}]` : host}:${port}`),
  ]);
  return { ...power, ups: Object.fromEntries(ups) };
}

/** Returns `[status]` in the notation of the configuration file. */
function statusOf({ status }: Config): object {
  if (status === undefined) return {};
  const { listen, allow, names } = status;
  return {
    listen,
    ...(allow.length > 0 && { allow: allow.map(formatNetwork) }),
    ...(names.length > 0 && { names }),
  };
}

function nodesDiffer(
  running: Config,
  next: Config,
  self: string,
  add: (mode: ApplyMode, change: Change) => void,
): void {
  diffEntries("nodes", running.nodes, next.nodes).forEach((change) => {
    const { name, key } = change;
    if (key === undefined) return add(membershipApplyMode(running, next), change);
    const isCutOff = key === "links" && name === self && !staysConnected(running, next, self);
    add(key === "witness" || isCutOff ? "restart" : "live", change);
  });
  const order = (config: Config) => config.nodes.map(({ name }) => name).join(", ");
  const sorted = (config: Config) => config.nodes.map(({ name }) => name).toSorted().join(", ");
  if (sorted(running) === sorted(next) && order(running) !== order(next)) {
    add(
      "live",
      other(
        "nodes",
        `nodes: the order was ${order(running)}, becomes ${order(next)}`,
        "nodes: the order changes",
      ),
    );
  }
}

/** A change of a node, volume, group or other named entry. */
type EntryChange = Change & { readonly name: string };

/** Compares two lists of entries, which are matched by name. */
function diffEntries(
  section: string,
  before: readonly { readonly name: string }[],
  after: readonly { readonly name: string }[],
): EntryChange[] {
  const changes: EntryChange[] = [];
  for (const old of before) {
    const { name } = old;
    const now = after.find((each) => each.name === name);
    if (now === undefined) changes.push({ kind: "removed", section, name });
    else changes.push(...diffKeys(section, old, now).map((change) => ({ ...change, name })));
  }
  for (const { name } of after) {
    if (before.every((each) => each.name !== name)) changes.push({ kind: "added", section, name });
  }
  return changes;
}

/** Returns a change for each key whose value differs between two objects. */
function diffKeys(section: string, before: object, after: object): (Change & { key: string })[] {
  const old = new Map<string, unknown>(Object.entries(before));
  const now = new Map<string, unknown>(Object.entries(after));
  return [...new Set([...old.keys(), ...now.keys()])]
    .filter((key) => JSON.stringify(old.get(key)) !== JSON.stringify(now.get(key)))
    .map((key) => ({
      kind: "changed",
      section,
      key,
      before: shown(key, old.get(key)),
      after: shown(key, now.get(key)),
      ...(old.get(key) === undefined && { wasUnset: true }),
    }));
}

function shown(key: string, value: unknown): string {
  if (value === undefined) return "not set";
  if (value === Infinity) return '"never"';
  return JSON.stringify(redact(key, asWritten(key, value)), redact);
}

/** Matches the keys whose numeric values are durations in milliseconds. */
const DURATION =
  /^(keepalive|initdead|timeout|interval|delay|reminder|every|stall)$|time$|(Timeout|Interval|Window|Settle|Delay|After)$|^freezeLimit$/;

/** Converts a parsed value back to the notation of the file, without derived fields. */
function asWritten(key: string, value: unknown): unknown {
  if (typeof value === "number" && DURATION.test(key)) return formatDuration(value);
  if (typeof value === "number" && /^(size|rateMax)$/.test(key)) return formatSize(value);
  if (key === "verify") return writtenVerify(value);
  if (key === "failback" && typeof value === "object") {
    return formatDuration((value as { after: number }).after);
  }
  if (key === "resync") {
    const { floor, rateMax, ...rest } = value as ResyncSettings;
    return { floorPercent: Math.round(100 * floor), rateMax: rateMax ?? undefined, ...rest };
  }
  if (key === "rehearsal") {
    return Object.fromEntries(
      Object.entries(value as object).map(([name, each]) => [
        name === "backupEvery" ? "backup_every" : name,
        typeof each === "number" ? formatDuration(each) : each,
      ]),
    );
  }
  if (key === "backup") return writtenBackup(value as NonNullable<Table>);
  if (key === "export") return writtenExport(value as ExportConfig);
  if (key === "endpoint") return writtenEndpoint(value as GroupEndpoint);
  if (key === "url" && typeof value === "object") return (value as { url: string }).url;
  if (key === "links") return (value as NodeConfig["links"]).map(writtenLink);
  if (key !== "replicas") return value;
  return Object.fromEntries((value as readonly ReplicaConfig[]).map((replica) => {
    const { node, disk, metaDisk, store, more = [] } = replica;
    const all = [replica, ...more].map(({ host, port }) =>
      host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`
    );
    const address = more.length === 0 ? all[0] : all;
    return [node, {
      disk,
      address,
      store,
      ...(metaDisk !== "internal" && { meta_disk: metaDisk }),
    }];
  }));
}

function writtenEndpoint(endpoint: GroupEndpoint): unknown {
  return endpoint.more ? endpointsOf(endpoint).map(({ url }) => discreetUrl(url)) : endpoint.url;
}

function writtenExport({ address, access, tcp, connections }: ExportConfig): unknown {
  const more = {
    ...(tcp?.tls && { tls: tcp.tls }),
    ...(tcp !== undefined && tcp.allow.length > 0 && { allow: tcp.allow.map(formatNetwork) }),
    ...(connections !== undefined && { connections }),
    ...(access && { ...access, mode: access.mode.toString(8).padStart(4, "0") }),
  };
  return Object.keys(more).length === 0 ? address : { address, ...more };
}

/** For these keys only the program is shown, and for `SECRETS` only the names of the entries. */
const COMMAND_LINES = ["command", "start", "stop", "status", "health", "claim", "holder"];
const SECRETS = ["environment", "parameters", "commands"];

/**
 * Redacts possible secrets, because changes are logged, sent to other nodes and shown by `status`.
 */
function redact(key: string, value: unknown): unknown {
  // Mount options may contain a password.
  if (key === "options") return "…";
  if (/^(url|endpoint|health|proxy)$/.test(key) && typeof value === "string") {
    return discreetUrl(value);
  }
  if (Array.isArray(value) && value.length > 1) {
    if (COMMAND_LINES.includes(key)) return [value[0], "…"];
    if (key === "args") return ["…"];
  }
  if (!SECRETS.includes(key) || typeof value !== "object" || value === null) return value;
  return Object.fromEntries(Object.keys(value).map((name) => [name, "…"]));
}

function writtenLink(link: NodeConfig["links"][number]): unknown {
  if ("device" in link || !link.reachedAt) return link.address;
  return { url: link.address, bind: formatEndpoint(link) };
}

/**
 * Compares two configurations and classifies each difference: it takes effect immediately, it
 * requires a restart of the agent, or it cannot be applied while the cluster is running.
 *
 * Other code matches the wording of the resulting lines: see `self_restart.ts`,
 * `src/cli/config/config_push.ts` and `src/cli/inspect/report.ts`.
 *
 * @module
 */

import { formatNetwork } from "../values/address.ts";
import { discreetUrl } from "../sections/notify.ts";
import { changesSharing, firstChanged, keepsVolumes } from "./resource_changes.ts";
import { renumberings } from "../groups/ocfs2.ts";
import type { Config, ExportConfig, GroupConfig, NodeConfig, ReplicaConfig } from "../types.ts";
import { formatDuration, formatSize } from "../syntax/units.ts";

/** Each as one line: key, what it was, what it becomes. */
export interface Differences {
  /** Taken over by a running agent. */
  readonly live: readonly string[];
  /** Taken over by the agent's next start on this node. */
  readonly restart: readonly string[];
  /** Not to be changed in a running cluster; each with the fix. */
  readonly refused: readonly string[];
  /** Absent where no resources differ. */
  readonly groups?: readonly GroupChange[];
}

/** How a change is taken over, or why it cannot be. */
type Way = "live" | "restart" | { readonly refused: string };

const WHOLE = "to make this change, stop the agents on all nodes, copy the configuration file to " +
  "every node, and start the agents again";

const PAIR = "to replace a node, give the new machine the old node's name, and it is admitted " +
  "automatically; otherwise stop both agents, copy the configuration file to both nodes, and " +
  "start the agents again";

/** Keys of `[cluster]` that a running agent takes over; all others need more. */
const CLUSTER: Readonly<Record<string, Way>> = {
  alert: "live",
  pingInterval: "live",
  pingSettle: "live",
  keepalive: "restart",
  warntime: "restart",
  initdead: "restart",
  shrinkAfter: "restart",
  realtime: "restart",
  keyFile: "restart",
  watchdog: "restart",
};

/** Keys of a group that a running agent takes over. */
const GROUP_LIVE = [
  "prefer",
  "failback",
  "failureTimeout",
  "requiresFence",
  "onNetworkLoss",
  "endpoint",
  "ping",
  "checks",
  "after",
  "togetherWith",
  "neverWith",
];

const TWICE =
  "the resource could start in the new group before it has stopped in the old one; remove it " +
  'and run "bascule config push", then add it to the new group and push again';

const SHARING =
  "shared cannot change while a group uses the volume; stop the group, remove it or its " +
  'volume, run "bascule config push" and restart the agents, then add it again with the new setting';

const SHRINKS =
  "a volume cannot shrink; correct the size in the configuration file. If the volume has not " +
  "yet grown to the larger size, restart the agents one at a time with the new configuration " +
  'file, then run "bascule config push"';

/** What differs, as it concerns the agent of `node`. */
export function diffConfigs(running: Config, next: Config, node: string): Differences {
  const found = { live: [] as string[], restart: [] as string[], refused: [] as string[] };
  const add = (way: Way, text: string) => {
    if (way === "live" || way === "restart") found[way].push(text);
    else found.refused.push(`${text}: ${way.refused}`);
  };
  each("cluster", running.cluster, next.cluster, (key, text) => {
    const why = key === "deadtime"
      ? "while nodes use different lease durations, a group could be active on two nodes"
      : "nodes with different values for this key cannot work together";
    add(CLUSTER[key] ?? { refused: `${why}; ${WHOLE}` }, text);
  });
  nodesDiffer(running, next, node, add);
  const sizeIn = ({ volumes }: Config, name: string) =>
    volumes.find((volume) => volume.name === name)?.size ?? 0;
  named("volumes", running.volumes, next.volumes, (name, part, text) => {
    if (part === "replicas") return add(wayOfReplicas(running, next, name, node), text);
    if (part === "shared" && changesSharing(running, next, name)) {
      return add({ refused: SHARING }, text);
    }
    if (part !== "size") return add("restart", text);
    const grows = sizeIn(next, name) > sizeIn(running, name);
    add(grows ? "live" : { refused: SHRINKS }, text);
  });
  groupsDiffer(running, next, node, add);
  for (const text of renumberings(running.groups, next.groups)) {
    add({ refused: `two nodes could use the same number for a moment; ${WHOLE}` }, text);
  }
  const [had, has] = [running.checks ?? [], next.checks ?? []];
  named("checks", had, has, (_name, _part, text) => add("live", text));
  each("status", statusOf(running), statusOf(next), (_, text) => add("live", text));
  each("power", powerOf(running), powerOf(next), (_, text) => add("live", text));
  for (const text of notifyDiffers(running, next)) add("live", text);
  for (const text of hooksDiffer(running, next)) add("live", text);
  if (next.nodes.every(({ name }) => name !== node)) {
    found.restart.push(`nodes.${node}: ${node} is no longer listed in the configuration`);
  }
  const groups = next.groups.flatMap((group) => changeOf(running, group));
  return groups.length === 0 ? found : { ...found, groups };
}

/**
 * A running data plane turns to other addresses of its peer, or to the node that replaces it. Not away from one
 * that stays in the cluster: that may be the Primary, and has to hand over first.
 */
function wayOfReplicas(running: Config, next: Config, volume: string, node: string): Way {
  const replicasIn = ({ volumes }: Config) => volumes.find(({ name }) => name === volume)!.replicas;
  const [before, after] = [replicasIn(running), replicasIn(next)];
  const [was, is] = [before, after].map((all) => all.find((replica) => replica.node === node));
  const givesUp = next.nodes.some(({ name }) =>
    before.some(({ node }) => node === name) && !after.some(({ node }) => node === name)
  );
  const isSame = JSON.stringify(was) === JSON.stringify(is) && before.length === after.length;
  return isSame && !givesUp ? "live" : "restart";
}

function groupsDiffer(
  running: Config,
  next: Config,
  node: string,
  add: (way: Way, text: string) => void,
): void {
  named("groups", running.groups, next.groups, (name, part, text) => {
    const [was, is] = [running, next].map(({ groups }) =>
      groups.find((each) => each.name === name)
    );
    const liveIf = (holds: boolean) => add(holds ? "live" : "restart", text);
    if (was !== undefined && (is === undefined || part === "resources")) {
      const isLive = is !== undefined && keepsVolumes(was.resources, is.resources);
      for (const moved of movesOut(running, next, was, isLive)) add({ refused: TWICE }, moved);
    }
    if (is === undefined) return add("restart", text);
    if (was === undefined) {
      // Only an agent that may run a group opens the watchdog, at its start.
      const isFirst = is.candidates.includes(node) &&
        running.groups.every(({ candidates }) => !candidates.includes(node));
      if (isFirst && running.cluster.watchdog !== undefined) return add("restart", text);
      const isOpen = (volume: string) => running.volumes.some((each) => each.name === volume);
      return liveIf(is.resources.every((each) => each.kind !== "volume" || isOpen(each.volume)));
    }
    if (part === "candidates") {
      return liveIf(was.candidates.includes(node) === is.candidates.includes(node));
    }
    if (part !== "resources") return liveIf(GROUP_LIVE.includes(part));
    const isLive = keepsVolumes(was.resources, is.resources);
    add(
      isLive ? "live" : "restart",
      `groups.${name}.resources differ: ${howResourcesDiffer(was, is)}`,
    );
  });
}

function howResourcesDiffer(before: GroupConfig, after: GroupConfig): string {
  const byId = ({ resources }: GroupConfig) => resources.map((one) => ({ ...one, name: one.id }));
  const texts: string[] = [];
  named("", byId(before), byId(after), (_name, _part, text) => texts.push(text.slice(1)));
  return texts.join("; ") || `the order becomes ${after.resources.map(({ id }) => id).join(", ")}`;
}

/**
 * Resources that leave a group and enter another. Where agents are restarted for that, a new group and a volume
 * wait until they all run the same file.
 */
function movesOut(
  running: Config,
  next: Config,
  { name, resources }: GroupConfig,
  isLive: boolean,
): string[] {
  const isOld = (group: GroupConfig) => running.groups.some(({ name }) => name === group.name);
  const targets = next.groups.filter((group) => isLive || isOld(group));
  const has = ({ groups }: Config, group: string, id: string) =>
    groups.some((each) => each.name === group && each.resources.some((one) => one.id === id));
  return resources.filter(({ id, kind }) => kind !== "volume" && !has(next, name, id)).flatMap((
    { id },
  ) =>
    targets.filter((to) => has(next, to.name, id) && !has(running, to.name, id))
      .map((to) => `${id} moves from groups.${name} to groups.${to.name}`)
  );
}

/** What a push does to the resources of a group where it runs; each list by ids, in the order of the file. */
export interface GroupChange {
  readonly group: string;
  readonly isNew: boolean;
  readonly keeps: readonly string[];
  readonly stops: readonly string[];
  readonly restarts: readonly string[];
  readonly starts: readonly string[];
}

function changeOf(running: Config, { name, resources }: GroupConfig): GroupChange[] {
  const old = running.groups.find((each) => each.name === name)?.resources;
  const from = firstChanged(old ?? [], resources);
  if (from === null) return [];
  const before = (old ?? []).slice(from).map(({ id }) => id);
  const after = resources.slice(from).map(({ id }) => id);
  return [{
    group: name,
    isNew: old === undefined,
    keeps: resources.slice(0, from).map(({ id }) => id),
    stops: before.filter((id) => !after.includes(id)),
    restarts: after.filter((id) => before.includes(id)),
    starts: after.filter((id) => !before.includes(id)),
  }];
}

function notifyDiffers(running: Config, next: Config): string[] {
  const texts: string[] = [];
  const { channels: before = [], ...was } = running.notify ?? {};
  const { channels: after = [], ...is } = next.notify ?? {};
  each("notify", was, is, (_key, text) => texts.push(text));
  named("notify.channels", before, after, (_name, _part, text) => texts.push(text));
  const isReordered = JSON.stringify(running.notify) !== JSON.stringify(next.notify);
  return texts.length === 0 && isReordered ? ["notify: the table is written differently"] : texts;
}

function hooksDiffer({ hooks: before = [] }: Config, { hooks: after = [] }: Config): string[] {
  const texts: string[] = [];
  named("hooks", before, after, (_name, _part, text) => texts.push(text));
  const [was, is] = [before, after].map((all) => all.map(({ name }) => name).join(", "));
  return texts.length === 0 && was !== is ? [`hooks: the order becomes ${is}`] : texts;
}

/** `[power]`, with each UPS as one word. */
function powerOf({ power }: Config): object {
  if (power === undefined) return {};
  const ups = Object.entries(power.ups).map(([node, all]) => [
    node,
    all.map(({ name, host, port }) => `${name}@${host.includes(":") ? `[${host}]` : host}:${port}`),
  ]);
  return { ...power, ups: Object.fromEntries(ups) };
}

/** `[status]` as it is written. */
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
  add: (way: Way, text: string) => void,
): void {
  const isPair = running.cluster.quorum !== "majority";
  named("nodes", running.nodes, next.nodes, (name, part, text) => {
    if (part === "" && isPair) {
      return add({
        refused: `the nodes of a two-node cluster cannot be changed while it is running; ${PAIR}`,
      }, text);
    }
    add(part === "" || (part === "links" && name !== self) ? "live" : "restart", text);
  });
  const order = (config: Config) => config.nodes.map(({ name }) => name).join(", ");
  const sorted = (config: Config) => config.nodes.map(({ name }) => name).toSorted().join(", ");
  if (sorted(running) === sorted(next) && order(running) !== order(next)) {
    add("live", `nodes: the order was ${order(running)}, becomes ${order(next)}`);
  }
}

/** Entries of two lists by name; `part` is the key that changes, empty for an entry that comes or goes. */
function named(
  section: string,
  before: readonly { readonly name: string }[],
  after: readonly { readonly name: string }[],
  tell: (name: string, part: string, text: string) => void,
): void {
  const find = (list: typeof before, name: string) => list.find((each) => each.name === name);
  for (const old of before) {
    const now = find(after, old.name);
    if (now === undefined) tell(old.name, "", `${section}.${old.name} is removed`);
    else {
      each(`${section}.${old.name}`, old, now, (key, text) => tell(old.name, key, text));
    }
  }
  for (const { name } of after) {
    if (find(before, name) === undefined) tell(name, "", `${section}.${name} is new`);
  }
}

/** Keys of two objects whose values differ. */
function each(
  path: string,
  before: object,
  after: object,
  tell: (key: string, text: string) => void,
): void {
  const old = new Map<string, unknown>(Object.entries(before));
  const now = new Map<string, unknown>(Object.entries(after));
  for (const key of new Set([...old.keys(), ...now.keys()])) {
    const values = [old.get(key), now.get(key)] as const;
    if (JSON.stringify(values[0]) === JSON.stringify(values[1])) continue;
    const [was, becomes] = values.map((value) => shown(key, value));
    const text = was === becomes
      ? `${path}.${snake(key)} differs in a hidden value: ${was}`
      : `${path}.${snake(key)} was ${was}, becomes ${becomes}`;
    tell(key, text);
  }
}

function shown(key: string, value: unknown): string {
  if (value === undefined) return "not set";
  if (value === Infinity) return '"never"';
  return JSON.stringify(discreet(key, asWritten(key, value)), discreet);
}

/** Keys whose numbers are milliseconds. */
const DURATION =
  /^(keepalive|initdead|timeout|interval|delay|reminder)$|time$|(Timeout|Interval|Window|Settle|Delay|After)$|^freezeLimit$/;

/** A value in the words of the file, without what was made of it. */
function asWritten(key: string, value: unknown): unknown {
  if (typeof value === "number" && DURATION.test(key)) return formatDuration(value);
  if (typeof value === "number" && key === "size") return formatSize(value);
  if (key === "export") return writtenExport(value as ExportConfig);
  if (key === "endpoint") return (value as { url: string }).url;
  if (key === "links") return (value as NodeConfig["links"]).map(({ address }) => address);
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

function writtenExport({ address, access, tcp, connections }: ExportConfig): unknown {
  const more = {
    ...(tcp?.tls && { tls: tcp.tls }),
    ...(tcp !== undefined && tcp.allow.length > 0 && { allow: tcp.allow.map(formatNetwork) }),
    ...(connections !== undefined && { connections }),
    ...(access && { ...access, mode: access.mode.toString(8).padStart(4, "0") }),
  };
  return Object.keys(more).length === 0 ? address : { address, ...more };
}

/** Command lines of which only the program is told, and values that only their names are told of. */
const COMMAND_LINES = ["command", "start", "stop", "status", "health"];
const SECRETS = ["environment", "parameters", "commands"];

/** What a text may say of a value: it goes to logs, to the other nodes, and to whoever looks at `status`. */
function discreet(key: string, value: unknown): unknown {
  // Those of a mount may hold a password.
  if (key === "options") return "…";
  if (/^(url|endpoint|proxy)$/.test(key) && typeof value === "string") return discreetUrl(value);
  if (Array.isArray(value) && value.length > 1) {
    if (COMMAND_LINES.includes(key)) return [value[0], "…"];
    if (key === "args") return ["…"];
  }
  if (!SECRETS.includes(key) || typeof value !== "object" || value === null) return value;
  return Object.fromEntries(Object.keys(value).map((name) => [name, "…"]));
}

/** The key as it stands in the file. */
function snake(key: string): string {
  return key.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}

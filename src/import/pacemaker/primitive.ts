/** Translates one Pacemaker primitive or bundle into a resource. */

import { tomlString } from "../../base/quote.ts";
import { addScript } from "../heartbeat/haresources.ts";
import type { Draft, GroupDraft } from "../result/draft.ts";
import {
  addAddress,
  addMount,
  addVolumes,
  announceCount,
  checkStorageAgent,
  interfaceOf,
  isMountable,
  isUsualBroadcast,
  noteNetworkMount,
  type Target,
  withNewDevices,
} from "../result/services.ts";
import { type Settings, tomlTable } from "../result/toml.ts";
import { IN_FILE, secretFile } from "./secrets.ts";
import { isSecretName } from "../tree/account.ts";
import { takeInteger } from "../tree/values.ts";
import { addVirtualDomain } from "./virtual_domain.ts";
import { type Pairs, takeAttribute } from "./cib.ts";
import { type Timing, timingOf } from "./operations.ts";
import { dismissOperation, operationsOf, type Primitive } from "./resources.ts";
import { healthOfAgent } from "../result/health.ts";
import { readProgram } from "../result/programs.ts";
import { addRoute } from "../result/routes.ts";
import { addSourceRoutes } from "../result/source_address.ts";
import { addCloudAgent, routingOf } from "./cloud_addresses.ts";

/** Each function returns false if the resource needs its resource agent. */
const BUILT_IN = new Map([["Filesystem", addFilesystem], ["Route", addRouteAgent], [
  "IPsrcaddr",
  addSourceAgent,
]]);

/** The monitor actions of these resource agents always need an answer from the service. */
const ASKING_AGENTS = /^(apache|tomcat|slapd|named|pgsql|redis)$/;

const OCF_AGENTS = "/usr/lib/ocf/resource.d";
const PACEMAKER_TOOLS = /\b(crm_(attribute|master|mon|node|resource)|attrd_updater|cibadmin)\b/;

/** Whether the primitive is imported as a volume. */
export function isVolume({ agent: { type } }: Primitive): boolean {
  return type === "drbd" || type === "drbddisk";
}

/** Adds the resource to the group. Returns whether it gets a health check that it did not have. */
export function addPrimitive(
  primitive: Primitive,
  group: GroupDraft,
  defaults: Pairs,
  draft: Draft,
  sameGroup: readonly Primitive[],
): boolean {
  const { element: source, agent: { kind, type }, parameters, sources } = primitive;
  if (isVolume(primitive)) {
    for (const op of sources.flatMap(operationsOf)) {
      dismissOperation(op, "the agent starts and monitors volumes without a resource agent");
    }
    const name = parameters.get("drbd_resource") ?? parameters.get("1");
    addVolumes({ draft, group, source }, name?.takeValue() ?? "all");
    return false;
  }
  const timing = timingOf(primitive, defaults);
  const settings = [...routingOf(primitive, sameGroup, draft), ...timing.settings];
  const target = { draft, group, source, settings };
  if (addCloudAgent(target, primitive, sameGroup)) return false;
  const count = group.resources.length;
  if (kind !== "heartbeat" && kind !== "ocf") checkStorageAgent(target, type);
  if (kind === "ocf") addOcfAgent(target, primitive, timing, sameGroup);
  else if (kind === "bundle") addContainer(target);
  else if (kind === "heartbeat") {
    const args = [...parameters].filter(([name]) => /^\d+$/.test(name))
      .sort(([a], [b]) => Number(a) - Number(b)).map(([, pair]) => pair.takeValue());
    addScript(target, type, args);
  } else if (kind === "lsb") {
    addService(target, "lsb", "script", type.startsWith("/") ? type : `/etc/init.d/${type}`);
  } else if (kind === "systemd" || kind === "service") addService(target, "systemd", "unit", type);
  else source.lose(`resources of class ${kind} are not supported, so it is missing from its group`);
  return !timing.isMonitored && group.resources.length > count;
}

/**
 * Adds a resource of class `ocf`. Returns its name if it keeps its resource agent. `timing` applies
 * in that case, and the settings of the target apply to a built-in kind.
 */
export function addOcfAgent(
  target: Target,
  primitive: Primitive,
  timing: Partial<Timing>,
  sameGroup: readonly Primitive[] = [],
): string | undefined {
  const { agent: { provider, type }, parameters } = primitive;
  checkStorageAgent(target, type);
  const isStandard = provider === "heartbeat";
  if (isStandard && /^(IPaddr2?|IPv6addr)$/.test(type)) addVirtualIp(target, parameters);
  else if (provider === "pacemaker" && type !== "Dummy") {
    target.source.lose(`${type} works only with Pacemaker, so it is missing from its group`);
  } else if (!isStandard || !addBuiltIn(target, primitive)) {
    return addAgent(target, primitive, timing, sameGroup);
  }
  return undefined;
}

function addBuiltIn(target: Target, primitive: Primitive): boolean {
  const { agent: { type }, parameters } = primitive;
  if (type === "VirtualDomain") return addVirtualDomain(target, primitive);
  return BUILT_IN.get(type)?.(target, parameters) ?? false;
}

function addVirtualIp(target: Target, parameters: Pairs): void {
  const take = (...names: string[]) =>
    names.map((name) => parameters.get(name)).find((pair) => pair?.value)?.takeValue();
  const [ip = "", own] = (take("ip", "ipv6addr") ?? "").split("/");
  const prefix = own ?? take("cidr_netmask", "netmask") ?? "";
  const [nic, broadcast] = [parameters.get("nic"), parameters.get("broadcast")];
  if (broadcast && isUsualBroadcast(broadcast.value, ip, prefix)) broadcast.take(1);
  const place = { label: take("iflabel"), ...nic?.takeValue() && interfaceOf(nic.value) };
  const settings = [...announceCount(parameters.get("arp_count")), ...target.settings ?? []];
  const [refresh, spacing] = [parameters.get("arp_count_refresh"), parameters.get("arp_interval")];
  if (spacing?.value === "200") spacing.take(1);
  // IPaddr2 repeats the announcement in each health check.
  const interval = settings.find(([key]) => key === "monitor_interval")?.[1];
  if (refresh && interval && takeInteger(refresh) > 0) {
    settings.push(["announce_interval", interval]);
    if (refresh.value !== "1") refresh.differs("one announcement is sent in each interval");
  }
  addAddress({ ...target, settings }, { ip, prefix, ...place });
}

function addRouteAgent(target: Target, parameters: Pairs): boolean {
  const take = (name: string) => parameters.get(name)?.takeValue();
  const [destination, family] = [take("destination"), take("family")];
  return addRoute(target, {
    destination: destination === "default" && family === "ip6" ? "::/0" : destination,
    gateway: take("gateway"),
    interface: take("device"),
    source: take("source"),
    metric: take("metric"),
    table: take("table"),
  });
}

function addSourceAgent(target: Target, parameters: Pairs): boolean {
  for (const name of ["metric", "proto", "pref"]) {
    parameters.get(name)?.dismiss("it describes the node's own route, which is no longer replaced");
  }
  const names = ["ipaddress", "cidr_netmask", "destination", "table"];
  addSourceRoutes(
    target,
    Object.fromEntries(names.map((name) => [name, parameters.get(name)?.takeValue()])),
  );
  return true;
}

function addFilesystem(target: Target, parameters: Pairs): boolean {
  const [device = "", path = "", type, options] = ["device", "directory", "fstype", "options"]
    .map((name) => parameters.get(name)?.takeValue());
  const mount = { device, path, type, options };
  if (!isMountable(mount)) {
    noteNetworkMount(target, mount);
    return false;
  }
  const check = parameters.get("run_fsck");
  const fsck = new Map([["auto", "auto"], ["force", "always"], ["no", "never"]]).get(check?.value!);
  if (fsck !== undefined) check!.take(1);
  const own: Settings = fsck === undefined || fsck === "auto" ? [] : [["fsck", tomlString(fsck)]];
  addMount({ ...target, settings: [...own, ...target.settings ?? []] }, mount);
  return true;
}

function addAgent(
  { draft, group }: Target,
  primitive: Primitive,
  { level, settings = [] }: Partial<Timing>,
  sameGroup: readonly Primitive[],
): string {
  const { id, agent: { provider, type }, parameters } = primitive;
  // "bascule check" knows which of the standard resource agents need Pacemaker.
  if (provider !== "heartbeat") reviewAgent(`${OCF_AGENTS}/${provider}/${type}`, draft);
  const instance = draft.freeName("resource", id);
  const files = [...parameters].filter(([, pair]) => pair.takeValue() === IN_FILE)
    .map(([name, pair]) => [name, tomlString(secretFile(id, name, pair))] as const);
  const written = [...parameters].filter(([, { value }]) => value !== IN_FILE).map(
    ([name, pair]) => {
      if (/^\*{6}$/.test(pair.value)) {
        pair.requires("the output hides this password, so enter it in the result");
      }
      if (isSecretName(name) && pair.value !== "") draft.hasPassword = true;
      return [name, tomlString(withNewDevices(draft, pair.value))] as const;
    },
  );
  const virtual = sameGroup.filter(({ agent }) => /^(IPaddr2?|IPv6addr)$/.test(agent.type))
    .flatMap((each) => ["ip", "ipv6addr"].flatMap((key) => each.parameters.get(key)?.value ?? []));
  const health = provider !== "heartbeat"
    ? []
    : healthOfAgent(type, (name) => parameters.get(name)?.value, virtual);
  group.resources.push({
    ...health.length === 0 && !ASKING_AGENTS.test(type) && { service: type },
    toml: tomlTable([
      ["kind", tomlString("ocf")],
      ["agent", tomlString(`${provider}:${type}`)],
      ["name", tomlString(instance)],
      ...written.length === 0 ? [] : [["parameters", tomlTable(written)] as const],
      ...files.length === 0 ? [] : [["parameter_files", tomlTable(files)] as const],
      ...level && takeInteger(level) > 0 ? [["check_level", level.value] as const] : [],
      ...health,
      ...settings,
    ]),
  });
  return instance;
}

function reviewAgent(path: string, { surroundings, notes }: Draft): void {
  const { lines, unread } = readProgram(path, surroundings);
  const use = lines.find(({ code }) => PACEMAKER_TOOLS.test(code));
  const advice = "A resource agent that needs crm_attribute or Pacemaker's other commands fails " +
    "without Pacemaker";
  if (unread.length > 0) {
    notes.failover.add(`check ${path}, which the import could not read. ${advice}`);
  } else if (use?.where !== undefined) {
    notes.failover.add(`${use.where} runs a command of Pacemaker. ${advice}`);
  }
}

/** A bundle with one replica and no resource inside is a container. */
function addContainer({ group, source, settings = [] }: Target): void {
  const [engine] = source.all("podman", "docker");
  const replicas = engine?.attribute("replicas");
  if (!engine || source.all("primitive").length > 0 || replicas && takeInteger(replicas) > 1) {
    return source.lose(
      "a bundle with several replicas or with a resource inside is not supported; create one " +
        'container on each node and add it to a group as "container:NAME"',
    );
  }
  const image = takeAttribute(engine, "image") ?? "IMAGE";
  engine.take(1).requires(
    `bascule does not create containers; run "${engine.name} create --name ${source.value} ` +
      `${image}" on each node, with the options of the bundle`,
  );
  for (const part of source.all("network", "storage")) {
    part.lose("specify the network, ports and storage when you create the container");
  }
  const own: Settings = [["name", tomlString(source.value)], ["engine", tomlString(engine.name)]];
  group.resources.push({
    toml: tomlTable([["kind", tomlString("container")], ...own, ...settings]),
  });
}

function addService({ group, settings = [] }: Target, kind: string, key: string, name: string) {
  const short = name.replace("/etc/init.d/", "");
  group.resources.push({
    service: name,
    toml: settings.length === 0 && !short.includes("/")
      ? tomlString(`${kind}:${short}`)
      : tomlTable([["kind", tomlString(kind)], [key, tomlString(name)], ...settings]),
  });
}

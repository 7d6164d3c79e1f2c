/** Reads Pacemaker's resources of class `stonith`, its fencing properties and its fencing topology. */

import { enter, type Pairs, patternOf, takeAttribute } from "./cib.ts";
import { dismissOperation, operationsOf, type Primitive } from "./resources.ts";
import { IN_FILE, secretFile } from "./secrets.ts";
import type { Draft } from "../result/draft.ts";
import type { Item } from "../tree/item.ts";
import { takeDuration, takeInteger, truthOf } from "../tree/values.ts";
import {
  cutsPower,
  type Device,
  ipmiPlugin,
  isController,
  NO_EQUIVALENT,
  NOT_POWER,
} from "../result/fence_devices.ts";

type Translation = string | Omit<Device, "id" | "source">;

const RACE = "bascule decides a fence race itself, in favour of the active node; see fence_delay";
/** The parameters that Pacemaker interprets itself, and those that bascule must not pass on. */
const NOT_FOR_AGENT =
  /^(pcmk_.*|action|option|help|version|delay|priority|provides|stonith-timeout)$/;

/** Adds the devices and the levels to the draft. */
export function readFencing(
  primitives: readonly Primitive[],
  topologies: readonly Item[],
  properties: Pairs,
  draft: Draft,
): void {
  const property = (name: string) =>
    properties.get(`fencing-${name}`) ?? properties.get(`stonith-${name}`);
  const isDisabled = truthOf(property("enabled")?.value) === false;
  for (const primitive of primitives) {
    const { id, element: source, parameters } = primitive;
    const device = isDisabled
      ? "fencing was disabled, so the device was not in use"
      : translate(primitive);
    if (typeof device === "string") {
      source.lose(device, isDisabled ? "difference" : "failover");
      continue;
    }
    property("enabled")?.take(1);
    const wanted = /off$/.test(property("action")?.takeValue() ?? "") ? "off" : "reboot";
    const replacement = parameters.get(`pcmk_${wanted}_action`) ?? parameters.get("action");
    const action = replacement?.takeValue().toLowerCase() ?? wanted;
    if (action !== "off" && action !== "reboot") {
      source.lose("its action is neither off nor reboot, so it does not fence a node");
      continue;
    }
    const limit = parameters.get(`pcmk_${wanted}_timeout`) ?? property("timeout");
    const timeout = limit && takeDuration(limit);
    const monitorInterval = intervalOf(primitive);
    draft.fenceDevices.push({ ...device, id, source, action, timeout, monitorInterval });
    explainParameters(parameters);
  }
  for (const level of topologies.flatMap((each) => enter(each, "fencing-level"))) {
    readLevel(level, draft);
  }
}

function translate(primitive: Primitive): Translation {
  const { agent: { type }, parameters, meta } = primitive;
  if (/^stopped$/i.test(meta.get("target-role")?.takeValue() ?? "")) {
    return "the device was stopped, so it was not in use";
  }
  const agent = /^fence_([\w-]+)$/.exec(type)?.[1];
  const provides = meta.get("provides") ?? parameters.get("provides");
  if (provides?.value === "unfencing" || !cutsPower(agent ?? type.replace("external/", ""))) {
    return NOT_POWER;
  }
  const hosts = hostsOf(parameters);
  if (hosts === undefined) return "pcmk_host_map is not a list of NODE:PLUG entries";
  if (agent !== undefined) return standardAgent(agent, primitive, hosts);
  if (type !== "external/ipmi") return NO_EQUIVALENT;
  const device = ipmiPlugin((name) => parameters.get(name)?.takeValue());
  if (typeof device === "string") return device;
  return withSecrets({ ...device, ...hosts.size > 0 && { hosts } }, primitive, "passwd");
}

function standardAgent(agent: string, primitive: Primitive, hosts: Device["hosts"]): Translation {
  const own = [...primitive.parameters].filter(([name]) => !NOT_FOR_AGENT.test(name));
  const parameters = new Map(own.map(([name, pair]) => [name, pair.takeValue()]));
  const argument = primitive.parameters.get("pcmk_host_argument")?.takeValue() ?? "port";
  const isPlug = argument === "port" || argument === "plug";
  // Pacemaker does not overwrite a parameter that has a value, unless that is "dynamic".
  const isSet = (isPlug ? ["port", "plug"] : [argument])
    .some((name) => (parameters.get(name) ?? "dynamic") !== "dynamic");
  const ignoresName = isController(agent) && (isPlug || argument === "none") &&
    !truthOf(parameters.get("port_as_ip"));
  const isFixed = isSet || ignoresName;
  const hostParameter = isFixed || argument === "none" ? undefined : argument;
  const device = { agent, parameters, files: new Map(), hosts, hostParameter, isFixed };
  return withSecrets(device, primitive);
}

/** `cibsecret` keeps a value in a file, and the crm shell prints asterisks in place of a password. */
function withSecrets<T extends Exclude<Translation, string>>(
  device: T,
  { id, parameters: pairs }: Primitive,
  password?: string,
): T {
  const [parameters, files] = [new Map(device.parameters), new Map(device.files)];
  for (const [name, value] of device.parameters) {
    const old = name === "password" ? password ?? name : name;
    if (/^\*{3,}$/.test(value)) pairs.get(old)?.requires("the value is masked; enter the real one");
    if (value !== IN_FILE) continue;
    parameters.delete(name);
    files.set(name, secretFile(id, old, pairs.get(old)));
  }
  return { ...device, parameters, files };
}

/**
 * Maps the nodes in `pcmk_host_list` and `pcmk_host_map` to their names on the device. Returns
 * undefined if the map is malformed.
 */
function hostsOf(parameters: Pairs): Device["hosts"] | undefined {
  const words = (name: string, word: RegExp) => parameters.get(name)?.takeValue().match(word) ?? [];
  const hosts = new Map(words("pcmk_host_list", /[^\s,;]+/g).map((name) => [name, name]));
  for (const entry of words("pcmk_host_map", /[^\s;]+/g)) {
    const [, name, plug] = /^([^:=\\]+)[:=]([^:=\\]+)$/.exec(entry) ?? [];
    if (name === undefined) return undefined;
    hosts.set(name, plug!);
  }
  return hosts;
}

function intervalOf({ sources }: Primitive): number | undefined {
  const intervals = sources.flatMap(operationsOf).flatMap((op) => {
    const interval = op.attribute("name")?.value === "monitor" && op.attribute("interval");
    const value = interval ? takeDuration(interval) : 0;
    dismissOperation(op, "a fence device is not started, and one timeout applies to its agent");
    if (value === 0) return [];
    op.take(1);
    return [Math.max(1000, value)];
  });
  return intervals.length === 0 ? undefined : Math.min(...intervals);
}

function explainParameters(parameters: Pairs): void {
  for (const [name, pair] of parameters) {
    if (pair.isClaimed) continue;
    if (/^(pcmk_delay_(base|max)|delay)$/.test(name)) pair.lose(RACE, "difference");
    else if (name === "pcmk_host_check") pair.dismiss("each node has its own fence");
    else if (/^pcmk_\w+_timeout$/.test(name)) {
      pair.lose("one timeout applies to all actions", "difference");
    } else if (/^pcmk_\w+_retries$/.test(name)) pair.dismiss("a failed fence is always retried");
  }
}

function readLevel(source: Item, draft: Draft): void {
  const ids = takeAttribute(source, "devices")?.match(/[^\s,]+/g) ?? [];
  const index = source.attribute("index");
  const pattern = takeAttribute(source, "target-pattern");
  const target = pattern === undefined ? takeAttribute(source, "target") : patternOf(pattern);
  draft.fenceLevels.push({ source, target, index: index ? takeInteger(index) : 1, ids });
  if (target !== undefined) return;
  source.lose("only a level for the name of a node, or for a simple pattern, can be translated");
}

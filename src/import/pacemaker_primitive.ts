/**
 * Imports one Pacemaker primitive, including the timeouts and intervals of its operations.
 *
 * @module
 */

import { formatDuration } from "../config/syntax/units.ts";
import {
  type Draft,
  type ResourceDraft,
  tomlArray,
  tomlKey,
  tomlTable,
  tomlText,
} from "./draft.ts";
import { milliseconds } from "./duration.ts";
import {
  addressResource,
  isDevice,
  mountResource,
  type Settings,
  volumeResources,
  withNewDevices,
} from "./services.ts";
import { descendants, type Element } from "./xml.ts";

/** The resources that it becomes: none for a volume that is unknown, several for one of DRBD's. */
export function readPrimitive(
  primitive: Element,
  before: readonly ResourceDraft[],
  draft: Draft,
): readonly ResourceDraft[] {
  const { id = "", class: kind = "", provider = "", type = "" } = primitive.attributes;
  const parameters = parametersOf(primitive);
  const times = timesOf(primitive);
  if (kind === "ocf") {
    const replaced = withoutAgent(primitive, before, draft);
    if (replaced !== undefined) return replaced;
    const written = Object.entries(parameters).map(([key, value]) =>
      [key, tomlText(withNewDevices(draft, value))] as const
    );
    return [{
      toml: tomlTable([
        ["kind", tomlText("ocf")],
        ["agent", tomlText(`${provider}:${type}`)],
        ["name", tomlText(id)],
        ...(written.length === 0 ? [] : [["parameters", tomlTable(written)] as const]),
        ...times,
      ]),
      notes: [],
    }];
  }
  if (kind === "heartbeat") {
    const args = Object.entries(parameters).sort(([a], [b]) => Number(a) - Number(b)).map((
      [, value],
    ) => withNewDevices(draft, value));
    return [service("heartbeat", "script", type, times, [["args", tomlArray(args)]])];
  }
  if (kind === "lsb") return [service("lsb", "script", `/etc/init.d/${type}`, times)];
  return [service("systemd", "unit", type, times)];
}

function parametersOf(primitive: Element): Readonly<Record<string, string>> {
  const own = primitive.children.filter(({ name }) => name === "instance_attributes");
  return Object.fromEntries(
    own.flatMap((each) => descendants(each, "nvpair")).map((
      { attributes: { name = "", value = "" } },
    ) => [name, value]),
  );
}

/** Addresses, mounts and volumes need no resource agent here; undefined: this one goes on with its own. */
function withoutAgent(
  primitive: Element,
  before: readonly ResourceDraft[],
  draft: Draft,
): readonly ResourceDraft[] | undefined {
  const { id = "", type } = primitive.attributes;
  const parameters = parametersOf(primitive);
  /** With a note of the parameters that are not among these. */
  const noting = (resource: ResourceDraft, ...taken: string[]): ResourceDraft => {
    const rest = Object.entries(parameters).filter(([key]) => !taken.includes(key));
    const more = rest.map(([key, value]) => `${id}, ${key}=${value}: has no equivalent in bascule`);
    return { ...resource, notes: [...resource.notes, ...more] };
  };
  switch (type) {
    case "IPaddr":
    case "IPaddr2":
    case "IPv6addr": {
      const { ip, ipv6addr = "", cidr_netmask: prefix = "", nic: device } = parameters;
      const [address = "", own] = (ip ?? ipv6addr).split("/");
      const found = addressResource(
        draft,
        address,
        { prefix: own ?? prefix, ...(device && { device }) },
      );
      return [noting(found, "ip", "ipv6addr", "cidr_netmask", "nic")];
    }
    case "Filesystem": {
      const { device = "", directory: path = "", fstype: type, options } = parameters;
      if (!isDevice(device)) return undefined;
      const mount = { device, path, type, options };
      const found = mountResource(draft, before, mount, timesOf(primitive));
      return [noting(found, "device", "directory", "fstype", "options")];
    }
    case "drbd": {
      const resource = parameters.drbd_resource ?? "";
      const volumes = draft.volumesOf(resource);
      if (volumes.length > 0) return volumeResources(volumes, before);
      draft.open.push(
        `DRBD resource ${resource} is not defined: import the DRBD configuration as well`,
      );
      return [];
    }
    default:
      return undefined;
  }
}

/** In one line where nothing else is said. */
function service(
  kind: string,
  key: string,
  name: string,
  times: Settings,
  more: Settings = [],
): ResourceDraft {
  if (times.length + more.length === 0) {
    return { toml: tomlText(`${kind}:${name.replace("/etc/init.d/", "")}`), notes: [] };
  }
  const entries: Settings = [
    ["kind", tomlText(kind)],
    [tomlKey(key), tomlText(name)],
    ...more,
    ...times,
  ];
  return { toml: tomlTable(entries), notes: [] };
}

/** Timeouts and the interval of the monitor. */
function timesOf(primitive: Element): Settings {
  const operation = (name: string) =>
    descendants(primitive, "op").findLast(({ attributes }) => attributes.name === name)
      ?.attributes ?? {};
  const found: [string, string | undefined][] = [
    ["start_timeout", operation("start").timeout],
    ["stop_timeout", operation("stop").timeout],
    ["monitor_interval", operation("monitor").interval],
    ["monitor_timeout", operation("monitor").timeout],
  ];
  return found.flatMap(([key, written]) => {
    const duration = milliseconds(written ?? "");
    return duration ? [[key, tomlText(formatDuration(duration))] as const] : [];
  });
}

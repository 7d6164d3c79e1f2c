/** Translates the addresses of a VRRP instance, with their announcements, MAC address and routes. */

import { listed } from "../../base/format.ts";
import { parseIp } from "../../config/values/address.ts";
import type { Draft, GroupDraft } from "../result/draft.ts";
import { addRoute, type RouteWords } from "../result/routes.ts";
import {
  addAddress,
  type Address,
  announceCount,
  interfaceOf,
  isUsualBroadcast,
} from "../result/services.ts";
import { optionalText, type Settings, tomlDuration, tomlTable } from "../result/toml.ts";
import { contentsOf, effective, type Item, OVERRIDDEN } from "../tree/item.ts";
import { takeDuration, takeInteger } from "../tree/values.ts";
import { commonEntries, type Version } from "./sides.ts";

const ROUTE_KEYS = new Map<string, keyof RouteWords>([
  ["to", "destination"],
  ["via", "gateway"],
  ["gw", "gateway"],
  ["dev", "interface"],
  ["oif", "interface"],
  ["src", "source"],
  ["metric", "metric"],
  ["table", "table"],
]);

/** An address as one node's file specifies it. */
interface Listed extends Address {
  readonly source: Item;
  readonly node: string;
  readonly settings: Settings;
}

/**
 * Adds the virtual addresses, each on the interface that each node specifies.
 *
 * @param versions has an entry for each node of the group, which is undefined if it lacks the instance
 */
export function addAddresses(
  versions: readonly (Version | undefined)[],
  group: GroupDraft,
  draft: Draft,
): void {
  const lists = versions.map((version) => version ? addressesOf(version) : []);
  for (const row of commonEntries(lists, ({ ip }) => parseIp(ip)?.text ?? ip)) {
    const { source, ip, prefix, label, settings: own } = row[0]!;
    const settings = own.filter(([key, value]) =>
      row.every((other) => new Map(other.settings).get(key) === value)
    );
    const hasOneLabel = row.every((other) => other.label === label);
    const address = { ip, prefix, device: deviceOf(row), label: hasOneLabel ? label : undefined };
    addAddress({ draft, group, source, settings }, address);
    const differing = new Set([
      ...hasOneLabel ? [] : ["label"],
      ...row.flatMap((other) => other.settings.map(([key]) => key)),
    ]).difference(new Set(settings.map(([key]) => key)));
    for (const other of row) {
      for (const [why, severity] of source.losses) other.source.lose(why, severity);
      if (other.prefix !== prefix) {
        other.source.requires(
          `the nodes disagree about the prefix length; check that /${prefix} is right`,
        );
      }
      if (differing.size === 0) continue;
      other.source.requires(
        `the nodes disagree about ${listed([...differing])} of this address, so the default ` +
          "applies; set one value for all nodes if you need it",
      );
    }
  }
}

/** One interface in TOML, or a table if the nodes have different ones. */
function deviceOf(row: readonly Listed[]): string | undefined {
  const devices = new Set(row.map(({ device }) => device));
  if (devices.size === 1) return row[0]!.device;
  // The table lacks a node whose file names no interface, which "bascule check" reports.
  return tomlTable(row.flatMap(({ node, device }) => device ? [[node, device] as const] : []));
}

function addressesOf({ side, section }: Version): Listed[] {
  const card = effective(section.children, "interface")?.takeValue();
  const primary = card === undefined ? undefined : interfaceOf(card).device;
  const sources = contentsOf(section, "virtual_ipaddress", "virtual_ipaddress_excluded");
  if (sources.length === 0) return [];
  const announcements = announcementsOf({ side, section });
  const vmac = virtualMacOf(section);
  return sources.map((source) => {
    const [ip = "", ...rest] = source.take().name.split("/");
    // keepalived adds an address without a prefix length as a single host.
    const prefix = rest.length > 0 ? rest.join("/") : ip.includes(":") ? "128" : "32";
    const dev = option(source, "dev");
    const label = option(source, "label", (value) => value.includes(":"));
    option(source, "brd", (value) => isUsualBroadcast(value, ip, prefix));
    option(source, "scope", (value) => value === "global");
    const device = dev === undefined || dev === vmac?.name ? primary : interfaceOf(dev).device;
    const hasMac = device === primary && ip.includes(":") === vmac?.isIpv6;
    const settings = [...optionalText("mac", hasMac ? vmac.mac : undefined), ...announcements];
    return { source, node: side.node.name, ip, prefix, device, label, settings };
  });
}

/** Translates a keyword and the value after it, if the value can be expressed. */
function option(item: Item, word: string, fits = (_value: string) => true): string | undefined {
  const at = item.args.indexOf(word);
  const value = at < 0 ? undefined : item.args[at + 1];
  if (value === undefined || !fits(value)) return undefined;
  item.takeAt(at, at + 1);
  return value;
}

/** A setting of the instance overrides the one in `global_defs`. */
function announcementsOf({ side, section }: Version): Settings {
  const setting = (name: string) => {
    const own = effective(section.children, name);
    const global = effective(contentsOf(side.root, "global_defs"), `vrrp_${name}`);
    if (own !== undefined) global?.dismiss(OVERRIDDEN);
    return own ?? global;
  };
  const refresh = setting("garp_master_refresh");
  const interval = refresh === undefined ? 0 : takeDuration(refresh);
  return [
    ...announceCount(setting("garp_master_repeat")),
    ...interval > 0 ? [["announce_interval", tomlDuration(interval)] as const] : [],
  ];
}

/** `use_vmac [NAME] [MAC]`. The default address is that of RFC 5798, section 7.3. */
export function virtualMacOf(
  section: Item,
): { name: string; mac: string; isIpv6: boolean } | undefined {
  const item = effective(section.children, "use_vmac");
  const routerId = item && effective(section.children, "virtual_router_id");
  if (item === undefined || routerId === undefined) return undefined;
  const id = takeInteger(routerId);
  const isIpv6 = section.all("virtual_ipaddress")[0]?.children[0]?.name.includes(":") ?? false;
  const given = item.args.find((word) => word.includes(":"));
  const name = option(item, "name") ??
    (/^(|group|netlink_notify_msg|.*:.*)$/.test(item.value) ? `vrrp.${id}` : item.takeValue());
  if (given !== undefined) item.takeAt(item.args.indexOf(given));
  item.requires(
    `the interface is named vmac… instead of ${name}; adapt any firewall rules and scripts`,
    "step",
  );
  // An address of five bytes is completed with the router ID.
  const bytes = (given ?? `00:00:5e:00:${isIpv6 ? 2 : 1}`).split(":").filter((byte) => byte !== "");
  const mac = [...bytes, id.toString(16)].slice(0, 6).map((byte) => byte.padStart(2, "0"));
  return { name, isIpv6, mac: mac.join(":") };
}

/** Adds the `virtual_routes`. A route with an unknown word is left out, because it may mean anything. */
export function addRoutes(
  versions: readonly (Version | undefined)[],
  group: GroupDraft,
  draft: Draft,
): void {
  const lists = versions.map((version) => version ? routesOf(version.section) : []);
  for (const row of commonEntries(lists, ({ source }) => source.text)) {
    const { source: first, route } = row[0]!;
    const isAdded = route !== undefined && addRoute({ draft, group, source: first }, route);
    for (const { source } of row) {
      if (isAdded) {
        source.take(Infinity).differs(
          "the group fails if the route cannot be added, whereas keepalived kept the addresses",
        );
      } else {
        source.lose(
          "the route is not added, because a route resource has only a destination, one gateway, an " +
            "interface, a source, a metric and a table number; write a resource of kind command",
        );
      }
    }
  }
}

function routesOf(section: Item): { source: Item; route: RouteWords | undefined }[] {
  return contentsOf(section, "virtual_routes").map((source) => {
    const route = routeOf([source.name, ...source.args]);
    // Omit the virtual MAC interface, whose name changes. The kernel finds it from the gateway.
    if (route && route.interface === virtualMacOf(section)?.name) route.interface = undefined;
    return { source, route };
  });
}

function routeOf(words: readonly string[]): RouteWords | undefined {
  const route: RouteWords = {};
  let scope: string | undefined;
  for (let at = 0; at < words.length; at++) {
    const named = ROUTE_KEYS.get(words[at]!);
    const key = named ?? "destination";
    if (words[at] === "scope") scope = words[++at];
    else if (key in route) return undefined;
    else route[key] = words[named ? ++at : at]?.replace(/^default6$/, "::/0");
  }
  const isUsual = scope === undefined || scope === (route.gateway ? "global" : "link");
  return isUsual && !Object.values(route).includes(undefined) ? route : undefined;
}

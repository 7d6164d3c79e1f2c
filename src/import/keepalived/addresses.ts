/** Translates the addresses of a VRRP instance, with their announcements, MAC address and routes. */

import type { Draft, GroupDraft } from "../result/draft.ts";
import { addRoute, type RouteWords } from "../result/routes.ts";
import { addAddress, announceCount, interfaceOf, isUsualBroadcast } from "../result/services.ts";
import { optionalText, type Settings, tomlDuration, tomlTable } from "../result/toml.ts";
import { contentsOf, effective, type Item, OVERRIDDEN } from "../tree/item.ts";
import { takeDuration, takeInteger } from "../tree/values.ts";
import type { Side } from "./sides.ts";

/** One node's version of an instance. */
interface Version {
  readonly side: Side;
  readonly section: Item;
}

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

/**
 * Adds the virtual addresses from the first node's file, on the interface that each node specifies.
 */
export function addAddresses(versions: readonly Version[], group: GroupDraft, draft: Draft): void {
  const cards = versions.flatMap(({ side, section }) => {
    const item = effective(section.children, "interface");
    return item ? [[side.node.name, interfaceOf(item.takeValue()).device] as const] : [];
  });
  const isSame = cards.every(([, card]) => card === cards[0]![1]);
  const common = isSame ? cards[0]?.[1] : tomlTable(cards);
  const { section } = versions[0]!;
  const sources = contentsOf(section, "virtual_ipaddress", "virtual_ipaddress_excluded");
  if (sources.length === 0) return;
  const announcements = announcementsOf(versions);
  const vmac = virtualMacOf(section);
  for (const source of sources) {
    const [ip = "", ...rest] = source.take().name.split("/");
    // keepalived adds an address without a prefix length as a single host.
    const prefix = rest.length > 0 ? rest.join("/") : ip.includes(":") ? "128" : "32";
    const dev = option(source, "dev");
    const label = option(source, "label", (value) => value.includes(":"));
    option(source, "brd", (value) => isUsualBroadcast(value, ip, prefix));
    option(source, "scope", (value) => value === "global");
    const isDefault = dev === undefined || dev === vmac?.name;
    const device = isDefault ? common : interfaceOf(dev).device;
    const hasMac = (isDefault || device === cards[0]?.[1]) && ip.includes(":") === vmac?.isIpv6;
    const settings = [...optionalText("mac", hasMac ? vmac.mac : undefined), ...announcements];
    addAddress({ draft, group, source, settings }, { ip, prefix, device, label });
  }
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
function announcementsOf(versions: readonly Version[]): Settings {
  const setting = (name: string) => {
    const own = effective(versions[0]!.section.children, name);
    const globals = versions.map(({ side }) =>
      effective(contentsOf(side.root, "global_defs"), `vrrp_${name}`)
    );
    for (const each of globals) {
      if (own !== undefined) each?.dismiss(OVERRIDDEN);
      else if (each?.text === globals[0]?.text) each?.take(1);
    }
    return own ?? globals[0];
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
export function addRoutes(section: Item, group: GroupDraft, draft: Draft): void {
  for (const source of contentsOf(section, "virtual_routes")) {
    const route = routeOf([source.name, ...source.args]);
    // Omit the virtual MAC interface, whose name changes. The kernel finds it from the gateway.
    if (route && route.interface === virtualMacOf(section)?.name) route.interface = undefined;
    if (route && addRoute({ draft, group, source }, route)) {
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

/** Adds a route, which several old formats describe in the terms of `ip route`. */

import { tomlString } from "../../base/quote.ts";
import { parseIp, parseNetwork } from "../../config/values/address.ts";
import type { Target } from "./services.ts";
import { optionalText, tomlTable } from "./toml.ts";

/** The parts of a route as the old file gives them. An empty part counts as missing. */
export type RouteWords = Partial<
  Record<
    "destination" | "gateway" | "interface" | "source" | "metric" | "table",
    string | undefined
  >
>;

/** Returns false, and adds nothing, if a `route` resource cannot express the route. */
export function addRoute({ group, settings = [] }: Target, route: RouteWords): boolean {
  const { destination = "", gateway, source, metric } = route;
  const numbers = Object.entries({ metric, table: route.table === "main" ? "" : route.table })
    .filter(([, value]) => value).map(([key, value]) => [key, value!] as const);
  const isValid = (destination === "default" || "value" in parseNetwork(destination)) &&
    [gateway, source].every((each) => !each || parseIp(each)) &&
    numbers.every(([, value]) => /^(0|[1-9]\d{0,9})$/.test(value));
  if (!isValid || !gateway && !route.interface) return false;
  const texts = (["destination", "gateway", "interface", "source"] as const)
    .flatMap((key) => optionalText(key, route[key]));
  group.resources.push({
    toml: tomlTable([["kind", tomlString("route")], ...texts, ...numbers, ...settings]),
  });
  return true;
}

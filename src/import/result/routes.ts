/** Adds a route, which several old formats describe in the terms of `ip route`. */

import { metricOf } from "../../base/ip.ts";
import { tomlString } from "../../base/quote.ts";
import { formatNetwork, parseIp, parseNetwork } from "../../config/values/address.ts";
import type { Target } from "./services.ts";
import { optionalText, tomlTable } from "./toml.ts";

/** The parts of a route as the old file gives them. An empty part counts as missing. */
export type RouteWords = Partial<
  Record<
    "destination" | "gateway" | "interface" | "source" | "metric" | "table",
    string | undefined
  >
>;

/** Whether a metric or a table is given as a number. */
export function isNumber(word: string): boolean {
  return /^(0|[1-9]\d{0,9})$/.test(word);
}

/** Returns false, and adds nothing, if a `route` resource cannot express the route. */
export function addRoute(target: Target, route: RouteWords): boolean {
  const { destination = "", gateway, source, metric } = route;
  const table = route.table === "main" ? undefined : route.table;
  const isValid = (destination === "default" || "value" in parseNetwork(destination)) &&
    [gateway, source].every((each) => !each || parseIp(each)) &&
    [metric, table].every((each) => !each || isNumber(each));
  if (!isValid || !gateway && !route.interface) return false;
  writeRoute(target, { ...route, table });
  return true;
}

/** Adds a route whose parts may be placeholders. */
export function writeRoute(target: Target, route: RouteWords): void {
  const { group, settings = [] } = target;
  const texts = (["destination", "gateway", "interface", "source"] as const)
    .flatMap((key) => optionalText(key, route[key]));
  const numbers = Object.entries({ metric: freeMetric(target, route), table: route.table })
    .flatMap(([key, value]) =>
      value && isNumber(value) ? [[key, value] as const] : optionalText(key, value)
    );
  group.resources.push({
    toml: tomlTable([["kind", tomlString("route")], ...texts, ...numbers, ...settings]),
  });
}

/**
 * The route's own metric, unless another group uses it for the same destination. A lower one is
 * preferred, because the route then keeps its precedence over the node's own routes.
 */
function freeMetric({ draft, group, source }: Target, route: RouteWords): string | undefined {
  const destination = networkOf(route);
  if (destination === undefined) return route.metric;
  const keyOf = (metric: number) => `${destination} ${route.table || ""} ${metric}`;
  const isTaken = (metric: number) => (draft.routes.get(keyOf(metric)) ?? group) !== group;
  const given = metricOf({ destination, metric: route.metric ? Number(route.metric) : undefined });
  let metric = given;
  while (isTaken(metric)) metric--;
  if (metric < metricFloor(destination)) { for (metric = given; isTaken(metric);) metric++; }
  draft.routes.set(keyOf(metric), group);
  if (metric === given) return route.metric;
  const change = `group ${draft.routes.get(keyOf(given))!.name} also has a route to ` +
    `${destination}, so that of group ${group.name} has the metric ${metric} instead of ${given}`;
  if (metric < given) source.note(change, "difference");
  else {
    source.note(
      `${change}. If "ip route" shows that a node has its own route to ${destination}, give ` +
        `that route a metric above ${metric}, or it takes precedence`,
    );
  }
  return String(metric);
}

/** The kernel replaces the metric 0 of an IPv6 route. */
function metricFloor(destination: string): number {
  return destination.includes(":") ? 1 : 0;
}

function networkOf({ destination = "", gateway, source }: RouteWords): string | undefined {
  const everything = [gateway, source].some((it) => it?.includes(":")) ? "::/0" : "0.0.0.0/0";
  const read = parseNetwork(destination === "default" ? everything : destination);
  return "value" in read ? formatNetwork(read.value) : undefined;
}

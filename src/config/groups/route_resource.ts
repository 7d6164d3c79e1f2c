/** Reads a route that exists only on the active node of its group. */
import { metricOf } from "../../base/ip.ts";
import type { RouteResource } from "../resource_types.ts";
import { lineReference, type Place } from "../syntax/problem.ts";
import type { GroupConfig, ResourceConfig } from "../types.ts";
import {
  fail,
  type Field,
  integer,
  type Reader,
  type TableReader,
  text,
} from "../syntax/schema.ts";
import { formatNetwork, isLinkLocal, parseIp, parseNetwork, whyNoHost } from "../values/address.ts";
import { interfaces } from "./interfaces.ts";
import type { ResourceContext, Times } from "./resource_context.ts";

const MAIN_TABLE = 254;
const MAX_UINT32 = 2 ** 32 - 1;

type Options = Pick<RouteResource, "gateway" | "interface" | "source" | "metric" | "table">;

/** Reads the short form, `NETWORK via GATEWAY`. */
export function routeOfLine(
  { value, at }: Field<string>,
  base: Times,
  context: ResourceContext,
): RouteResource | undefined {
  const [, destination = "", via = ""] = /^(\S+) via (\S+)$/.exec(value) ?? [];
  const gateway = parseIp(via)?.text;
  if (gateway !== undefined) {
    return routeResource({ value: destination, at }, { gateway }, base, context);
  }
  context.problems.error(at, 'this is not a route; write "route:203.0.113.0/24 via 192.0.2.254"');
  return undefined;
}

/** Reads the table form. */
export function readRoute(
  reader: TableReader,
  times: () => Times,
  context: ResourceContext,
): RouteResource | undefined {
  const destination = reader.required("destination", text, '"203.0.113.0/24"');
  const gateway = reader.optional("gateway", ipAddress);
  const device = reader.optional("interface", interfaces(context.nodes));
  const source = reader.optional("source", ipAddress);
  const metric = reader.optional("metric", integer(0, MAX_UINT32));
  const table = reader.optional("table", integer(1, MAX_UINT32));
  const base = times();
  if (!gateway && reader.has("gateway") || !device && reader.has("interface")) return undefined;
  const options = {
    ...(gateway && { gateway: gateway.value }),
    ...(device && { interface: device.value }),
    ...(source && { source: source.value }),
    ...(metric && { metric: metric.value }),
    ...(table && table.value !== MAIN_TABLE && { table: table.value }),
  };
  return destination && routeResource(destination, options, base, context);
}

function routeResource(
  { value, at }: Field<string>,
  options: Options,
  base: Times,
  context: ResourceContext,
): RouteResource | undefined {
  const { problems } = context;
  const everything = (options.gateway ?? options.source)?.includes(":") ? "::/0" : "0.0.0.0/0";
  const read = parseNetwork(value === "default" ? everything : value);
  if ("error" in read) return void problems.error(at, read.error);
  const destination = formatNetwork(read.value);
  const why = whyUnusable(destination, options);
  if (why !== undefined) return void problems.error(at, why);
  const name = options.table === undefined ? destination : `${destination}@${options.table}`;
  claimRoute(name, metricOf({ destination, ...options }), at, context);
  return { kind: "route", id: `route:${name}`, ...base, destination, ...options };
}

/** The kernel distinguishes the routes of two groups by their metrics, and a group by their IDs. */
function claimRoute(name: string, metric: number, at: Place, context: ResourceContext): void {
  const { claims, group, problems } = context;
  if (!claims.claim(`the route to ${name} in group ${group}`, at, problems)) return;
  const route = `the route to ${name} with metric ${metric}`;
  const other = claims.owner(route);
  if (other === undefined) return claims.note(route, at);
  problems.error(
    at,
    `${route} is already used by ${other.key} ${lineReference(other)}; give each group's route ` +
      'a different metric, as in { kind = "route", …, metric = 10 }',
  );
}

/** Marks the routes that the kernel would otherwise delete together with that of another group. */
export function withSharedRoutes(groups: readonly GroupConfig[]): GroupConfig[] {
  const isZero = (each: ResourceConfig) => each.kind === "route" && metricOf(each) === 0;
  const zero = new Set(
    groups.flatMap(({ resources }) => resources.filter(isZero).map(({ id }) => id)),
  );
  const marked = (each: ResourceConfig) =>
    zero.has(each.id) && !isZero(each) ? { ...each, isBehindZero: true as const } : each;
  return groups.map((group) => ({ ...group, resources: group.resources.map(marked) }));
}

function whyUnusable(destination: string, options: Options): string | undefined {
  const { gateway, source, interface: device } = options;
  if (gateway === undefined && device === undefined) {
    return "the route has no next hop; add gateway, interface or both";
  }
  for (const ip of [gateway, source].flatMap((each) => parseIp(each ?? "") ?? [])) {
    if ((ip.family === 6) !== destination.includes(":")) {
      return `${ip.text} and ${destination} have different IP versions; use the same version`;
    }
    if (isLinkLocal(ip) && device === undefined) return `${ip.text} is link-local; add interface`;
    const why = isLinkLocal(ip) ? undefined : whyNoHost(ip);
    if (why !== undefined) return `${ip.text} ${why}; choose a host address`;
  }
  return undefined;
}

const ipAddress: Reader<string> = (value, problems) => {
  const written = text(value, problems);
  if (written === undefined) return undefined;
  const fix = "write it without a prefix length, as in 192.0.2.254";
  return parseIp(written)?.text ??
    fail(value, `${JSON.stringify(written)} is not an IP address; ${fix}`, problems);
};

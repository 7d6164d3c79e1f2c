/**
 * Adds health checks. A wrong one restarts a working service, so a check is written only if the old
 * configuration specifies where the service answers. Otherwise a comment proposes one.
 */

import { schemesOfService } from "../../base/known_services.ts";
import { tomlString } from "../../base/quote.ts";
import { protocolOf } from "../../base/service_protocols.ts";
import { isLoopback, parseIp } from "../../config/values/address.ts";
import type { ResourceDraft } from "./draft.ts";
import type { Settings } from "./toml.ts";

type Parameter = (name: string) => string | undefined;

/** The URLs that the resource agents of the provider `heartbeat` request, or make the service offer. */
const URLS = new Map<string, (parameter: Parameter) => readonly (string | undefined)[]>([
  ["apache", (parameter) => [parameter("statusurl")]],
  ["tomcat", (parameter) => [parameter("statusurl")]],
  ["nginx", (parameter) => [parameter("status10url")]],
  [
    "slapd",
    (parameter) =>
      parameter("services")?.split(/\s+/).map((url) =>
        url.replace(/^(ldaps?:\/\/)(0\.0\.0\.0|\*)?(?=[:/]|$)/, "$1localhost").replace(/\/$/, "")
      ) ?? [],
  ],
  ["named", (parameter) => [urlAt("dns", parameter("monitor_ip"))]],
  ["pgsql", (parameter) => [urlAt("postgresql", parameter("pghost"), parameter("pgport"))]],
]);

function urlAt(scheme: string, host?: string, port?: string): string | undefined {
  return host && `${scheme}://${host.includes(":") ? `[${host}]` : host}${port ? `:${port}` : ""}`;
}

/** The setting `health` of a resource agent, or none. `virtual` are the addresses of its group. */
export function healthOfAgent(
  agent: string,
  parameter: Parameter,
  virtual: readonly string[],
): Settings {
  const url = URLS.get(agent)?.(parameter).find((each) => each && isUsable(each, virtual));
  return url === undefined ? [] : [["health", tomlString(url)]];
}

/** Any other host may be another machine, or an address that only one node has. */
function isUsable(text: string, virtual: readonly string[]): boolean {
  const url = URL.parse(text);
  if (!url || !protocolOf(text) || url.username + url.password !== "" || url.port === "0") {
    return false;
  }
  const ip = parseIp(url.hostname.replace(/^\[|\]$/g, ""));
  if (ip === undefined) return url.hostname === "localhost";
  return isLoopback(ip) || virtual.some((address) => parseIp(address)?.text === ip.text);
}

/** The comment for a resource whose name suggests a protocol, but not an address or a port. */
export function healthHint({ service = "", toml }: ResourceDraft): string | undefined {
  const [scheme] = schemesOfService(service);
  if (scheme === undefined) return undefined;
  const url = `${scheme}://localhost${scheme === "http" ? "/" : ""}`;
  const where = toml.startsWith("{") ? "" : " to the table form of the resource";
  return `To restart this service if it hangs, check that it answers at ${url}, and add ` +
    `health = "${url}"${where}.`;
}

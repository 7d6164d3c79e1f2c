/** Reads the `endpoint` and the `endpoint_interval` of a group. */
import { protocolOf, SERVICE_SCHEMES } from "../../base/service_protocols.ts";
import type { EndpointConfig, GroupEndpoint } from "../endpoint_types.ts";
import { array, duration, fail, type Reader, type TableReader, text } from "../syntax/schema.ts";
import type { GroupConfig, ResourceConfig } from "../types.ts";
import { type IpAddress, isLinkLocal, isLoopback, parseIp, whyNoHost } from "../values/address.ts";

const MAX_ENDPOINTS = 8;
/** The shortest interval, in milliseconds. */
const MIN_INTERVAL = 1000;
/** The path of a `dns:` URL: a domain name, or nothing. */
const DOMAIN_PATH = /^(\/(?=.{0,253}$)([\w-]{1,63}(\.|$))*)?$/;

/** Reads both keys for a group with these resources. */
export function readEndpoints(
  reader: TableReader,
  resources: readonly ResourceConfig[],
): Pick<GroupConfig, "endpoint" | "endpointInterval"> {
  const virtual = resources.flatMap((each) => each.kind === "ip" ? [each.address] : []);
  const endpoint = reader.optional("endpoint", endpoints(virtual))?.value;
  const interval = reader.optional("endpoint_interval", duration(MIN_INTERVAL))?.value;
  if (!reader.has("endpoint")) {
    reader.refused("endpoint_interval", "the group has no endpoint; add one, or remove this key");
  }
  return { ...(endpoint && { endpoint }), ...(interval && { endpointInterval: interval }) };
}

function endpoints(virtual: readonly string[]): Reader<GroupEndpoint> {
  const one: Reader<EndpointConfig> = (value, problems) => {
    const written = text(value, problems);
    if (written === undefined) return undefined;
    const read = parse(written, virtual);
    return typeof read === "string" ? fail(value, read, problems) : read;
  };
  return (value, problems) => {
    if (value.kind !== "array") return one(value, problems);
    const [first, ...more] = array(one, 1, "URLs")(value, problems) ?? [];
    if (more.length < MAX_ENDPOINTS) return first && { ...first, ...(more[0] && { more }) };
    return fail(value, `a group can have at most ${MAX_ENDPOINTS} endpoints`, problems);
  };
}

/** Returns the URL of a service with its port, or an error message. */
export function parseServiceUrl(written: string): { url: URL; port: number } | string {
  const url = URL.parse(written.includes("://") ? written : `tcp://${written}`);
  const protocol = protocolOf(url?.href ?? "");
  const port = Number(url?.port || protocol?.port);
  if (url && url.hostname !== "" && protocol && port > 0) {
    const { takes } = protocol;
    const isPlain = url.pathname.length <= 1;
    const fits = takes === "name"
      ? DOMAIN_PATH.test(url.pathname)
      : isPlain || takes === "account" && url.username !== "";
    if (takes === "path" || fits && url.search === "") return { url, port };
    if (takes === "name") return 'expected "dns://ADDRESS" or "dns://ADDRESS/DOMAIN"';
    if (takes === "account") return `expected "${url.protocol}//[USER@]ADDRESS[/DATABASE]"`;
  }
  return 'expected a TCP address such as "tcp://192.0.2.3:2049", or a URL such as ' +
    `"http://192.0.2.3/health" or "smtp://192.0.2.3"; the schemes are ${
      SERVICE_SCHEMES.join(", ")
    }`;
}

/** The IP address in a URL that a node requests for itself, or undefined for a name other than localhost. */
export function localAddressOf({ hostname }: URL): IpAddress | undefined {
  return parseIp(hostname === "localhost" ? "127.0.0.1" : hostname.replace(/^\[|\]$/g, ""));
}

/** Whether a URL has a password, or a user that its protocol does not send. */
export function hasCredentials({ href, username, password }: URL): boolean {
  return password !== "" || username !== "" && protocolOf(href)?.takes !== "account";
}

/** Returns the endpoint or an error message. */
function parse(written: string, virtual: readonly string[]): EndpointConfig | string {
  const read = parseServiceUrl(written);
  if (typeof read === "string") return read;
  const { url, port } = read;
  if (hasCredentials(url)) {
    return "the dashboard shows this URL, so it must not contain a user or a password; remove " +
      "them, because a request for credentials also counts as served";
  }
  const ip = parseIp(url.hostname.replace(/^\[|\]$/g, "")) ?? parseIp(virtual[0] ?? "");
  if (ip === undefined) {
    return "host names are not resolved, and the group has no ip resource; write the IP address " +
      "that clients use";
  }
  const isVirtual = virtual.includes(ip.text);
  if (!isVirtual && virtual.length > 0) {
    return `${ip.text} is not a virtual IP address of the group; use ${virtual.join(" or ")}`;
  }
  if (isLinkLocal(ip) || !isVirtual && (isLoopback(ip) || whyNoHost(ip) !== undefined)) {
    return `the other nodes cannot request ${ip.text}; write the IP address that clients use`;
  }
  return { url: url.href, address: ip.text, port };
}

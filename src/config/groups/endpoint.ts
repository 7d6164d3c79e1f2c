/** Reads the `endpoint` of a group: a TCP address or an HTTP URL. */
import type { EndpointConfig } from "../endpoint_types.ts";
import { fail, type Reader, text } from "../syntax/schema.ts";
import type { ResourceConfig } from "../types.ts";
import { isLinkLocal, isLoopback, parseIp, whyNoHost } from "../values/address.ts";

const DEFAULT_PORTS: Readonly<Record<string, number>> = { "tcp:": 0, "http:": 80, "https:": 443 };

/** Returns the reader for a group with these resources. */
export function endpoint(resources: readonly ResourceConfig[]): Reader<EndpointConfig> {
  const virtual = resources.flatMap((each) => each.kind === "ip" ? [each.address] : []);
  return (value, problems) => {
    const written = text(value, problems);
    if (written === undefined) return undefined;
    const read = parse(written, virtual);
    return typeof read === "string" ? fail(value, read, problems) : read;
  };
}

/** Returns a TCP, HTTP or HTTPS URL with its port, or an error message. */
export function parseServiceUrl(written: string): { url: URL; port: number } | string {
  const url = URL.parse(written.includes("://") ? written : `tcp://${written}`);
  const port = Number(url?.port || DEFAULT_PORTS[url?.protocol ?? ""]);
  const hasPath = url?.protocol === "tcp:" && (url.pathname.length > 1 || url.search !== "");
  if (url === null || !(url.protocol in DEFAULT_PORTS) || !(port > 0) || hasPath) {
    return 'expected a TCP address such as "tcp://192.0.2.3:5432", or an HTTP or HTTPS URL such ' +
      'as "http://192.0.2.3/health"';
  }
  return { url, port };
}

/** Returns the endpoint or an error message. */
function parse(written: string, virtual: readonly string[]): EndpointConfig | string {
  const read = parseServiceUrl(written);
  if (typeof read === "string") return read;
  const { url, port } = read;
  if (url.username !== "" || url.password !== "") {
    return "the status page shows this URL, so it must not contain a user or a password; remove " +
      "them, because the response 401 also counts as served";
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

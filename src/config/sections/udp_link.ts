/** Reads one UDP link: where the other nodes reach it, and which local address its node binds. */
import { formatEndpoint, type HostPort } from "../../base/ip.ts";
import type { Problems } from "../syntax/problem.ts";
import { boolean, fail, type Reader, readTable, text } from "../syntax/schema.ts";
import type { TomlTable } from "../syntax/toml.ts";
import type { UdpLinkConfig } from "../types.ts";
import { parseEndpoint, parseIp } from "../values/address.ts";
import { isNodeName } from "../values/names.ts";

/** The port of heartbeats in generated files, and of a roaming link that specifies none. */
export const DEFAULT_PORT = 6940;
const ANY = "0.0.0.0";

/** A last label that is a number belongs to a mistyped IPv4 address (RFC 1123, section 2.1). */
function isHostName(name: string): boolean {
  return isNodeName(name.replace(/\.$/, "")) && !/(^|\.)(\d+|0x[\da-f]*)\.?$/i.test(name);
}

/** Whether this is a host name with a domain. In an answer, a single word is probably a mistake. */
export function isQualifiedName(name: string): boolean {
  return name.includes(".") && isHostName(name);
}

/** Reads `udp://HOST:PORT`, where HOST is an IP address or a host name. */
export const udpUrl: Reader<UdpLinkConfig> = (value, problems) => {
  const address = text(value, problems);
  if (address === undefined) return undefined;
  if (!address.startsWith("udp://")) {
    return fail(value, `${JSON.stringify(address)} is not valid; write udp://HOST:PORT`, problems);
  }
  const endpoint = address.slice("udp://".length);
  const [name = ""] = endpoint.split(":");
  const isName = /^[^:]+:\d{1,5}$/.test(endpoint) && isHostName(name);
  const read = parseEndpoint(isName ? ANY + endpoint.slice(name.length) : endpoint, {
    any: isName,
  });
  if ("error" in read) return fail(value, read.error, problems);
  const { ip, port } = read.value;
  const link = { address, host: ip.text, port };
  return isName ? { ...link, reachedAt: { host: name.toLowerCase(), port } } : link;
};

/** Reads `{ url = "…", bind = "…" }` or `{ roaming = true, bind = "…" }`. */
export function udpTable(value: TomlTable, problems: Problems): UdpLinkConfig | undefined {
  return readTable(value, problems, (reader) => {
    if (reader.optional("roaming", boolean)?.value) {
      reader.refused("url", "a roaming link has no known address; remove this key or roaming");
      const own = reader.optional("bind", localAddress(DEFAULT_PORT))?.value ??
        { host: ANY, port: DEFAULT_PORT };
      return { address: `roaming:${formatEndpoint(own)}`, ...own, reachedAt: null };
    }
    const link = reader.required("url", udpUrl, '"udp://HOST:PORT", or roaming = true')?.value;
    const own = reader.optional("bind", localAddress(link?.port ?? DEFAULT_PORT));
    if (link === undefined || own === undefined) return link;
    const reachedAt = link.reachedAt ?? { host: link.host, port: link.port };
    const [outer, inner] = [reachedAt, own.value].map(({ host }) => parseIp(host)?.family);
    if (outer !== undefined && outer !== inner) {
      problems.error(own.at, `this is IPv${inner}, but url is IPv${outer}; use the same version`);
    }
    return { ...link, ...own.value, reachedAt };
  });
}

/** Reads `ADDRESS` or `ADDRESS:PORT`. The address may be a wildcard. */
function localAddress(port: number): Reader<HostPort> {
  return (value, problems) => {
    const host = text(value, problems);
    if (host === undefined) return undefined;
    const read = parseEndpoint(parseIp(host) ? formatEndpoint({ host, port }) : host, {
      any: true,
    });
    if ("error" in read) return fail(value, read.error, problems);
    return { host: read.value.ip.text, port: read.value.port };
  };
}

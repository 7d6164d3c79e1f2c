/** The two addresses of a heartbeat link, which differ if it has a host name or is behind NAT. */
import type { HostPort } from "../../base/ip.ts";
import type { LinkConfig } from "../types.ts";

/** The host name or IP address to which other nodes send. Null for a serial or roaming link. */
export function publicEndOf(link: LinkConfig): HostPort | null {
  if ("device" in link) return null;
  return link.reachedAt === undefined ? { host: link.host, port: link.port } : link.reachedAt;
}

/** The one local IP address that the link uses. Null for a serial link or a wildcard address. */
export function boundAddressOf(link: LinkConfig): string | null {
  return "device" in link || link.host === "0.0.0.0" || link.host === "::" ? null : link.host;
}

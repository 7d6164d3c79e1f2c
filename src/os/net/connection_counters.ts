/** Tells from the kernel's counters whether a new listing of connections could differ from the last. */
import { hasTrackedConnections } from "./conntrack.ts";

/** ActiveOpens, PassiveOpens, AttemptFails, EstabResets and CurrEstab (RFC 4022). */
const TCP = /^Tcp: (?:-?\d+ ){4}((?:\d+ ){5})/m;
const FORWARDED = /^Ip: (?:\d+ ){5}(\d+)/m;
const FORWARDED_IPV6 = /^Ip6OutForwDatagrams\s+(\d+)/m;

/** Returns a text that changes whenever a connection is opened or closed, or null if it is unknown. */
export function connectionCounters(): string | null {
  const counters = read("/proc/net/snmp");
  const sockets = TCP.exec(counters)?.[1] ?? null;
  if (sockets === null || !hasTrackedConnections()) return sockets;
  const ipv6 = FORWARDED_IPV6.exec(read("/proc/net/snmp6"))?.[1];
  return `${sockets}${FORWARDED.exec(counters)?.[1]} ${ipv6}`;
}

function read(path: string): string {
  try {
    return Deno.readTextFileSync(path);
  } catch {
    return "";
  }
}

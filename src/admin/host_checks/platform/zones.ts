/** Interprets the listings of firewall-cmd(1), following firewalld.zones(5). */
import { parseIpv4, parseIpv6 } from "../../../base/ip.ts";
import { sameNetwork } from "../../../os/net/netlink.ts";

/** A zone, a policy or a service, with the words of each setting. */
export interface Section {
  readonly name: string;
  readonly values: (key: string) => readonly string[];
  readonly richRules: readonly string[];
}

/** Traffic that a node must receive. */
export interface Traffic {
  readonly protocol: "tcp" | "udp";
  readonly port: number;
  /** The interface on which it arrives. */
  readonly on: string;
  /** The sender's address, if it is known. */
  readonly from?: string;
}

/** Parses the output of `--list-all-zones`, `--list-all-policies` or `--info-service`. */
export function parseSections(text: string): Section[] {
  return text.split(/^(?=\S)/m).filter((block) => block.trim() !== "").map((block) => ({
    name: block.split(/\s/, 1)[0]!,
    values: (key) => new RegExp(`^ +${key}:(.*)`, "m").exec(block)?.[1]?.match(/\S+/g) ?? [],
    richRules: block.match(/(?<=^\s+)rule .*/gm) ?? [],
  }));
}

/** The zone that is bound to the sender. It takes precedence over the zone of the interface. */
export function sourceZone(zones: readonly Section[], { from = "" }: Traffic): Section | undefined {
  return zones.find((zone) => zone.values("sources").some((it) => contains(it, from) === true));
}

/** Whether only firewalld can tell if a zone applies, as for an ipset or an unknown sender. */
export function mayApply(zone: Section, { from = "" }: Traffic): boolean {
  return zone.values("sources").some((source) => contains(source, from) === undefined);
}

/** The name of the zone to which an interface is bound. */
export function interfaceZone(zones: readonly Section[], name: string): string | undefined {
  const matches = (it: string) => /[+*]$/.test(it) ? name.startsWith(it.slice(0, -1)) : it === name;
  return zones.find((zone) => zone.values("interfaces").some(matches))?.name;
}

/** Whether a zone or policy may accept the traffic. Rules that reject it are not considered. */
export async function mayAccept(
  section: Section,
  traffic: Traffic,
  service: (name: string) => Promise<Section | undefined>,
  seen = new Set<string>(),
): Promise<boolean> {
  const { values } = section;
  const { protocol, from = "" } = traffic;
  if (values("target")[0] === "ACCEPT" || values("protocols").includes(protocol)) return true;
  if (values("ports").some((range) => covers(range, traffic))) return true;
  const services = [...values("services"), ...values("includes")];
  for (const rule of section.richRules.filter((it) => / accept\b/.test(it))) {
    const value = (key: string) => new RegExp(` ${key}="(.*?)"`).exec(rule)?.[1];
    if (value("icmp-type name") || (value("protocol value") ?? protocol) !== protocol) continue;
    if (contains(value("source address") ?? "", from) === false) continue;
    const [name, range] = [value("service name"), value("port port")];
    if (name !== undefined) services.push(name);
    else if (range === undefined || covers(`${range}/${value("protocol")}`, traffic)) return true;
  }
  for (const name of services.filter((it) => !seen.has(it))) {
    const found = await service(name);
    if (found === undefined || await mayAccept(found, traffic, service, seen.add(name))) {
      return true;
    }
  }
  return false;
}

function covers(range: string, { protocol, port }: Traffic): boolean {
  const [, first, last = first, its] = /^(\d+)(?:-(\d+))?\/(\w+)$/.exec(range) ?? [];
  return its === protocol && Number(first) <= port && port <= Number(last);
}

/** Undefined if either is not written as an IP address. */
function contains(network: string, address: string): boolean | undefined {
  const [base = "", prefix = "128"] = network.split("/");
  const [a, b] = [base, address].map((text) => parseIpv4(text) ?? parseIpv6(text));
  return a && b && /^\d+$/.test(prefix) ? sameNetwork(a, b, Number(prefix)) : undefined;
}

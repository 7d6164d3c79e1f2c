/** Reads a virtual IP address, with its label, its MAC address and its announcements. */
import { lineReference, type Place } from "../syntax/problem.ts";
import {
  duration,
  fail,
  type Field,
  integer,
  type Reader,
  type TableReader,
  text,
} from "../syntax/schema.ts";
import type { IpResource } from "../types.ts";
import { parsePrefix } from "../values/address.ts";
import { interfaces } from "./interfaces.ts";
import type { ResourceContext, Times } from "./resource_context.ts";
import { claimAddress } from "./link_local.ts";
import { readRouting } from "./provided_addresses.ts";

/** The kernel's limit for a whole label. */
export const MAX_LABEL_LENGTH = 15;
/** The limit of `announce_count`. */
export const MAX_ANNOUNCEMENTS = 100;

/** Returns the label that the kernel shows for an address on this interface. */
export function wholeLabel(label: string, device: string): string {
  return label.includes(":") ? label : `${device}:${label}`;
}

/** Reads the table form. Keys that are not written stay absent, which preserves older hashes. */
export function readIp(
  reader: TableReader,
  times: () => Times,
  context: ResourceContext,
): IpResource | undefined {
  const address = reader.required("address", text, `"192.0.2.3/24"`);
  const device = reader.optional("interface", interfaces(context.nodes));
  const label = reader.optional("label", text);
  const mac = reader.optional("mac", macAddress);
  const count = reader.optional("announce_count", integer(1, MAX_ANNOUNCEMENTS));
  const interval = reader.optional("announce_interval", duration(1000));
  const routing = readRouting(reader, context);
  const base = times();
  const plain = address &&
    ipResource(address, base, device && { interface: device.value }, context);
  if (plain === undefined) return undefined;
  const why = label && whyNoLabel(label.value, plain);
  if (why !== undefined) context.problems.error(label!.at, why);
  if (mac !== undefined) claimMac(mac, plain, context);
  return {
    ...plain,
    ...routing,
    ...(label && { label: label.value }),
    ...(mac && { mac: mac.value }),
    ...(count && { announceCount: count.value }),
    ...(interval && { announceInterval: interval.value }),
  };
}

/** Validates an address in either form. */
export function ipResource(
  address: Field<string>,
  base: Times,
  device: Pick<IpResource, "interface"> | undefined,
  context: ResourceContext,
): IpResource | undefined {
  const { claims, problems } = context;
  const read = parsePrefix(address.value, device !== undefined);
  if ("error" in read) {
    problems.error(address.at, read.error);
    return undefined;
  }
  const { ip, prefix } = read.value;
  const owner = claims.owner(`host ${ip.text}`);
  if (owner !== undefined) {
    problems.error(
      address.at,
      `${ip.text} is a node's own address, used by ${owner.key} ${
        lineReference(owner)
      }; choose a ` +
        "different address for the virtual IP",
    );
  }
  claimAddress({ address: ip.text, ...device }, address.at, context);
  const id = `ip:${ip.text}/${prefix}`;
  return { kind: "ip", id, ...base, address: ip.text, prefix, family: ip.family, ...device };
}

function whyNoLabel(
  label: string,
  { family, interface: named = "" }: IpResource,
): string | undefined {
  if (family === 6) return "Linux has no labels for IPv6 addresses; remove this key";
  if (!/^[\w.-]+(:[\w.-]+)*$/.test(label)) {
    return `${JSON.stringify(label)} is not a valid label; write for example "web" or "eth0:web"`;
  }
  const long = (typeof named === "string" ? [named] : Object.values(named))
    .map((device) => wholeLabel(label, device)).find(({ length }) => length > MAX_LABEL_LENGTH);
  return long && `the label ${long} has more than ${MAX_LABEL_LENGTH} characters; shorten it`;
}

const macAddress: Reader<string> = (value, problems) => {
  const mac = text(value, problems)?.toLowerCase();
  if (mac === undefined) return undefined;
  if (/^[\da-f][02468ace](:[\da-f]{2}){5}$/.test(mac) && /[^0:]/.test(mac)) return mac;
  const fix = 'write for example "02:00:00:00:01:01"';
  return fail(value, `${JSON.stringify(mac)} is not a unicast MAC address; ${fix}`, problems);
};

/** Groups move independently, so they can share a MAC address only on different, named interfaces. */
function claimMac(
  { value, at }: Field<string>,
  ip: IpResource,
  { claims, problems }: ResourceContext,
): void {
  const groupOf = ({ key }: Place) => key.slice(0, key.lastIndexOf(".resources"));
  const own = typeof ip.interface === "string" ? `on ${ip.interface}` : "anywhere";
  const rival = (own === "anywhere" ? ["somewhere"] : [own, "anywhere"])
    .map((where) => claims.owner(`MAC ${value} ${where}`))
    .find((owner) => owner !== undefined && groupOf(owner) !== groupOf(at));
  for (const where of [own, "somewhere"]) claims.note(`MAC ${value} ${where}`, at);
  if (rival === undefined) return;
  const user = `${groupOf(rival)} ${lineReference(rival)}`;
  problems.error(at, `${value} is already used by ${user}; give each group its own MAC address`);
}

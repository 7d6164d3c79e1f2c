/** Reads the `health` of a resource: a command or a URL. */
import { LOGGED_INTERVAL, protocolOf } from "../../base/service_protocols.ts";
import { KIND_TRAITS } from "../constraints/kind_traits.ts";
import type { HealthConfig } from "../endpoint_types.ts";
import type { Problems } from "../syntax/problem.ts";
import { fail, type Field, type Reader, type TableReader } from "../syntax/schema.ts";
import type { ResourceConfig } from "../types.ts";
import { isLoopback, parseIp, whyNoHost } from "../values/address.ts";
import { argv } from "../values/program.ts";
import { hasCredentials, localAddressOf, parseServiceUrl } from "./endpoint.ts";

/** The default of `fall` for a health check. One lost or slow answer must not restart a service. */
const FALL = 3;
/** That default for a virtual machine, whose reboot the agent cannot tell from a hang. */
export const GUEST_FALL = 60;

type Test = { readonly command: readonly string[] } | {
  url: string;
  port: number;
  address?: string;
};

const healthTest: Reader<Test> = (value, problems) => {
  if (value.kind !== "string" || !/^\w+:\/\//.test(value.value)) {
    const command = argv(value, problems);
    return command && { command };
  }
  const read = parseServiceUrl(value.value);
  if (typeof read === "string") return fail(value, read, problems);
  const { url: { href: url, hostname }, port } = read;
  if (hasCredentials(read.url)) {
    return fail(value, "a URL cannot log in; remove the credentials, or use a command", problems);
  }
  const ip = localAddressOf(read.url);
  const unusable = ip && whyNoHost(ip);
  if (!unusable) return { url, port, ...(ip && { address: ip.text }) };
  return fail(value, `${hostname} ${unusable}; write the IP address of the service`, problems);
};

/** Reads the key. `fall` is the value that the resource specifies, if any. */
export function readHealth(reader: TableReader, fall = FALL): Field<HealthConfig> | undefined {
  const test = reader.optional("health", healthTest);
  if (test === undefined) return undefined;
  const isPaced = "url" in test.value && protocolOf(test.value.url)!.isLogged &&
    !reader.has("monitor_interval");
  return { ...test, value: { ...test.value, fall, ...(isPaced && { interval: LOGGED_INTERVAL }) } };
}

/** Scripts such as IPaddr2 have the address among their settings. */
function mayAdd(resource: ResourceConfig, address: string): boolean {
  if (resource.kind === "ip") return resource.address === address;
  const words = resource.kind === "ocf"
    ? Object.values(resource.parameters)
    : resource.kind === "heartbeat"
    ? resource.args
    : [];
  return words.some((word) => parseIp(word.split("/")[0]!)?.text === address);
}

/** Warns of a URL that may lead to another machine, whose faults would then restart the resource. */
export function checkHealthAddresses(
  { value: resources, at }: Field<readonly ResourceConfig[]>,
  problems: Problems,
): void {
  for (const { id, kind, healthCheck } of resources) {
    const address = healthCheck && "url" in healthCheck ? healthCheck.address : undefined;
    // Guests and containers have addresses of their own.
    const isHost = KIND_TRAITS[kind].provides === "guest" || /^(container|compose)$/.test(kind);
    if (address === undefined || isHost || isLoopback(parseIp(address)!)) continue;
    if (resources.some((each) => mayAdd(each, address))) continue;
    problems.warning(
      at,
      `the health check of ${id} requests ${address}, which is not an address of the group, so a ` +
        "fault of another machine could restart the resource; use a virtual IP address or 127.0.0.1",
    );
  }
}

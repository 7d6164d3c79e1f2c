/**
 * Derives the health check and the endpoint of a service that is running on this machine. A wrong check
 * would restart a working service, so a URL is used only if the service has just answered it.
 */
import { errorMessage } from "../../base/errors.ts";
import { CommandError } from "../../base/exit.ts";
import { schemesOfService } from "../../base/known_services.ts";
import { ENDPOINT_USER, protocolOf } from "../../base/service_protocols.ts";
import { isLinkLocal, parseIp } from "../../config/values/address.ts";
import type { EndpointConfig } from "../../config/endpoint_types.ts";
import { type Listener, listeningSockets, socketsOf } from "../../os/net/listeners.ts";
import { withTimeout } from "../../os/process/timers.ts";
import { requestEndpoint } from "../../resource/health/request.ts";
import { hasSystemd, showParts, showUnit } from "../../resource/systemd/systemctl.ts";
import { unitProcesses } from "../../resource/systemd/unit_processes.ts";

const TIMEOUT_MS = 60_000;

/** The URLs at which a service has answered. */
export interface Observed {
  readonly health?: string;
  readonly endpoint?: string;
}

/** Access to the services of a machine. */
export interface Machine {
  listenersOf(unit: string): Promise<readonly Listener[]>;
  answers(request: Pick<EndpointConfig, "url" | "address" | "port">): Promise<boolean>;
}

const THIS_MACHINE: Machine = {
  listenersOf: (unit) => withTimeout(TIMEOUT_MS, (it) => listenersOf(unit, it)),
  answers: async (request) => await requestEndpoint(request) === null,
};

/** The name of the unit behind a value of `--service`, if it has one. */
export function unitOf(service: string): string | undefined {
  return /^(?:systemd:|lsb:)?([\w.@-]+?)(?:\.service)?$/.exec(service)?.[1];
}

/** The virtual IP addresses that a URL can contain, from the form in which they were typed. */
export function virtualAddresses(addresses: readonly string[]): string[] {
  return addresses.flatMap((text) => parseIp(text.split(/[/%]/)[0]!) ?? [])
    .filter((ip) => !isLinkLocal(ip)).map(({ text }) => text);
}

/**
 * `addresses` are the virtual IP addresses, as they were typed.
 *
 * @throws {CommandError} if the ports are unknown, because the group would then get no checks
 */
export async function probeService(
  service: string,
  addresses: readonly string[],
  machine: Machine = THIS_MACHINE,
): Promise<Observed> {
  const unit = unitOf(service) ?? "";
  const schemes = schemesOfService(unit);
  if (schemes.length === 0) return {};
  const virtual = virtualAddresses(addresses);
  const all = await machine.listenersOf(unit).catch((error) => {
    throw new CommandError(
      `cannot find the ports of ${unit}: ${errorMessage(error)}. Run this command again`,
    );
  });
  const listeners = all.filter(({ protocol }) =>
    protocol === (schemes[0] === "dns" ? "udp" : "tcp")
  );
  let found: Observed = {};
  for (const [scheme, port] of portsToTry(schemes, listeners)) {
    const bound = listeners.filter((each) => each.port === port).map(({ address }) => address);
    const first = async (routes: readonly (readonly [host: string, address: string])[]) => {
      for (const [host, address] of routes) {
        const url = urlOf(scheme, host, port);
        if (await machine.answers({ url, address, port })) return url;
      }
      return undefined;
    };
    // The virtual IP address may not exist yet. A service on all addresses answers on loopback too.
    const endpoint = await first(virtual.flatMap((ip) => {
      if (bound.includes(ip)) return [[ip, ip] as const];
      const isOnAll = bound.includes("*") || scheme === "dns" && followsInterfaces(bound, ip);
      return isOnAll ? [[ip, loopbackFor(ip)] as const] : [];
    }));
    // The node's own addresses are no use, because they differ on the other node.
    const local = [["localhost", "127.0.0.1"], ["::1", "::1"]] as const;
    const health = await first(local.filter(([, ip]) => bound.includes(ip) || bound.includes("*")));
    found = { ...(health ?? endpoint) && { health: (health ?? endpoint)! }, ...found };
    if (endpoint === undefined) continue;
    // Only a login shows a recovery or exhausted connections. Neither is a reason for a restart.
    const login = `${endpoint.replace("//", `//${ENDPOINT_USER}@`)}/postgres`;
    return { ...found, endpoint: scheme === "postgresql" ? login : endpoint };
  }
  return found;
}

/** Another port is tried only if it is the only one, because it might belong to an extra feature. */
function portsToTry(
  schemes: readonly string[],
  listeners: readonly Listener[],
): (readonly [scheme: string, port: number])[] {
  const ports = new Set(listeners.map(({ port }) => port));
  const usual = schemes.map((scheme) => [scheme, protocolOf(`${scheme}:`)!.port] as const)
    .filter(([, port]) => ports.has(port));
  return usual.length > 0 || ports.size !== 1 ? usual : [[schemes[0]!, [...ports][0]!]];
}

/** BIND opens a socket for each address of the machine, and for each one that is added later. */
export function followsInterfaces(bound: readonly string[], virtual: string): boolean {
  const family = virtual.includes(":") ? "IPv6" : "IPv4";
  const own = Deno.networkInterfaces().filter((each) => each.family === family);
  return own.length > 1 && own.every(({ address }) => bound.includes(address));
}

function loopbackFor(address: string): string {
  return address.includes(":") ? "::1" : "127.0.0.1";
}

function urlOf(scheme: string, host: string, port: number): string {
  const suffix = port === protocolOf(`${scheme}:`)!.port ? "" : `:${port}`;
  const path = scheme.startsWith("http") ? "/" : "";
  return `${scheme}://${host.includes(":") ? `[${host}]` : host}${suffix}${path}`;
}

async function listenersOf(unit: string, signal: AbortSignal): Promise<Listener[]> {
  if (!hasSystemd()) return [];
  const state = await showUnit(`${unit}.service`, signal);
  const processes = [state, ...await showParts(state, signal)].flatMap(unitProcesses);
  const listening = await listeningSockets(["tcp", "udp"]);
  const found = [];
  for (const { pid } of processes) {
    found.push(...(await socketsOf(pid)).flatMap((inode) => listening.get(inode) ?? []));
  }
  return found;
}

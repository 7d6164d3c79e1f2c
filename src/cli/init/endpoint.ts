/** Proposes the endpoint and the health checks of the group that `init` writes. */
import { basename, dirname, join } from "node:path";
import { formatEndpoint } from "../../base/ip.ts";
import { isLinkLocal, parseIp } from "../../config/values/address.ts";
import { schemesOfService } from "../../base/known_services.ts";
import { needsAnswer } from "../../base/service_protocols.ts";
import type { Config } from "../../config/types.ts";
import type { Answers } from "./answers.ts";
import { listenersOf, type ReadFiles } from "./listeners.ts";
import { type Observed, probeService, unitOf } from "../../admin/discovery/probe.ts";

/** Among several ports, only these are known to be meant for clients. */
const WEB_PORTS = [443, 80];

/** What the running services have answered, by the values of `--service`. */
export type Observations = ReadonlyMap<string, Observed>;

export async function probeServices({ services, addresses }: Answers): Promise<Observations> {
  const found = new Map<string, Observed>();
  for (const service of services) found.set(service, await probeService(service, addresses));
  return found;
}

/** Prefers the answer of the running service to its configuration files. */
export function endpointFor(answers: Answers, observed: Observations): string | undefined {
  return observed.get(answers.services.at(-1) ?? "")?.endpoint ?? proposedEndpoint(answers);
}

/** Adds the observed health checks. A URL that the user has chosen remains that of the last service. */
export function withObservedHealth(answers: Answers, observed: Observations): Answers {
  const { services, endpoint = "none" } = answers;
  const health = new Map(
    [...observed].flatMap(([name, it]) => it.health ? [[name, it.health]] : []),
  );
  const isChosen = endpoint.includes("://") && endpoint !== endpointFor(answers, observed);
  if (isChosen && needsAnswer(endpoint)) health.delete(services.at(-1) ?? "");
  return { ...answers, health };
}

/** Proposes a health check for each well-known service that has none. */
export function healthOffers({ groups: [group] }: Config): string[] {
  return (group?.resources ?? []).flatMap(({ id, healthCheck }) => {
    const [scheme] = schemesOfService(unitOf(id) ?? "");
    return scheme === undefined || healthCheck ? [] : [
      `${id} has no health check, because it did not answer on this machine. To restart it if it ` +
      `hangs, add health = "${scheme}://ADDRESS" to the table form of the resource.`,
    ];
  });
}

/**
 * Returns a URL for a port that a service is configured to open on a virtual IP address. It is never
 * an HTTP URL, because a working server may fail or drop a request for `/` without its host name.
 */
export function proposedEndpoint(
  { services, addresses }: Pick<Answers, "services" | "addresses">,
  read: ReadFiles = readFiles,
): string | undefined {
  // Clients use the service that starts last. A firewall may well hide the ones behind it.
  const unit = unitOf(services.at(-1) ?? "");
  const listeners = unit === undefined ? [] : listenersOf(unit, read);
  for (const address of addresses) {
    const ip = parseIp(address.split(/[/%]/)[0]!);
    if (ip === undefined || isLinkLocal(ip)) continue;
    const hosts = ["*", ip.family === 4 ? "0.0.0.0" : "::", ip.text];
    const ports = listeners.filter(({ host }) => hosts.includes(host)).map(({ port }) => port);
    const port = new Set(ports).size === 1 ? ports[0] : WEB_PORTS.find((it) => ports.includes(it));
    const scheme = /^(redis|postgresql)\b/.exec(unit ?? "")?.[1] ?? "tcp";
    if (port && port < 65536) return `${scheme}://${formatEndpoint({ host: ip.text, port })}`;
  }
  return undefined;
}

/** Only the last part of the pattern may contain `*`. Unreadable files are left out. */
function readFiles(pattern: string): string[] {
  const [folder, parts] = [dirname(pattern), basename(pattern).split("*")];
  const name = new RegExp(`^(?!\\.)${parts.map((part) => RegExp.escape(part)).join(".*")}$`);
  return orNothing(() => [...Deno.readDirSync(folder)].map((entry) => entry.name))
    .filter((each) => name.test(each)).sort()
    .flatMap((each) => orNothing(() => [Deno.readTextFileSync(join(folder, each))]));
}

function orNothing(read: () => string[]): string[] {
  try {
    return read();
  } catch {
    return [];
  }
}

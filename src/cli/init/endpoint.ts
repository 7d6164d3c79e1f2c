/** Proposes the endpoint of the group that `init` writes. */
import { basename, dirname, join } from "node:path";
import { formatEndpoint } from "../../base/ip.ts";
import { isLinkLocal, parseIp } from "../../config/values/address.ts";
import type { Answers } from "./answers.ts";
import { listenersOf, type ReadFiles } from "./listeners.ts";

/** Among several ports, only these are known to be meant for clients. */
const WEB_PORTS = [443, 80];

/**
 * Returns a URL for a port that a service is configured to open on a virtual IP address. It is never
 * an HTTP URL, because a working server may fail or drop a request for `/` without its host name.
 */
export function proposedEndpoint(
  { services, addresses }: Pick<Answers, "services" | "addresses">,
  read: ReadFiles = readFiles,
): string | undefined {
  // Clients use the service that starts last. A firewall may well hide the ones behind it.
  const unit = services.at(-1)?.replace(/^(systemd|lsb):|\.service$/g, "");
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

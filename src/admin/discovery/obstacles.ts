/** Finds what would not work any more if some services moved to another node. */
import { basename } from "node:path";
import { listed } from "../../base/format.ts";
import { formatEndpoint } from "../../base/ip.ts";
import { builtInDirectory, isDatabase, schemesOfService } from "../../base/known_services.ts";
import { shellLine, tomlArray } from "../../base/quote.ts";
import type { GroupConfig } from "../../config/types.ts";
import { isLoopback, parseIp } from "../../config/values/address.ts";
import { namesIn, readTextOrEmpty } from "../../os/best_effort.ts";
import { statIfExists } from "../../os/disk/file_errors.ts";
import { type Listener, listeningSockets, socketsOf } from "../../os/net/listeners.ts";
import { cgroupNameOf } from "../../os/process/cgroup.ts";
import { descriptorInfo } from "../../os/process/held_file.ts";
import { allPids } from "../../os/process/process.ts";
import { openLinks } from "../../resource/mount/file_users.ts";
import { gatedUnitOf } from "../../resource/systemd/start_gate.ts";
import { isUp, showParts, showUnit, showUnits } from "../../resource/systemd/systemctl.ts";
import { followsInterfaces } from "./probe.ts";
import { warnUnlessGone } from "../scan_errors.ts";
import { nameOf, type Service } from "./service.ts";
import { refersTo } from "./settings.ts";

const CRON_FOLDERS = ["d", "hourly", "daily", "weekly", "monthly"].map((it) => `/etc/cron.${it}`);
const CRONTABS = ["/var/spool/cron/crontabs", "/var/spool/cron"];

/** The service that contains a process, unless it is one of these. */
function otherServiceOf(pid: number, services: readonly Service[]): string | undefined {
  const Id = cgroupNameOf(pid).split("/").findLast((name) => name.endsWith(".service"));
  const isOwn = services.some(({ units }) => units.some((unit) => unit.Id === Id));
  return Id === undefined || isOwn ? undefined : nameOf({ Id });
}

/** The other services that write to a directory, work in it, or are known to use it. */
export async function otherUsers(
  path: string,
  services: readonly Service[],
  warnings: Set<string>,
): Promise<string[]> {
  const running = allPids().flatMap((pid) => otherServiceOf(pid, services) ?? []);
  const others = new Set(running.filter((name) => builtInDirectory(name)?.path === path));
  for (const { pid, link } of await openLinks([path])) {
    const other = otherServiceOf(pid, services);
    // A login shell belongs to one of these.
    if (other === undefined || /^(ssh|cron|user@|getty@)/.test(other)) continue;
    const info = link.includes("/fd/") &&
      await descriptorInfo(link).catch(warnUnlessGone(pid, warnings));
    if (link.endsWith("/cwd") || info && info.isWritable) others.add(other);
  }
  return [...others];
}

/** Whether clients can reach a service at one of these virtual IP addresses on any node. */
export function reachableListeners(
  { name, profile: { listeners } }: Service,
  virtual: readonly string[],
): Listener[] {
  const follows = schemesOfService(name)[0] === "dns" &&
    virtual.some((ip) => followsInterfaces(listeners.map(({ address }) => address), ip));
  return listeners.filter(({ protocol, address }) =>
    protocol !== "unix" && (follows || address === "*" || virtual.includes(address))
  );
}

/**
 * Whether a service binds to single addresses of the network. It may have been given the virtual
 * address, or may bind to each address that an interface has at its start, as Kea does.
 */
export function bindsSingleAddresses({ profile: { listeners } }: Service): boolean {
  return listeners.some(({ protocol, address }) =>
    protocol !== "unix" && address !== "*" && !isLoopback(parseIp(address)!)
  );
}

/** Reports the ports that are open only at the node's own addresses. */
export function addressObstacles(
  services: readonly Service[],
  virtual: readonly string[],
): string[] {
  const reachable = services.flatMap((each) => reachableListeners(each, virtual));
  return services.flatMap(({ name, profile: { listeners } }) => {
    // A service behind another one, such as a database, needs only the loopback interface.
    const bound = listeners.filter(({ protocol, address, port }) =>
      protocol !== "unix" && address !== "*" && !reachable.some((it) => it.port === port) &&
      (!isLoopback(parseIp(address)!) || virtual.length > 0 && reachable.length === 0)
    ).map(({ address: host, port }) => formatEndpoint({ host, port }));
    return bound.length === 0 ? [] : [
      `${name} listens only on ${listed([...new Set(bound)])}, so clients would not reach it on ` +
      "another node. Make it listen on all addresses, and restart it",
    ];
  });
}

/** Reports the jobs that also run on a passive node, which does not have the data. */
export async function jobObstacles(
  services: readonly Service[],
  data: readonly string[],
  signal: AbortSignal,
): Promise<string[]> {
  const packaged = new Set(services.flatMap((each) => each.packaged));
  const users = services.flatMap((each) => each.users);
  const programs = [...packaged].filter((path) => /^(\/usr)?\/s?bin\/[\w.-]{5,}$/.test(path));
  const words = [...data, ...users, ...programs.map((path) => basename(path))];
  const mention = new RegExp(`(?<![\\w-])(${words.map(RegExp.escape).join("|")})(?![\\w-])`);
  const isRelated = (path: string) => {
    const text = readTextOrEmpty(path).replace(/^\s*#.*/gm, "");
    const isOwn = path.startsWith("/var/") ? users.includes(basename(path)) : packaged.has(path);
    return text.trim() !== "" && (isOwn || words.length > 0 && mention.test(text));
  };
  const files = ["/etc/crontab", ...[...CRON_FOLDERS, ...CRONTABS].flatMap(filesIn)];
  const timers = [...packaged].filter((path) => /\/system\/[^/@]+\.timer$/.test(path))
    .map((path) => basename(path))
    .filter((id) => !services.some(({ units }) => units.some(({ Id }) => Id === id)));
  const test = data[0] && shellLine("mountpoint", "-q", data[0]);
  const guard = test ? `, or let it run "${test} || exit 0" first` : "";
  return [
    ...files.filter(isRelated).map((path) =>
      `The job in ${path} does not follow the group to another node. Replace it by a systemd ` +
      `timer in the group${guard}`
    ),
    ...(await showUnits([...new Set(timers)], signal)).filter(isUp).map(({ Id }) =>
      `${Id} does not follow the group to another node. If it works on the data, add it as a service`
    ),
  ];
}

/** Reports mailboxes in the mbox format, whose lock files survive a power cut on the volume. */
export function mailboxObstacles(data: readonly string[]): string[] {
  const isMbox = (path: string) => statIfExists(path)?.isFile;
  return data.filter((path) => path === "/var/mail" && filesIn(path).some(isMbox)).map((path) =>
    `${path} has mailboxes in the mbox format. After a power cut, a lock file can block a mailbox ` +
    "for several minutes. Maildir needs no such lock"
  );
}

function filesIn(folder: string): string[] {
  return namesIn(folder).filter((name) => !name.startsWith(".")).map((name) => `${folder}/${name}`);
}

/**
 * Reports the services of this machine that these ones refer to. A database is reported in any case,
 * because an application keeps its address in files that no package names.
 */
export async function dependencyObstacles(
  services: readonly Service[],
  groups: readonly GroupConfig[],
  signal: AbortSignal,
): Promise<string[]> {
  const listening = await listeningSockets();
  const found = new Map<string, string>();
  for (const pid of allPids()) {
    const other = otherServiceOf(pid, services);
    if (other === undefined || found.has(other) || /^(systemd-|dbus|bascule)/.test(other)) continue;
    const sockets = (await socketsOf(pid)).flatMap((inode) => listening.get(inode) ?? []);
    const file = services.flatMap(({ settings }) => settings)
      .find((each) => sockets.some((socket) => refersTo(each, socket)));
    if (file !== undefined) found.set(other, `${file.path} refers to ${other}, which`);
    else if (sockets.length > 0 && isDatabase(other)) {
      found.set(other, `The database ${other} runs on this machine, and`);
    }
  }
  const groupOf = await groupsByService(groups, signal);
  return [...found].map(([other, subject]) => {
    const group = groupOf.get(other);
    return group === undefined
      ? `${subject} is not in the group. If the group needs it or its data, add ${other} as a service`
      : `${subject} belongs to the group ${group}. If the new group needs it on the same node, ` +
        `give the new group the key together_with = ${tomlArray([group])}`;
  });
}

/** The name of the group that runs each service, including the parts of an umbrella unit. */
async function groupsByService(
  groups: readonly GroupConfig[],
  signal: AbortSignal,
): Promise<Map<string, string>> {
  const found = new Map<string, string>();
  for (const { name, resources } of groups) {
    for (const id of resources.flatMap((each) => gatedUnitOf(each) ?? [])) {
      const unit = await showUnit(id, signal);
      for (const each of [unit, ...await showParts(unit, signal)]) found.set(nameOf(each), name);
    }
  }
  return found;
}

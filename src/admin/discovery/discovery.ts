/**
 * Finds out what a group needs for some services that run on this machine, for `bascule add` and
 * `bascule init`. It changes nothing.
 *
 * - `service.ts` examines each service with the parts of the profile and of the comparison.
 * - `clues.ts` collects the places of its files, and `directories.ts` decides about them.
 * - `contents.ts` looks into those places, and `homes.ts` finds the homes of users and administrators.
 * - `private_files.ts` finds its secrets in /etc.
 * - `probe.ts` finds the URLs at which it answers.
 * - `obstacles.ts` reports what would not work on another node.
 *
 * @module
 */
import { formatEndpoint } from "../../base/ip.ts";
import { isDatabase, schemesOfService } from "../../base/known_services.ts";
import { mountPointOf } from "../../config/constraints/kind_traits.ts";
import type { GroupConfig } from "../../config/types.ts";
import { isWithin, type Mount, mountTable } from "../../os/disk/mount_table.ts";
import { withTimeout } from "../../os/process/timers.ts";
import { FileView } from "../../resource/comparison/file_view.ts";
import { queryWith } from "../../resource/comparison/packages.ts";
import { isUp, unitsIn } from "../../resource/systemd/systemctl.ts";
import { cluesOf } from "./clues.ts";
import { cluesBehindLinks, mentioningHost, namedAfterHost } from "./contents.ts";
import {
  type Administrator,
  type Choices,
  type Clue,
  directoriesOf,
  type Directory,
  homesLeftLocal,
  linksTo,
} from "./directories.ts";
import { findAdministrators, mayUseHomes, withSingleHomes } from "./homes.ts";
import {
  addressObstacles,
  bindsSingleAddresses,
  dependencyObstacles,
  jobObstacles,
  mailboxObstacles,
  otherUsers,
  reachableListeners,
} from "./obstacles.ts";
import { declinedFiles, type PrivateFile, privateFilesOf } from "./private_files.ts";
import { probeService, virtualAddresses } from "./probe.ts";
import { examineService, type Service, unitsNamed } from "./service.ts";

const TIMEOUT_MS = 300_000;
const DEVICE = /\/run\/bascule\/|\/dev\/nbd/;
const NETWORK_TYPES =
  /^(nfs\d?|cifs|smb\d|ceph|fuse\..*|9p|afs|lustre|ocfs2|gfs2|virtiofs|autofs)$/;

/** The administrator's answers. `copy` has the paths in /etc that the other nodes need too. */
export interface Decisions extends Choices {
  readonly copy: readonly string[];
}

/** What to examine. */
export interface Inquiry {
  /** The names of units or packages. */
  readonly services: readonly string[];
  /** The virtual IP addresses, as they were typed. */
  readonly addresses: readonly string[];
  /** The groups that the cluster already has. */
  readonly groups: readonly GroupConfig[];
  /** The names and addresses of the nodes, to which `apply` will log in. */
  readonly hosts: readonly string[];
  readonly hasVolume: boolean;
  readonly choices: Choices;
  /** Returns the final answers, and may ask about the open directories and the private files. */
  decide(directories: readonly Directory[], files: readonly PrivateFile[]): Decisions;
}

/** The parts of a group, and what the administrator must know about it. */
export interface Discovery {
  /** In start order. */
  readonly services: readonly string[];
  readonly directories: readonly Directory[];
  readonly health: ReadonlyMap<string, string>;
  readonly endpoints: readonly string[];
  /** Whether a service binds to single addresses, so that the virtual one must start before it. */
  readonly needsAddress: boolean;
  /** The other services that use a directory of the volume, by directory. */
  readonly sharers: ReadonlyMap<string, readonly string[]>;
  readonly administrators: readonly Administrator[];
  /** The paths in /etc that the group compares, so that `apply` copies them. */
  readonly copied: readonly string[];
  /** The files and homes that stay on each node, for the key `compare_except`. */
  readonly excepted: readonly string[];
  /** The settings that the other nodes get without a question. */
  readonly settings: readonly string[];
  /** The directories in the data and the copied files that may not work on a host with another name. */
  readonly namedAfterHost: readonly string[];
  /** The mount points that prevent the move of a chosen directory. */
  readonly mounts: readonly string[];
  /** The symbolic links that lead to the data. The group compares them, so that `apply` copies them. */
  readonly links: readonly string[];
  /** The links to directories above the data. A comparison would include all other files there. */
  readonly outerLinks: readonly string[];
  /** Whether a service is configured for the device or the export of a volume, and not for files. */
  readonly usesDevice: boolean;
  /** Sentences without their final period. */
  readonly warnings: readonly string[];
}

/** Rejects with a {@linkcode CommandError} if a service does not exist. */
export async function discover(inquiry: Inquiry): Promise<Discovery> {
  const table = await mountTable();
  const foreign = foreignMounts(inquiry.groups, table);
  const whyForeign = (path: string) => [...foreign].find(([mount]) => isWithin(path, mount))?.[1];
  const view = new FileView([...foreign.keys()]);
  const clues: Clue[] = [];
  const unexamined = new Set<string>();
  const services = await withTimeout(TIMEOUT_MS, async (signal) => {
    const all = await servicesOf(inquiry.services, [...foreign.keys()], signal);
    for (const each of all) {
      clues.push(...await cluesOf(each, inquiry.hasVolume, view, unexamined, signal));
    }
    return all;
  });
  const administrators = await withTimeout(
    TIMEOUT_MS,
    (signal) => findAdministrators(inquiry.hosts, view, queryWith(signal)),
  );
  const spreadClues = () => withSingleHomes(clues, administrators, view);
  const directoriesWith = (choices: Choices) =>
    directoriesOf(spreadClues(), choices, whyForeign, administrators);
  const dataIn = (all: Directory[]) => all.flatMap((it) => it.place === "volume" ? it.path : []);
  for (const path of dataIn(directoriesWith(inquiry.choices))) {
    clues.push(...await cluesBehindLinks(path, view));
  }
  const privateFiles = await privateFilesOf(services, view);
  const decisions = inquiry.decide(directoriesWith(inquiry.choices), privateFiles);
  const directories = directoriesWith(decisions);
  const data = dataIn(directories);
  const sharers = new Map<string, string[]>();
  for (const path of data.filter((each) => !view.isMounted(each))) {
    const others = await otherUsers(path, services, unexamined);
    if (others.length > 0) sharers.set(path, others);
  }
  const virtual = virtualAddresses(inquiry.addresses);
  const names = services.map(({ name }) => name);
  const homes = homesLeftLocal(spreadClues(), { ...decisions, data }, administrators);
  return {
    ...{ services: names, directories, sharers, administrators },
    copied: decisions.copy,
    ...comparisonOf(services, data, homes, declinedFiles(privateFiles, decisions.local)),
    namedAfterHost: [
      ...await namedAfterHost(data, view),
      ...await mentioningHost(decisions.copy, view),
    ],
    mounts: mountsInTheWay(data, foreign, table),
    ...await sortedLinks(linksTo(data, clues), data, view),
    usesDevice: services.some(({ settings }) => settings.some(({ text }) => DEVICE.test(text))),
    ...await testsOf(services, inquiry.addresses),
    needsAddress: services.some(bindsSingleAddresses),
    warnings: [
      ...unexamined,
      ...services.flatMap(weakEvidence),
      ...addressObstacles(services, virtual),
      ...await withTimeout(TIMEOUT_MS, (signal) => jobObstacles(services, data, signal)),
      ...mailboxObstacles(data),
      ...await withTimeout(
        TIMEOUT_MS,
        (signal) => dependencyObstacles(services, inquiry.groups, signal),
      ),
    ],
  };
}

/** An exception must not keep a setting from the other nodes, such as a certificate in a home. */
function comparisonOf(
  services: readonly Service[],
  data: readonly string[],
  localHomes: readonly string[],
  localFiles: readonly string[],
): Pick<Discovery, "settings" | "excepted"> {
  const settings = services.flatMap(({ files }) => files);
  const homes = services.some((each) => mayUseHomes(each, data)) ? localHomes : [];
  const excepted = [...homes, ...localFiles]
    .filter((path) => !settings.some((file) => isWithin(file, path)));
  return { settings, excepted };
}

/** Any mount below a directory, and a foreign one above it. */
function mountsInTheWay(
  data: readonly string[],
  foreign: ReadonlyMap<string, string>,
  table: readonly Mount[],
): string[] {
  return [...new Set([...foreign.keys(), ...table.map(({ path }) => path)])].filter((mount) =>
    data.some((path) =>
      isWithin(mount, path) && mount !== path || foreign.has(mount) && isWithin(path, mount)
    )
  );
}

async function sortedLinks(
  all: readonly string[],
  data: readonly string[],
  view: FileView,
): Promise<Pick<Discovery, "links" | "outerLinks">> {
  const [links, outerLinks]: [string[], string[]] = [[], []];
  for (const link of all) {
    const { path } = await view.resolve(link);
    (data.some((each) => isWithin(path, each)) ? links : outerLinks).push(link);
  }
  return { links, outerLinks };
}

/** The mount points that are never entered, because they may not respond, and what each one is. */
export function foreignMounts(
  groups: readonly GroupConfig[],
  table: readonly Mount[],
): Map<string, string> {
  return new Map([
    ...table.filter(({ type }) => NETWORK_TYPES.test(type))
      .map(({ path, type }) => [path, `it is on ${type}, which each node must mount`] as const),
    ...groups.flatMap(({ name, resources }) =>
      resources.flatMap((each) => mountPointOf(each) ?? []).map((path) =>
        [path, `it is on a mount of the group ${name}, so its use requires together_with`] as const
      )
    ),
  ]);
}

/** Keeps the given order, unless a unit must start after a later one. */
async function servicesOf(
  services: readonly string[],
  mounts: readonly string[],
  signal: AbortSignal,
): Promise<Service[]> {
  const waiting: Service[] = [];
  for (const name of services) {
    for (const unit of await unitsNamed(name, signal)) {
      const isKnown = waiting.some(({ units }) => units[0]!.Id === unit.Id);
      if (!isKnown) waiting.push(await examineService(unit, mounts, signal));
    }
  }
  const follows = (one: Service, other: Service) =>
    one !== other && one.units.flatMap(({ After }) => unitsIn(After))
      .some((id) => other.units.some(({ Id }) => Id === id));
  const ordered: Service[] = [];
  while (waiting.length > 0) {
    const next = waiting.findIndex((one) => !waiting.some((other) => follows(one, other)));
    ordered.push(...waiting.splice(Math.max(next, 0), 1));
  }
  return ordered;
}

async function testsOf(
  services: readonly Service[],
  addresses: readonly string[],
): Promise<Pick<Discovery, "health" | "endpoints">> {
  const [health, endpoints] = [new Map<string, string>(), new Set<string>()];
  for (const service of services) {
    const found = await probeService(service.name, addresses);
    if (found.health !== undefined) health.set(service.name, found.health);
    const endpoint = found.endpoint ?? connectionTest(service, virtualAddresses(addresses));
    // A firewall may well hide a database that is behind another service.
    const isBehind = isDatabase(service.name) && service !== services.at(-1);
    if (endpoint !== undefined && !isBehind) endpoints.add(endpoint);
  }
  return { health, endpoints: [...endpoints] };
}

/** A service in an unknown protocol is only connected to. Of several ports, a well-known one is for clients. */
function connectionTest(service: Service, virtual: readonly string[]): string | undefined {
  const host = virtual[0];
  if (host === undefined || schemesOfService(service.name).length > 0) return undefined;
  const ports = reachableListeners(service, [host]).filter(({ protocol }) => protocol === "tcp")
    .map(({ port }) => port).sort((a, b) => a - b);
  const port = ports.findLast((each) => each < 1024) ?? ports[0];
  return port === undefined ? undefined : `tcp://${formatEndpoint({ host, port })}`;
}

function weakEvidence({ name, units, processes, failure }: Service): string[] {
  const isUnseen = processes.length === 0 && units[0]!.Id.endsWith(".service");
  const state = isUp(units[0]!) ? "has no processes" : "is not running";
  return [
    ...isUnseen
      ? [
        `${name} ${state}, so it gets no health check, and only its unit, its packages and its ` +
        "settings show where its data are. Check the directories",
      ]
      : [],
    ...failure === undefined ? [] : [`The settings of ${name} were not all read: ${failure}`],
  ];
}

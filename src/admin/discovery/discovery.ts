/**
 * Finds out what a group needs for some services that run on this machine, for `bascule add` and
 * `bascule init`. It changes nothing.
 *
 * - `service.ts` examines each service with the parts of the profile and of the comparison.
 * - `clues.ts` collects the places of its files, and `directories.ts` decides about them.
 * - `probe.ts` finds the URLs at which it answers.
 * - `obstacles.ts` reports what would not work on another node.
 *
 * @module
 */
import { formatEndpoint } from "../../base/ip.ts";
import { acknowledgesUnflushed, schemesOfService } from "../../base/known_services.ts";
import { mountPointOf } from "../../config/constraints/kind_traits.ts";
import type { GroupConfig } from "../../config/types.ts";
import { isWithin, mountTable } from "../../os/disk/mount_table.ts";
import { withTimeout } from "../../os/process/timers.ts";
import { unitsIn } from "../../resource/systemd/systemctl.ts";
import { cluesOf } from "./clues.ts";
import {
  type Choices,
  type Clue,
  directoriesOf,
  type Directory,
  type ForeignTest,
} from "./directories.ts";
import {
  addressObstacles,
  dependencyObstacles,
  jobObstacles,
  otherWriters,
  reachableListeners,
} from "./obstacles.ts";
import { probeService, virtualAddresses } from "./probe.ts";
import { examineService, type Service, unitsNamed } from "./service.ts";

const TIMEOUT_MS = 300_000;
const NETWORK_TYPES =
  /^(nfs\d?|cifs|smb\d|ceph|fuse\..*|9p|afs|lustre|ocfs2|gfs2|virtiofs|autofs)$/;

/** What to examine. */
export interface Inquiry {
  /** The names of units or packages. */
  readonly services: readonly string[];
  /** The virtual IP addresses, as they were typed. */
  readonly addresses: readonly string[];
  /** The groups that the cluster already has. */
  readonly groups: readonly GroupConfig[];
  /** Returns the administrator's choices, and may ask about the open ones among the directories. */
  decide(directoriesWith: (choices: Choices) => Directory[]): Choices;
}

/** The parts of a group, and what the administrator must know about it. */
export interface Discovery {
  /** In start order. */
  readonly services: readonly string[];
  readonly directories: readonly Directory[];
  readonly health: ReadonlyMap<string, string>;
  readonly endpoints: readonly string[];
  /** Whether a service binds to a virtual IP address, which must then start before it. */
  readonly needsAddress: boolean;
  /** The services that acknowledge a file before it is durable. */
  readonly unflushed: readonly string[];
  /** The other services that write to a directory of the volume, by directory. */
  readonly sharers: ReadonlyMap<string, readonly string[]>;
  /** Sentences without their final period. */
  readonly warnings: readonly string[];
}

/** Rejects with a {@linkcode CommandError} if a service does not exist. */
export async function discover(inquiry: Inquiry): Promise<Discovery> {
  const whyForeign = await foreignTest(inquiry.groups);
  const { services, clues } = await withTimeout(TIMEOUT_MS, async (signal) => {
    const services = await servicesOf(inquiry, signal);
    const clues: Clue[] = [];
    for (const each of services) clues.push(...await cluesOf(each, whyForeign, signal));
    return { services, clues };
  });
  const directoriesWith = (choices: Choices) => directoriesOf(clues, choices, whyForeign);
  const directories = directoriesWith(inquiry.decide(directoriesWith));
  const data = directories.filter(({ place }) => place === "volume").map(({ path }) => path);
  const sharers = new Map<string, string[]>();
  for (const path of data) {
    const others = await otherWriters(path, services);
    if (others.length > 0) sharers.set(path, others);
  }
  const virtual = virtualAddresses(inquiry.addresses);
  const names = services.map(({ name }) => name);
  return {
    ...{ services: names, directories, sharers },
    ...await testsOf(services, inquiry.addresses),
    needsAddress: services.some(({ profile }) =>
      profile.listeners.some(({ address }) => virtual.includes(address))
    ),
    unflushed: names.filter(acknowledgesUnflushed),
    warnings: [
      ...services.flatMap(weakEvidence),
      ...addressObstacles(services, virtual),
      ...await withTimeout(TIMEOUT_MS, (signal) => jobObstacles(services, data, signal)),
      ...await dependencyObstacles(services),
    ],
  };
}

async function foreignTest(groups: readonly GroupConfig[]): Promise<ForeignTest> {
  const table = await mountTable();
  return (path) => {
    const group = groups.find(({ resources }) =>
      resources.some((each) => isWithin(path, mountPointOf(each) ?? "\0"))
    );
    if (group) return `it is on a mount of the group ${group.name}, so add together_with`;
    const type = table.findLast((mount) => isWithin(path, mount.path))?.type ?? "";
    return NETWORK_TYPES.test(type) ? `it is on ${type}, which each node must mount` : undefined;
  };
}

/** Keeps the given order, unless a unit must start after a later one. */
async function servicesOf({ services, groups }: Inquiry, signal: AbortSignal): Promise<Service[]> {
  const mounts = groups.flatMap(({ resources }) =>
    resources.flatMap((it) => mountPointOf(it) ?? [])
  );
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
    if (endpoint !== undefined) endpoints.add(endpoint);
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
  const isStopped = processes.length === 0 && units[0]!.Id.endsWith(".service");
  return [
    ...isStopped
      ? [
        `${name} is not running, so it has no health check, and only its unit, its packages and ` +
        "its settings show where its data are. Check the directories, or start it and try again",
      ]
      : [],
    ...failure === undefined ? [] : [`The settings of ${name} were not all read: ${failure}`],
  ];
}

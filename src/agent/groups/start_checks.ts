/** The rows of the table of host checks that decide whether a node is ready for a group. */
import { volumesOf } from "../../cluster/queries.ts";
import { constraintsOf } from "../../config/constraints/constraints.ts";
import type { Config, GroupConfig, VolumeConfig } from "../../config/types.ts";
import { EVERYWHERE, type HostCheck } from "../../resource/host/host_check.ts";
import { whyNoNbdModuleAsync } from "../../resource/host/nbd_module.ts";
import { backingDisksOf, startChecks, TIMEOUT_MS } from "../../resource/host/prerequisites.ts";
import { providersOf } from "../../resource/preflight.ts";
import { takenServicePorts } from "../../resource/strays/port_holders.ts";
import type { ProfileWatch } from "../profiles/profile_watch.ts";
import { tlsProblem, unknownOwners } from "../volumes/export_access.ts";
import { takenPort, type VolumePorts } from "./volume_control.ts";

/** Other processes cannot tell the agent's own ports and access rights from those of others. */
const IN_AGENT = { agent: "fault" } as const;

/** The observations of the groups' services. */
export type Profiles = Pick<ProfileWatch, "store" | "virtualAddresses" | "isRunning">;

/** What only the running agent knows. */
export interface AgentView extends Pick<VolumePorts, "health"> {
  readonly node: string;
  readonly config: Config;
  readonly isBeforeMove: boolean;
  readonly profiles: Profiles | undefined;
  runsElsewhere(group: string): boolean;
  /** Receives the problem of each export's TLS files, which also matters on the active node. */
  tlsChecked(volume: string, problem: string | null): void;
}

/** The rows for one group. The first comes first because its result is needed in any case. */
export function groupChecks(group: GroupConfig, agent: AgentView): HostCheck[] {
  const { name, resources } = group;
  const { node, config, isBeforeMove } = agent;
  const exported = volumesOf(group, config.volumes);
  const used = config.volumes.filter((volume) =>
    resources.some((each) => "volume" in each && each.volume === volume.name)
  );
  return [
    { name: "the TLS files", places: IN_AGENT, run: () => tlsProblems(exported, agent) },
    ownerCheck(exported),
    moduleCheck(used),
    {
      name: "the ports of the exports",
      places: IN_AGENT,
      cause: "port-taken",
      run: () => Promise.all(exported.map(({ name }) => takenPort(agent, config.volumes, name))),
    },
    ...startChecks(resources, node, {
      group: name,
      isBeforeMove,
      isInBackground: true,
      providers: providersOf(config.groups, name, node),
      backingDisks: backingDisksOf(config.volumes, node),
      storage: config,
      runsElsewhere: () => agent.runsElsewhere(name),
    }),
    servicePortCheck(group, config, agent.profiles),
  ];
}

/** The row for the ports on which the group's services listened when they last ran on any node. */
export function servicePortCheck(
  { name, resources }: GroupConfig,
  { groups }: Config,
  profiles: Profiles | undefined,
): HostCheck {
  const run = (signal: AbortSignal) => {
    const profile = profiles?.store.of(name);
    if (profiles === undefined || profile === undefined || profiles.isRunning(name)) return [];
    const staying = () => {
      // The placement decides about these groups together, so they make room for each other.
      const { placed } = constraintsOf(groups, name);
      return groups.filter((each) => !placed.includes(each.name) && profiles.isRunning(each.name))
        .flatMap((each) => profiles.store.of(each.name)?.services ?? [])
        .flatMap(({ listeners }) => listeners);
    };
    const virtual = profiles.virtualAddresses;
    return takenServicePorts({ profile, resources, virtual, staying }, signal);
  };
  const timeout = TIMEOUT_MS.patient;
  return { name: "the ports of its services", places: IN_AGENT, cause: "port-taken", timeout, run };
}

/** The row for the accounts that own the sockets of exports. */
export function ownerCheck(volumes: readonly VolumeConfig[]): HostCheck {
  const run = () => unknownOwners(volumes);
  return { name: "the owners of the exports", places: EVERYWHERE, needs: { software: true }, run };
}

/** The row for the kernel module that the block devices of these volumes need. */
export function moduleCheck(volumes: readonly VolumeConfig[]): HostCheck {
  const first = volumes.find(({ device }) => device !== undefined);
  return {
    name: "the nbd module",
    about: `the device of volume ${first?.name}: `,
    places: first === undefined ? {} : EVERYWHERE,
    run: async () => [await whyNoNbdModuleAsync()],
  };
}

async function tlsProblems(
  volumes: readonly VolumeConfig[],
  agent: AgentView,
): Promise<(string | null)[]> {
  // If a file system hangs, this read waits for it without blocking the heartbeats.
  const paths = volumes.flatMap((volume) => Object.values<string>({ ...volume.export.tcp?.tls }));
  await Promise.allSettled(paths.map((path) => Deno.readFile(path)));
  return volumes.map((volume) => {
    const problem = tlsProblem(volume, agent.node);
    agent.tlsChecked(volume.name, problem);
    return problem;
  });
}

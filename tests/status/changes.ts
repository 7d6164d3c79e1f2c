/** Builds variants of a healthy status document, and evaluates them. */
import { healthOf } from "../../src/status/health/health.ts";
import type {
  GroupStatus,
  NodeStatus,
  StatusDocument,
  VolumeStatus,
} from "../../src/status/types.ts";
import { HEALTHY as WELL, RUNNING } from "./fixtures.ts";

/** The keys in which a document differs from that of a healthy cluster. */
export type Change = Partial<StatusDocument>;

/** Returns the verdict and the ids of the problems. */
export const ids = (change: Change) => {
  const { verdict, problems } = healthOf({ ...WELL, ...change });
  return [verdict, ...problems.map(({ id }) => id)].join(" ");
};
/** Returns the most severe problem. */
export const first = (change: Change) => healthOf({ ...WELL, ...change }).problems[0]!;
/** Returns the commands of each remedy of the most severe problem. */
export const commands = (change: Change) =>
  first(change).remedies.map(({ steps }) =>
    steps.flatMap(({ node, command }) => command === null ? [] : `${node}: ${command}`).join("; ")
  );

/** Changes nodes, by name. */
export const node = (changes: Record<string, Partial<NodeStatus>>): Change => ({
  nodes: WELL.nodes.map((each) => ({ ...each, ...changes[each.name] })),
});
/** Changes the group. */
export const group = (change: Partial<GroupStatus>) => ({
  groups: [{ ...WELL.groups[0]!, ...change }],
});
/** Changes the volume. */
export const volume = (change: Partial<VolumeStatus>) => ({
  volumes: [{ ...WELL.volumes[0]!, ...change }],
});
/** Changes the peer of the volume. */
export const peer = (change: object) => ({ peers: [{ ...WELL.volumes[0]!.peers[0]!, ...change }] });
/** Changes the quorum. */
export const quorum = (change: Partial<StatusDocument["quorum"]>) => ({
  quorum: { ...WELL.quorum, ...change },
});
/** Changes the state of the configuration. */
export const config = (change: Partial<typeof RUNNING>) => ({ config: { ...RUNNING, ...change } });

/** Gives the group a single resource. */
export const resource = (change: Partial<GroupStatus["resources"][number]>) =>
  group({ resources: [{ id: "process:s", kind: "process", state: "running", ...change }] });

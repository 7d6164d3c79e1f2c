/** Describes what `bascule shutdown` is going to do, from the status document alone. */
import { isActiveNode } from "../../status/health/survey.ts";
import type { ShutdownAction } from "../../protocol/shutdown_plan.ts";
import type { GroupStatus, StatusDocument } from "../../status/types.ts";

const VERBS: Readonly<Record<ShutdownAction, string>> = {
  stop: "Stop the agent on",
  poweroff: "Power off",
  reboot: "Reboot",
};

/** A replica that is reachable and usable, but does not have every write yet. */
export interface Lag {
  readonly volume: string;
  readonly node: string;
}

/** The replicas that are expected to catch up without an administrator. */
export function laggingReplicas(status: StatusDocument): Lag[] {
  return status.volumes.flatMap(({ name, upToDate, peers, role, disk, split, standAlone }) => {
    if (split !== undefined || standAlone !== undefined || upToDate.length === 0) return [];
    if (!upToDate.some((node) => isReachable(status, node))) return [];
    const replicas = role === "Unknown" ? peers : [{ node: status.node, disk }, ...peers];
    return replicas
      .filter(({ node, disk }) =>
        !upToDate.includes(node) && disk !== "Diskless" && isReachable(status, node)
      )
      .map(({ node }) => ({ volume: name, node }));
  });
}

/** The numbered steps of the shutdown, followed by warnings. */
export function shutdownSteps(
  status: StatusDocument,
  all: boolean,
  action: ShutdownAction,
  awaitsResync: boolean,
): string[] {
  const nodes = status.nodes.filter(({ name }) =>
    all ? isReachable(status, name) : name === status.node
  );
  const groups = status.groups.filter(({ owner }) => nodes.some(({ name }) => name === owner));
  const rank = ({ name, role }: StatusDocument["nodes"][number]) =>
    role === "witness" ? 2 : isActiveNode(groups, name) ? 1 : 0;
  const steps = [
    ...(awaitsResync ? laggingReplicas(status) : []).map(({ volume, node }) =>
      `Wait until the replica of volume ${volume} on ${node} is in sync.`
    ),
    ...groups.map((group) => groupStep(status, group, all)),
    ...nodes.toSorted((a, b) => rank(a) - rank(b)).map((node) =>
      `${VERBS[action]} ${node.name} (${["passive node", "active node", "witness"][rank(node)]}).`
    ),
  ];
  const maintenance = status.maintenance && groups.length > 0
    ? [
      "WARNING: maintenance mode stays on, so the stopped groups do not start again until you " +
      'run "bascule maintenance off" on any node.',
    ]
    : [];
  return [
    ...steps.map((step, index) => `${index + 1}. ${step}`),
    ...warnings(status, all),
    ...maintenance,
  ];
}

function groupStep(status: StatusDocument, group: GroupStatus, all: boolean): string {
  const resources = group.resources.map(({ id }) => id).toReversed().join(", ");
  const stop = `Stop group ${group.name} on ${group.owner}: ${resources}.`;
  if (all || group.instanceOf !== undefined) return stop;
  const others = (group.candidates ?? []).filter(({ node }) => node !== group.owner);
  const next = others.find(({ against }) => against === null);
  if (next !== undefined && !status.maintenance) return `${stop} It moves to ${next.node}.`;
  const reasons = status.maintenance
    ? "the cluster is in maintenance mode"
    : others.map(({ node, against }) => `${node} ${against}`).join("; ") ||
      "no other node is configured for it";
  return `${stop} WARNING: no other node can run it now, because ${reasons}.`;
}

function warnings(status: StatusDocument, all: boolean): string[] {
  const { node, nodes, quorum: { mode, votes, expected } } = status;
  if (all) {
    return nodes.filter(({ name }) => !isReachable(status, name)).map(({ name }) =>
      `WARNING: ${name} is unreachable. If it is running, it will not be shut down.`
    );
  }
  return mode === "majority" && 2 * (votes - 1) <= expected
    ? [
      `WARNING: without ${node}, only ${votes - 1} of ${expected} votes remain. The cluster has ` +
      "no quorum then, and groups on other nodes may stop.",
    ]
    : [];
}

function isReachable({ nodes }: StatusDocument, node: string): boolean {
  return nodes.some(({ name, state }) => name === node && state !== "offline");
}

/** Describes what `bascule shutdown` is going to do, and judges how it has ended. */
import { CommandError } from "../../base/exit.ts";
import type { JournalEntry } from "../../status/journal_entries.ts";
import { type Outage, outagesOf, outageText } from "../../status/health/command_forecast.ts";
import { afterResyncs, laggingReplicas } from "../../status/lagging_replicas.ts";
import { isActiveNode } from "../../status/health/survey.ts";
import type { ShutdownAction } from "../../protocol/shutdown_plan.ts";
import type { GroupStatus, StatusDocument } from "../../status/types.ts";

const VERBS: Readonly<Record<ShutdownAction, string>> = {
  stop: "Stop the agent on",
  poweroff: "Power off",
  reboot: "Reboot",
};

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
  const later = awaitsResync ? afterResyncs(status) : status;
  const outages = all ? [] : outagesOf(later, { type: "shutdown", node: status.node });
  const groups = later.groups.filter(({ owner }) => nodes.some(({ name }) => name === owner));
  const rank = ({ name, role }: StatusDocument["nodes"][number]) =>
    role === "witness" ? 2 : isActiveNode(groups, name) ? 1 : 0;
  const steps = [
    ...(awaitsResync ? laggingReplicas(status) : []).map(({ volume, node }) =>
      `Wait until the replica of volume ${volume} on ${node} is in sync.`
    ),
    ...groups.map((group) => groupStep(group, all, outages)),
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
    ...outages.map((each) => `WARNING: ${outageText([each])}.`),
    ...warnings(status, all),
    ...maintenance,
  ];
}

function groupStep(
  group: GroupStatus,
  all: boolean,
  outages: readonly Outage[],
): string {
  const resources = group.resources.map(({ id }) => id).toReversed().join(", ");
  const stop = `Stop group ${group.name} on ${group.owner}: ${resources}.`;
  if (all || outages.some((each) => each.group === group.name)) return stop;
  const next = group.candidates?.find(({ node, against }) =>
    node !== group.owner && against === null
  );
  return next === undefined ? stop : `${stop} It moves to ${next.node}.`;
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
      `WARNING: without ${node}, only ${votes - 1} of ${expected} votes remain, so the cluster ` +
      "has no quorum.",
    ]
    : [];
}

function isReachable({ nodes }: StatusDocument, node: string): boolean {
  return nodes.some(({ name, state }) => name === node && state !== "offline");
}

/** Throws if the events of a shutdown show that the agent gave up waiting for a group to stop. */
export function assertStopped(events: readonly JournalEntry[]): void {
  const left = events.find(({ rule, known }) => rule === "shutdown-unreleased" && known.running);
  if (left === undefined) return;
  throw new CommandError(`${left.text}. Run "bascule events" on ${left.node} for the cause`);
}

/** Plans the starts, restarts and stops of agents. */
import { listed } from "../../../base/format.ts";
import { restartKind, survivesRestart } from "../../../config/changes/restart_kind.ts";
import { isActiveNode } from "../../../status/health/survey.ts";
import type { StatusDocument } from "../../../status/types.ts";
import type { HostFacts, Pending } from "../facts.ts";
import type { Step, Work } from "../steps.ts";
import { interruptedByReturn, interruptedOn, uncontrolled } from "./interruptions.ts";
import { type Situation, step } from "./situation.ts";

/**
 * Starts the agents that are not running, before and after the take-over of the services. A setup keeps
 * its outage short: a witness runs no service and starts before it, and the data nodes start together.
 */
export function startSteps(
  situation: Situation,
  { isSetUp, taken = [] }: Pending,
): { before: Step[]; after: Step[] } {
  const { config, hosts, statuses } = situation;
  // The other nodes can serve while the command waits for the administrator.
  const rank = ({ service }: HostFacts) => Number(service === "manual");
  const due = hosts.filter((host) => host.status === null).sort((a, b) => rank(a) - rank(b));
  // Only its own agent stops these, so a majority without that agent could start a second copy.
  const hasLeftovers = hosts.some(({ strays, addresses = [] }) =>
    strays.length + addresses.length > 0
  );
  const isHurried = isSetUp === true && statuses.length === 0 && !hasLeftovers &&
    taken.some(({ wasRunning }) => wasRunning);
  const isEarly = ({ node, service }: HostFacts) =>
    isHurried && service !== "manual" && config.nodes.some((it) => it.name === node && it.witness);
  return {
    before: due.filter(isEarly).flatMap((host) => stepsToStart(situation, host, false)),
    after: due.filter((host) => !isEarly(host))
      .flatMap((host) => stepsToStart(situation, host, isHurried)),
  };
}

function stepsToStart(situation: Situation, host: HostFacts, together: boolean): Step[] {
  const { node, hasVoted, service, waitingAgent } = host;
  if (service !== "manual") situation.requireStartable(node);
  const joins = situation.status?.nodes.every(({ name }) => name !== node);
  if (joins && hasVoted && situation.unfinished === undefined) {
    situation.obstacles.push(
      `${node} has been a voter before. Move voter.log and voter.mark out of its state directory`,
    );
  }
  const work: Work = service === "manual"
    ? { action: "await-agent" }
    : { action: "start-agent", ...together && { together } };
  return [
    // It may have started with another configuration or key.
    ...waitingAgent ? [step(node, { action: "retire-agent" })] : [],
    ...upgradeSteps(host),
    step(node, work, [
      ...uncontrolled(situation, host, host.strays),
      ...interruptedByReturn(situation, node),
    ]),
  ];
}

/** Restarts the agents that cannot take the change while they run, with the active nodes last. */
export function restartSteps(situation: Situation): Step[] {
  const { hosts, status, obstacles, skipped } = situation;
  const rank = (node: string) =>
    isCutOff(situation.statuses, node) ? -1 : Number(isActiveNode(status?.groups ?? [], node));
  const due = hosts.filter(({ node, status, upgrade }) =>
    situation.differences(node).restart.length > 0 ||
    status && upgrade?.isOurs && (upgrade.differs || upgrade.isStale)
  )
    .sort((a, b) => rank(a.node) - rank(b.node));
  if (due.length > 0 && skipped.length > 0) {
    obstacles.push(
      `This change restarts agents, which could stop the cluster without ${listed(skipped)}. ` +
        "Apply it when all nodes are up",
    );
  }
  const stopped: string[] = [];
  return due.flatMap((host) => {
    const { node, status } = host;
    // An agent that needs a restart takes its other changes only then.
    const { live, restart } = situation.differences(node).changes;
    const changes = [...live, ...restart];
    const inPlace = restartKind(status!.quorum.mode, changes) !== "switchover" && rank(node) >= 0 &&
      keepsGroups(situation, host) &&
      ![node, ...stopped].some((each) => hasNbdClients(situation.host(each)!.status!));
    if (inPlace) return [...upgradeSteps(host), step(node, { action: "restart-agent", inPlace })];
    situation.requireStartable(node);
    // The groups of the nodes that were restarted earlier may have moved to this node.
    stopped.push(node);
    return [
      ...upgradeSteps(host),
      step(node, { action: "restart-agent", inPlace }, interruptedOn(situation, stopped)),
    ];
  });
}

/** Whether a passive node is outside the quorum of the others, which therefore cannot miss it. */
export function isCutOff(statuses: readonly StatusDocument[], node: string): boolean {
  return statuses.some(({ quorum }) => quorum.have) &&
    statuses.every((it) => !isActiveNode(it.groups, node) && (it.node !== node || !it.quorum.have));
}

/** Applies the rule by which the agent decides whether it can adopt its groups after a restart. */
function keepsGroups(situation: Situation, { node, status }: HostFacts): boolean {
  const running = situation.known(status!.config?.running)?.config;
  return (running?.groups ?? []).every((group) =>
    !situation.activeGroups.some(({ name, owner }) => name === group.name && owner === node) ||
    survivesRestart(group, node, running!, situation.config)
  );
}

function upgradeSteps({ node, upgrade }: HostFacts): Step[] {
  if (!upgrade?.isOurs || !upgrade.differs) return [];
  return [step(node, { action: "upgrade-program", version: upgrade.version })];
}

/** Names the nodes that `--upgrade` must leave to their package manager. */
export function upgradeNotes({ hosts }: Situation): string[] {
  return hosts.filter(({ upgrade }) => upgrade?.isOurs === false).map(({ node }) =>
    `${node} is NOT upgraded, because its bascule was not installed by this command. Upgrade its package`
  );
}

/** An agent refuses to restart in place while it has clients other than its own devices. */
function hasNbdClients({ volumes }: StatusDocument): boolean {
  return volumes.some(({ clients = 0, device }) => clients > (device === undefined ? 0 : 1));
}

/** Whether a node runs a group or has an up-to-date replica, and so cannot be removed yet. */
export function isUsed(status: StatusDocument | undefined, node: string): boolean {
  const { groups = [], volumes = [] } = status ?? {};
  return groups.some(({ owner }) => owner === node) ||
    volumes.some(({ upToDate }) => upToDate.includes(node));
}

/**
 * Stops the agents of removed nodes. A node with a group or a replica must stop before the push.
 * Any other node keeps its vote until afterwards.
 */
export function retireSteps(situation: Situation): { before: Step[]; after: Step[] } {
  const { config, status, leaving, obstacles, notes } = situation;
  const stays = (node: string) => config.nodes.some(({ name }) => name === node);
  for (const { name, state } of status?.nodes ?? []) {
    if (stays(name) || leaving.some((each) => each.name === name)) continue;
    const text = `Stop and disable the agent on the removed node ${name}`;
    if (state !== "offline" && isUsed(status, name)) {
      obstacles.push(`${text}, which ssh cannot reach`);
    } else notes.push(`${text}, unless that has been done or the machine is gone`);
  }
  for (const { name, upToDate } of status?.volumes ?? []) {
    const { replicas } = config.volumes.find((each) => each.name === name) ?? {};
    if (!replicas || replicas.some(({ node }) => upToDate.includes(node))) continue;
    if (!status?.nodes.some((node) => upToDate.includes(node.name))) continue;
    obstacles.push(
      `volume ${name}: the change would remove every up-to-date replica (${listed(upToDate)})`,
    );
  }
  const steps = leaving.map(({ name }) =>
    step(name, { action: "retire-agent" }, interruptedOn(situation, [name]))
  );
  const before = steps.filter(({ node }) => isUsed(status, node));
  if (before.length > 0 && 2 * (status!.quorum.votes - before.length) <= status!.quorum.expected) {
    obstacles.push(
      `The cluster would lose its quorum without ${listed(before.map(({ node }) => node))}. ` +
        "Start the other nodes first, and remove one node at a time",
    );
  }
  return { before, after: steps.filter(({ node }) => !isUsed(status, node)) };
}

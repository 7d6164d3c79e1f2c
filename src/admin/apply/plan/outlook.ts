/**
 * Predicts where each group will run after a plan, and whether it can fail over. It asks the forecast
 * of `bascule health` about the cluster that the plan would leave.
 */
import { transitionOf } from "../../../config/constraints/group_transition.ts";
import { isInstance } from "../../../config/constraints/instances.ts";
import type { GroupConfig } from "../../../config/types.ts";
import { identityOf } from "../../../protocol/layout.ts";
import { Aftermath } from "../../../status/health/aftermath.ts";
import type { Excuse } from "../../../status/health/objections.ts";
import { isStoppedByOperator, Survey } from "../../../status/health/survey.ts";
import type { GroupStatus, StatusDocument } from "../../../status/types.ts";
import type { Outlook, Step } from "../steps.ts";
import { excusedBy, plannedStatus } from "./planned_status.ts";
import { sidesOf, stateOf } from "./sides.ts";
import { groupOfVolume, type Situation } from "./situation.ts";

/** The outlook of every group after these steps. Adds an obstacle for a service that would stay down. */
export function outlookOf(situation: Situation, steps: readonly Step[]): Outlook[] {
  const excuses = excusedBy(situation, steps);
  // The run waits for the quorum, and stops agents cleanly.
  const whileRunning: Excuse = (code, node, group) =>
    code === "quorum" || code === "fence" || excuses(code, node, group);
  let document = startingPoint(situation, steps, whileRunning);
  for (const step of steps.filter((it) => it.action === "restart-agent" && !it.inPlace)) {
    document = settle(settle(document, whileRunning), whileRunning, step.node);
  }
  const last = Aftermath.settled(new Survey(document), whileRunning);
  const survey = new Survey(settle(document, whileRunning));
  return survey.document.groups.map((group, index) => {
    const { name } = group;
    const node = group.state === "running" ? group.owner : null;
    const outlook = { group: name, node, failsOverTo: null };
    if (isStopped(situation, name)) {
      return { ...outlook, node: null, reason: "an administrator has stopped it" };
    }
    const arriving = document.groups[index]!;
    if (node === null || !isInstance(name) && !last.serves(arriving)) {
      const reason = isInstance(name) ? last.whyUnplaced(arriving) : last.reason(arriving);
      requireDispensable(situation, situation.config.groups[index]!, reason);
      return { ...outlook, node: null, reason };
    }
    if (isInstance(name)) return { ...outlook, reason: null };
    const failover = Aftermath.ofFailure(survey, { kind: "node", node }, excuses);
    return failover.serves(group)
      ? { ...outlook, failsOverTo: failover.nodeOf(group)!, reason: null }
      : { ...outlook, reason: failover.reason(group) };
  });
}

function requireDispensable(situation: Situation, group: GroupConfig, reason: string): void {
  if (!isServing(situation, group) || situation.choices.provenance?.undoes) return;
  situation.obstacles.push(
    `group ${group.name} would stay down, because ${reason}. Remove the cause. If you intend this, ` +
      'stop the service with "bascule stop GROUP" first',
  );
}

/** The cluster at the moment of the push. The groups that will move or start have no node yet. */
function startingPoint(
  situation: Situation,
  steps: readonly Step[],
  excuses: Excuse,
): StatusDocument {
  const planned = plannedStatus(situation, steps);
  const at = nodesAtFirst(situation, steps);
  const forecast = Aftermath.settled(new Survey(planned), excuses);
  const groups = planned.groups.map((group, index): GroupStatus => {
    const { prefer, failback, candidates: nodes } = situation.config.groups[index]!;
    const { name, movedTo, candidates = [] } = group;
    const order = [movedTo, ...prefer, ...nodes];
    const ranked = candidates.toSorted((a, b) => order.indexOf(a.node) - order.indexOf(b.node));
    const free: GroupStatus = { ...group, state: "stopped", candidates: ranked };
    const best = forecast.takers(free)[0];
    const node = at.get(name);
    const isDrawn = best !== undefined && best !== node &&
      (best === movedTo || failback === "now" && prefer.includes(best));
    const stays = node !== undefined && nodes.includes(node) && !isDrawn;
    return stays ? { ...free, owner: node, state: "running" } : free;
  });
  return { ...planned, groups };
}

function nodesAtFirst(situation: Situation, steps: readonly Step[]): Map<string, string> {
  const { config, running, activeGroups } = situation;
  const at = new Map(activeGroups.map(({ name, owner }) => [name, owner!]));
  // A group that must stop for the change starts again on its preferred node.
  for (const group of running?.groups ?? []) {
    if (transitionOf(running!, config, group).stops) at.delete(group.name);
  }
  // A new volume ties its group to the node that has its first content.
  const seeds = [
    ...config.volumes.flatMap((volume) => sidesOf(situation, volume))
      .filter((side) => ["adopted", "formatted"].includes(stateOf(side))),
    ...steps.flatMap((it) =>
      "disk" in it && ["adopt", "format", "restore"].includes(it.action) ? [it] : []
    ),
  ];
  for (const { volume, node } of seeds) at.set(groupOfVolume(config, volume)?.name ?? "", node);
  return at;
}

/** The document when every group has reached its node, without the node that is `absent`. */
function settle(document: StatusDocument, excuses: Excuse, absent?: string): StatusDocument {
  const failure = absent === undefined ? undefined : { kind: "node", node: absent } as const;
  const after = Aftermath.settled(new Survey(document), excuses, failure);
  const groups = document.groups.map((group): GroupStatus => {
    const owner = after.nodeOf(group);
    return owner === undefined
      ? { ...group, state: "stopped" }
      : { ...group, owner, state: "running" };
  });
  return { ...document, groups };
}

function isStopped({ status }: Situation, group: string): boolean {
  return status?.groups.some((each) => each.name === group && isStoppedByOperator(each)) ?? false;
}

/** Whether a part of the group runs now: under its name, in another group, or outside the cluster. */
function isServing(situation: Situation, { name, resources }: GroupConfig): boolean {
  const { activeGroups, hosts } = situation;
  if (activeGroups.some((each) => each.name === name)) return true;
  if (isInstance(name)) return false;
  // A resource that changes its group has already stopped when the last stage is planned.
  const running = (situation.beforeStages?.config ?? situation.running)?.groups
    .filter((group) => activeGroups.some((each) => each.name === group.name))
    .flatMap((group) => group.resources).filter(({ kind }) => kind !== "attachment").map(
      identityOf,
    );
  const outside = hosts.flatMap(({ services }) => services).filter(({ active }) => active);
  return resources.some((it) =>
    running?.includes(identityOf(it)) || outside.some(({ id }) => id === it.id)
  );
}

/**
 * Predicts where each group will run, and whether it can fail over. It combines the objections that
 * the agents report with the function by which they place their groups.
 */
import { constraintsOf } from "../../../config/constraints/constraints.ts";
import { transitionOf } from "../../../config/constraints/group_transition.ts";
import { isInstance } from "../../../config/constraints/instances.ts";
import { place, type Places } from "../../../config/constraints/placement.ts";
import type { GroupConfig } from "../../../config/types.ts";
import { identityOf } from "../../../protocol/layout.ts";
import { isStoppedByOperator } from "../../../status/health/survey.ts";
import type { Outlook, Step } from "../steps.ts";
import { sidesOf, stateOf } from "./sides.ts";
import { groupOfVolume, type Situation } from "./situation.ts";

/** The outlook of every group after these steps. Adds an obstacle for a service that would stay down. */
export function outlookOf(situation: Situation, steps: readonly Step[]): Outlook[] {
  const places = placesAfter(situation, steps);
  return situation.config.groups.map((group) => {
    const { name } = group;
    const node = places.get(name) ?? null;
    const outlook = { group: name, node, failsOverTo: null };
    if (isStopped(situation, name)) {
      return { ...outlook, reason: "an administrator has stopped it" };
    }
    if (node === null) {
      const reason = reasonsAgainst(situation, group, group.candidates);
      if (isServing(situation, group) && !situation.choices.provenance?.undoes) {
        situation.obstacles.push(
          `group ${name} would stay down, because ${reason}. Remove the cause. If you intend this, ` +
            'stop the service with "bascule stop GROUP" first',
        );
      }
      return { ...outlook, reason };
    }
    if (isInstance(name)) return { ...outlook, reason: null };
    const heir = placed(situation, places, node).get(name);
    const others = group.candidates.filter((each) => each !== node);
    const reason = heir ? whyNoQuorum(situation) : reasonsAgainst(situation, group, others);
    return { ...outlook, failsOverTo: reason === null ? heir! : null, reason };
  });
}

function placesAfter(situation: Situation, steps: readonly Step[]): Places {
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
  let places = placed(situation, at);
  for (const step of steps.filter((it) => it.action === "restart-agent" && !it.inPlace)) {
    places = placed(situation, placed(situation, places, step.node));
  }
  return places;
}

/** Places the groups, which are now on the nodes `at`, without the node that is `lost`. */
function placed(situation: Situation, at: Places, lost?: string): Places {
  const { config: { groups }, status } = situation;
  const requestOf = (name: string) => {
    const group = groups.find((each) => each.name === name)!;
    const nodes = [...new Set([...group.prefer, ...group.candidates])].filter((node) =>
      node !== lost && group.candidates.includes(node) && !isStopped(situation, name) &&
      objectionTo(situation, group, node) === null
    );
    const failsBack = group.failback === "now" && group.prefer.includes(nodes[0] ?? "");
    const wanted = status?.groups.find((each) => each.name === name)?.movedTo ?? undefined;
    return {
      name,
      ...constraintsOf(groups, name),
      nodes,
      at: at.get(name),
      leaves: failsBack,
      wanted,
    };
  };
  return new Map(
    groups.flatMap(({ name }) => [...place(constraintsOf(groups, name).placed.map(requestOf))]),
  );
}

/** Why a node cannot run a group once the plan has been carried out and the resyncs have ended. */
function objectionTo(
  { status, skipped, survey }: Situation,
  group: GroupConfig,
  node: string,
): string | null {
  if (skipped.includes(node)) return "is skipped";
  const { state, unfit, checks = {} } = status?.nodes.find(({ name }) => name === node) ?? {};
  if (state === "standby") return "is in standby mode";
  const present = status?.groups.find(({ name }) => name === group.name);
  const { objection, against } = present?.candidates?.find((each) => each.node === node) ?? {};
  // The run lifts the bans of a group that is down.
  if (objection?.code === "banned" && present!.state === "running") return against!;
  if (unfit) return `cannot run any group (${unfit})`;
  const failed = group.checks?.find(({ name, weight }) => {
    const tried = survey.checks?.find((it) => it.node === node && it.check === name);
    return weight === undefined && (tried ? tried.failure !== null : checks[name] === false);
  });
  return failed ? `fails the required check ${failed.name}` : null;
}

function reasonsAgainst(
  situation: Situation,
  group: GroupConfig,
  nodes: readonly string[],
): string {
  const tie = "is ruled out by together_with or never_with";
  return nodes.map((node) => `${node} ${objectionTo(situation, group, node) ?? tie}`).join(
    " and ",
  ) ||
    "no other node is configured to run it";
}

function whyNoQuorum({ config: { cluster, nodes }, skipped }: Situation): string | null {
  const isKept = cluster.quorum !== "majority" ||
    2 * (nodes.length - skipped.length - 1) > nodes.length;
  return isKept ? null : "the remaining nodes would have no quorum";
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

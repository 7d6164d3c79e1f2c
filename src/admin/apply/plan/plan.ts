/**
 * The planner of `bascule apply`. It is a pure function of the configuration and the state of the
 * nodes, so any node can continue an interrupted run by planning again.
 *
 * Disks and mount points are prepared before the file is copied, because an agent that restarts
 * uses the file that it finds.
 *
 * @module
 */
import { reportedHealth } from "../../../status/health/health.ts";
import type { Pending, Survey, Target } from "../facts.ts";
import type { Plan, Step } from "../steps.ts";
import { restartSteps, retireSteps, startSteps, upgradeNotes } from "./agents.ts";
import { fallbackFor } from "./fallback.ts";
import { interruptedByChange, uncontrolled, withDependentUnits } from "./interruptions.ts";
import { moveSteps } from "./new_volumes.ts";
import { refusals } from "./refusals.ts";
import { type Choices, Situation, step } from "./situation.ts";
import { diskSteps, growingVolumes, volumeNotes } from "./volumes.ts";
import { revisionNumber } from "./numbering.ts";
import { outlookOf } from "./outlook.ts";
import { takenResources, takenSoFar, takeOverSteps } from "./take_over.ts";

/** Lists the steps that take the nodes from their present state to the configuration. */
export function makePlan(target: Target, survey: Survey, choices: Choices): Plan {
  const situation = new Situation(target, survey, choices);
  const { hosts, obstacles, notes } = situation;
  const pending = pendingOf(situation);
  const retire = retireSteps(situation);
  const moves = moveSteps(situation);
  const disks = Object.groupBy(diskSteps(situation), (each) => phaseOf(situation, each));
  const changes = [
    ...hostSteps(situation),
    ...disks.first ?? [],
    ...hosts.filter(({ files }) => files.length > 0)
      .map(({ node, files }) => step(node, { action: "copy", files })),
    ...disks.afterCopy ?? [],
    ...takeOverSteps(situation),
    ...disks.afterUnmount ?? [],
    ...startSteps(situation),
    ...retire.before,
    ...moves.before,
    ...pushSteps(situation),
    ...moves.after,
    ...restartSteps(situation),
  ];
  const last = [
    // An agent removes the gates of units that its configuration does not have yet.
    ...hosts.filter((it) => it.needsGates).map(({ node }) => step(node, { action: "gate-units" })),
    ...retire.after,
    ...pending.grows.map((volume) =>
      step(situation.ownerOf(volume) ?? choices.self, { action: "grow", volume })
    ),
  ];
  const hasWork = changes.length + last.length > 0 || hosts.some((host) => host.pending !== null);
  if (hasWork) obstacles.push(...refusals(situation));
  const findings = hosts.flatMap(({ node, findings }) => findings.map((it) => `${node}: ${it}`));
  (hasWork && !choices.ignoreChecks && !situation.isWayBack ? obstacles : notes).push(...findings);
  for (const node of situation.skipped) {
    notes.push(`${node} is skipped. Run this command again when it is back`);
  }
  notes.push(...volumeNotes(situation), ...upgradeNotes(situation));
  const steps = hasWork ? [...changes, step(choices.self, { action: "verify" }), ...last] : [];
  const outlook = hasWork ? outlookOf(situation, steps) : [];
  return {
    outlook,
    differences: situation.changeLines,
    steps: steps.map((each) => withDependentUnits(situation, each)),
    notes,
    obstacles: [...new Set(obstacles)],
    pending,
    revision: revisionNumber(situation),
  };
}

/** A restore needs the copied keys and credentials, and an adoption needs an unused disk. */
function phaseOf(situation: Situation, step: Step): "first" | "afterCopy" | "afterUnmount" {
  if (step.action === "restore") return "afterCopy";
  const isMounted = step.action === "adopt" &&
    takenResources(situation).some(({ volume }) => volume === step.volume);
  return isMounted ? "afterUnmount" : "first";
}

function hostSteps({ hosts }: Situation): Step[] {
  return hosts.flatMap(({ node, hasProgram, service, status, missingMountPoints }) => [
    ...hasProgram ? [] : [step(node, { action: "install-program" })],
    ...service !== "missing" || status !== null ? [] : [step(node, { action: "install-unit" })],
    ...missingMountPoints.map((path) => step(node, { action: "create-mount-point", path })),
  ]);
}

function pushSteps(situation: Situation): Step[] {
  const { config: { hash }, status, statuses, choices } = situation;
  const isDone = status?.quorum.have &&
    statuses.every(({ config }) =>
      config?.running === hash && (config.pushed ?? hash) === hash && !config.voters
    );
  if (isDone) return [];
  const strays = situation.hosts.filter((host) => host.status !== null)
    .flatMap((host) => uncontrolled(situation, host, host.strays));
  return [step(choices.self, { action: "push" }, [...interruptedByChange(situation), ...strays])];
}

function pendingOf(situation: Situation): Pending {
  const { config, status, hosts, leaving, unfinished, activeGroups } = situation;
  const grows = growingVolumes(situation);
  const taken = takenSoFar(situation);
  // Only machines that are no cluster yet may be taken apart again after a failure.
  const isSetUp = hosts.every((it) => !it.status && (!it.hasVoted || it.wasUndone === true));
  if (unfinished !== undefined) return { ...unfinished, grows, leaving, taken, isSetUp };
  const names = config.groups.map(({ name }) => name);
  const changes = hosts.flatMap(({ node }) => situation.differences(node).groups ?? []);
  const affected = [...changes, ...interruptedByChange(situation)].map(({ group }) => group);
  const inherited = hosts.flatMap(({ pending }) => pending?.groups ?? []);
  const groups = names.filter((name) =>
    !status?.quorum.have || affected.includes(name) || inherited.includes(name)
  );
  // A new group that fails harms no service, unless it takes the place of one that was running.
  const replaces = activeGroups.some(({ name }) => !names.includes(name)) ||
    taken.some(({ wasRunning }) => wasRunning) || situation.beforeStages !== undefined;
  // The running configuration is no refuge for a group that an earlier run has not seen working.
  const guarded = groups.filter((group) =>
    affected.includes(group) && !inherited.includes(group) &&
    (replaces || activeGroups.some(({ name }) => name === group))
  );
  const previous = previousText(situation, guarded.length > 0);
  const problems = situation.statuses.flatMap((each) => reportedHealth(each).problems).map((
    { id },
  ) => id);
  return {
    hash: config.hash,
    previous,
    groups,
    guarded,
    grows,
    leaving,
    problems,
    taken,
    isSetUp,
  };
}

function previousText(situation: Situation, isNeeded: boolean): string | null {
  const { config, status, notes, choices } = situation;
  // The cluster has already taken the change, and only a returning node has missed it.
  if (status?.config?.running === config.hash) return null;
  const previous = situation.beforeStages ?? situation.known(status?.config?.running);
  const fallback = previous && fallbackFor(previous, situation.target, choices.self);
  if (fallback !== undefined) return fallback.config.hash === config.hash ? null : fallback.text;
  if (!isNeeded) return null;
  const why = previous === undefined
    ? "no node has its file any more"
    : "it does not fit the parts of the edit that cannot be undone";
  notes.push(
    `If a changed group does not start, the previous configuration cannot be restored, ` +
      `because ${why}`,
  );
  return null;
}

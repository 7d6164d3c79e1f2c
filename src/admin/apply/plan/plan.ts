/**
 * The planner of `bascule apply`. It is a pure function of the configuration and the state of the
 * nodes, so any node can continue an interrupted run by planning again.
 *
 * Disks and mount points are prepared before the file is copied, because an agent that restarts
 * uses the file that it finds.
 *
 * @module
 */
import { listed } from "../../../base/format.ts";
import { reportedHealth } from "../../../status/health/health.ts";
import { isStoppedByOperator } from "../../../status/health/survey.ts";
import type { HostFacts, Pending, Survey, Target } from "../facts.ts";
import type { Plan, Step } from "../steps.ts";
import { restartSteps, retireSteps, startSteps, upgradeNotes } from "./agents.ts";
import { createdGroups } from "./drills.ts";
import { fallbackFor } from "./fallback.ts";
import {
  changedFiles,
  changesScriptOf,
  groupsUsing,
  isScript,
  presentRevision,
} from "./changed_files.ts";
import {
  interruptedByChange,
  interruptedByCleanup,
  interruptedByCopy,
  uncontrolled,
  withDependentUnits,
} from "./interruptions.ts";
import { moveSteps } from "./new_volumes.ts";
import { preparationSteps } from "./preparation.ts";
import { refusals } from "./refusals.ts";
import { type Choices, groupOfVolume, Situation, step } from "./situation.ts";
import { diskSteps, growingVolumes, volumeNotes } from "./volumes.ts";
import { revisionNumber } from "./numbering.ts";
import { confirmationSteps, mountPointStep } from "./origin.ts";
import { abandonedCopies, leftCopySteps } from "./open_copies.ts";
import { outlookOf } from "./outlook.ts";
import { takenResources, takenSoFar, takeOverSteps } from "./take_over.ts";

/** Lists the steps that take the nodes from their present state to the configuration. */
export function makePlan(target: Target, survey: Survey, choices: Choices): Plan {
  const situation = new Situation(target, survey, choices);
  const { hosts, obstacles, notes } = situation;
  obstacles.push(...abandonedCopies(situation));
  const revision = revisionNumber(situation);
  const pending = { ...pendingOf(situation), revision };
  const retire = retireSteps(situation);
  const moves = moveSteps(situation);
  const disks = Object.groupBy(diskSteps(situation), (each) => phaseOf(situation, each));
  const starts = startSteps(situation, pending);
  const changes = [
    ...preparationSteps(situation),
    ...hostSteps(situation),
    ...disks.first ?? [],
    ...hosts.filter(({ files }) => files.length > 0)
      .map(({ node, files }) =>
        step(node, { action: "copy", files }, interruptedByCopy(situation, node, files))
      ),
    ...disks.afterCopy ?? [],
    ...starts.before,
    ...takeOverSteps(situation),
    ...disks.afterUnmount ?? [],
    ...starts.after,
    ...retire.before,
    ...moves.before,
    ...pushSteps(situation),
    ...moves.after,
    ...restartSteps(situation),
  ];
  const last = [
    // An agent removes the gates of units that its configuration does not have yet.
    ...hosts.filter((it) => it.needsGates).map(({ node }) => step(node, { action: "gate-units" })),
    ...leftCopySteps(situation),
    ...retire.after,
    ...pending.grows.map((volume) =>
      step(situation.ownerOf(volume) ?? choices.self, { action: "grow", volume })
    ),
    ...confirmationSteps(situation),
  ];
  // A certificate that was renewed on every node leaves nothing to do.
  const scripts = changedFiles(situation).filter((path) => isScript(target.config, path));
  const hasWork = changes.length + last.length > 0 || hosts.some((host) => host.pending !== null) ||
    groupsUsing(target.config, scripts).length > 0;
  if (hasWork) obstacles.push(...refusals(situation));
  const findings = hosts.flatMap(({ node, findings }) => findings.map((it) => `${node}: ${it}`));
  (hasWork && !choices.ignoreChecks && !situation.isWayBack ? obstacles : notes).push(...findings);
  notes.push(
    ...hosts.flatMap(({ node, unanswered = [] }) => unanswered.map((it) => `${node}: ${it}`)),
  );
  for (const node of situation.skipped) {
    notes.push(`${node} is skipped. Run this command again when it is back`);
  }
  notes.push(...volumeNotes(situation), ...upgradeNotes(situation), ...secretNotes(situation));
  if (hasWork) notes.push(...hosts.flatMap(carrierNotes));
  const verify = step(
    choices.self,
    { action: "verify" },
    interruptedByCleanup(situation, pending.groups),
  );
  const steps = hasWork ? [...changes, verify, ...last] : [];
  const outlook = hasWork ? outlookOf(situation, steps) : [];
  return {
    outlook,
    differences: hasWork ? differencesOf(situation) : situation.changeLines,
    steps: steps.map((each) => withDependentUnits(situation, each)),
    notes,
    obstacles: [...new Set(obstacles)],
    pending,
    revision,
  };
}

/** The changed settings and files. A new cluster has nothing to compare with. */
export function differencesOf(situation: Situation): string[] {
  const files = situation.status === undefined ? [] : changedFiles(situation);
  return [...situation.changeLines, ...files.map((path) => `${path} is new or has changed`)];
}

/** A revision has only the checksum of a certificate or secret. */
function secretNotes({ config, hosts }: Situation): string[] {
  const replaced = hosts.flatMap(({ files, digests }) => files.filter((it) => it in digests));
  return [...new Set(replaced)]
    .filter((path) => !isScript(config, path) && groupsUsing(config, [path]).length > 0)
    .map((path) => `If a group fails with the new ${path}, the previous file is not restored`);
}

/** A restore needs the copied keys and credentials, and an adoption needs an unused disk. */
function phaseOf(situation: Situation, step: Step): "first" | "afterCopy" | "afterUnmount" {
  if (step.action === "restore") return "afterCopy";
  const isMounted = step.action === "adopt" &&
    takenResources(situation).some(({ volume }) => volume === step.volume);
  return isMounted ? "afterUnmount" : "first";
}

function hostSteps(situation: Situation): Step[] {
  return situation.hosts.flatMap(({ node, hasProgram, service, status, missingMountPoints }) => [
    ...hasProgram ? [] : [step(node, { action: "install-program" })],
    ...service !== "missing" || status !== null ? [] : [step(node, { action: "install-unit" })],
    ...missingMountPoints.map((path) => mountPointStep(situation, node, path)),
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
  const users = [...groupsUsing(config, changedFiles(situation)), ...repairedByReturn(situation)];
  if (unfinished !== undefined) {
    const added = [...new Set(users)].filter((name) => !unfinished.groups.includes(name));
    const running = added.filter((name) => isAlive(situation, name));
    const [groups, guarded] = [[...unfinished.groups, ...added], [
      ...unfinished.guarded,
      ...running,
    ]];
    // A setup with a copy has no other way back until its groups have been verified.
    const staysSetUp = isSetUp || unfinished.isSetUp === true && taken.some(({ isCopy }) => isCopy);
    return { ...unfinished, groups, guarded, grows, leaving, taken, isSetUp: staysSetUp };
  }
  const names = config.groups.map(({ name }) => name);
  const changes = hosts.flatMap(({ node }) => situation.differences(node).groups ?? []);
  const affected = [...changes, ...interruptedByChange(situation)].map(({ group }) => group).concat(
    users,
  );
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
    (replaces || isAlive(situation, group))
  );
  const problems = situation.statuses.flatMap((each) => reportedHealth(each).problems).map((
    { id },
  ) => id);
  return {
    hash: config.hash,
    ...wayBackOf(situation, guarded.length > 0),
    groups,
    guarded,
    created: createdGroups(situation, isSetUp),
    grows,
    leaving,
    problems,
    taken,
    isSetUp,
  };
}

/** A group that is failing over counts, because an edited script may just have stopped it on one node. */
function isAlive({ activeGroups, status }: Situation, group: string): boolean {
  return activeGroups.some(({ name }) => name === group) ||
    (status?.groups ?? []).some((it) =>
      it.name === group && !isStoppedByOperator(it) &&
      it.candidates?.some(({ against }) => against === null)
    );
}

/** A group may have failed because of the settings of its volumes. */
function repairedByReturn(situation: Situation): string[] {
  const { choices, hosts, config } = situation;
  if (choices.provenance?.returnsTo === undefined) return [];
  return hosts.map(({ node }) => situation.differences(node).changes)
    .flatMap(({ live, restart }) => [...live, ...restart])
    .filter(({ section }) => section === "volumes")
    .flatMap(({ name = "" }) => groupOfVolume(config, name)?.name ?? []);
}

function wayBackOf(
  situation: Situation,
  isNeeded: boolean,
): Pick<Pending, "previous" | "previousRevision"> {
  const { config, status, notes, choices, beforeStages, revisions } = situation;
  const revision = beforeStages
    ? revisions.find(({ isApplied, goal }) => isApplied && goal === undefined)
    : presentRevision(situation);
  const hasScripts = revision !== undefined && changesScriptOf(situation, revision);
  // The cluster has already taken the change, and only a returning node has missed it.
  if (status?.config?.running === config.hash && !hasScripts) return { previous: null };
  const previous = beforeStages ?? situation.known(status?.config?.running);
  const fallback = previous && fallbackFor(previous, situation.target, choices.self);
  if (fallback !== undefined && (hasScripts || fallback.config.hash !== config.hash)) {
    return { previous: fallback.text, previousRevision: revision?.number };
  }
  if (fallback !== undefined || !isNeeded) return { previous: null };
  const why = previous === undefined
    ? "no node has its file any more"
    : "it does not fit the parts of the edit that cannot be undone";
  notes.push(
    `If a changed group does not start, the previous configuration cannot be restored, ` +
      `because ${why}`,
  );
  return { previous: null };
}

/** The agent makes this change itself, so it is not a step. */
function carrierNotes({ node, ignoredCarriers = [] }: HostFacts): string[] {
  if (ignoredCarriers.length === 0) return [];
  return [
    `The agent on ${node} will set ignore-carrier for ${listed(ignoredCarriers)} in ` +
    "NetworkManager, so that the node keeps its own address during an outage of the switch",
  ];
}

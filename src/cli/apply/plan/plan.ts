/**
 * The planner of `bascule apply`. It is a pure function of the configuration and the state of the
 * nodes, so any node can continue an interrupted run by planning again.
 *
 * Disks and mount points are prepared before the file is copied, because an agent that restarts
 * uses the file that it finds.
 *
 * @module
 */
import { diffConfigs } from "../../../config/changes/diff.ts";
import type { Config } from "../../../config/types.ts";
import type { Pending, Survey } from "../facts.ts";
import type { Plan, Step } from "../steps.ts";
import { restartSteps, retireSteps, startSteps } from "./agents.ts";
import { interruptedByChange } from "./interruptions.ts";
import { refusals } from "./refusals.ts";
import { type Choices, Situation, step } from "./situation.ts";
import { diskSteps, growingVolumes } from "./volumes.ts";

/** Lists the steps that take the nodes from their present state to the configuration. */
export function makePlan(config: Config, survey: Survey, choices: Choices): Plan {
  const situation = new Situation(config, survey, choices);
  const { hosts, obstacles, notes } = situation;
  const pending = pendingOf(situation);
  const retire = retireSteps(situation);
  const changes = [
    ...hostSteps(situation),
    ...diskSteps(situation),
    ...hosts.filter(({ files }) => files.length > 0)
      .map(({ node, files }) => step(node, { action: "copy", files })),
    ...takeOverSteps(situation),
    ...startSteps(situation),
    ...retire.before,
    ...pushSteps(situation),
    ...restartSteps(situation),
  ];
  const last = [
    ...retire.after,
    ...pending.grows.map((volume) =>
      step(situation.ownerOf(volume) ?? choices.self, { action: "grow", volume })
    ),
  ];
  const hasWork = changes.length + last.length > 0 || hosts.some((host) => host.pending !== null);
  if (hasWork) obstacles.push(...refusals(situation));
  const findings = hosts.flatMap(({ node, findings }) => findings.map((it) => `${node}: ${it}`));
  (hasWork && !choices.ignoreChecks ? obstacles : notes).push(...findings);
  for (const node of situation.skipped) {
    notes.push(`${node} is skipped. Run "bascule apply" on ${choices.self} again when it is back`);
  }
  const differences = hosts.map(({ node }) => situation.differences(node))
    .flatMap(({ live, restart }) => [...live, ...restart]);
  return {
    differences: [...new Set(differences)],
    steps: hasWork ? [...changes, step(choices.self, { action: "verify" }), ...last] : [],
    notes,
    obstacles: [...new Set(obstacles)],
    pending,
  };
}

function hostSteps({ hosts }: Situation): Step[] {
  return hosts.flatMap(({ node, hasProgram, hasUnit, status, missingMountPoints }) => [
    ...hasProgram ? [] : [step(node, { action: "install-program" })],
    ...hasUnit || status !== null ? [] : [step(node, { action: "install-unit" })],
    ...missingMountPoints.map((path) => step(node, { action: "create-mount-point", path })),
  ]);
}

/**
 * A service that an agent already controls is only disabled, because that agent may be running it.
 */
function takeOverSteps({ hosts, config, status: cluster }: Situation): Step[] {
  return hosts.flatMap(({ node, services, status }) =>
    services.flatMap(({ id, enabled, active }) => {
      const has = ({ resources }: { resources: readonly { id: string }[] }) =>
        resources.some((each) => each.id === id);
      // An agent that has just crashed may still adopt its groups.
      const controlled = status?.groups ?? cluster?.groups.filter(({ owner }) => owner === node);
      const stops = active && !controlled?.some(has);
      if (!enabled && !stops) return [];
      const interrupts = stops ? [{ group: config.groups.find(has)!.name, resources: [id] }] : [];
      return [step(node, { action: "take-over", service: id, stops }, interrupts)];
    })
  );
}

function pushSteps(situation: Situation): Step[] {
  const { config: { hash }, status, statuses, choices } = situation;
  const isDone = status?.quorum.have &&
    statuses.every(({ config }) =>
      config?.running === hash && (config.pushed ?? hash) === hash && !config.voters
    );
  return isDone ? [] : [step(choices.self, { action: "push" }, interruptedByChange(situation))];
}

function pendingOf(situation: Situation): Pending {
  const { config, status, hosts, leaving, unfinished, activeGroups } = situation;
  const grows = growingVolumes(situation);
  if (unfinished !== undefined) return { ...unfinished, grows, leaving };
  const names = config.groups.map(({ name }) => name);
  const changes = hosts.flatMap(({ node }) => situation.differences(node).groups ?? []);
  const affected = [...changes, ...interruptedByChange(situation)].map(({ group }) => group);
  const inherited = hosts.flatMap(({ pending }) => pending?.groups ?? []);
  const groups = names.filter((name) =>
    !status?.quorum.have || affected.includes(name) || inherited.includes(name)
  );
  // A new group that fails harms no service, unless it takes the place of a running group.
  const replaces = activeGroups.some(({ name }) => !names.includes(name));
  // The running configuration is no refuge for a group that an earlier run has not seen working.
  const guarded = groups.filter((group) =>
    affected.includes(group) && !inherited.includes(group) &&
    (replaces || activeGroups.some(({ name }) => name === group))
  );
  const previous = guarded.length > 0 ? previousText(situation) : null;
  return { hash: config.hash, previous, groups, guarded, grows, leaving };
}

function previousText(situation: Situation): string | null {
  const { config, status, notes, choices } = situation;
  // The cluster has already taken the change, and only a returning node has missed it.
  if (status?.config?.running === config.hash) return null;
  const previous = situation.known(status?.config?.running);
  const nodes = ({ nodes }: Config) => nodes.map(({ name }) => name).sort().join();
  const why = previous === undefined
    ? "no node has its file any more"
    : nodes(previous.config) !== nodes(config) ||
        diffConfigs(config, previous.config, choices.self).refused.length > 0
    ? "the edit also changes the nodes or has an irreversible part, such as a larger volume"
    : null;
  if (why === null) return previous!.text;
  notes.push(
    `If a changed group does not start, the previous configuration cannot be restored, ` +
      `because ${why}`,
  );
  return null;
}

/** The problems of groups: a group is not serving, or could not run on one of its nodes. */
import { updateRemedies } from "./config_problems.ts";
import { banDetails, retryDetails, withOutput } from "./failure_details.ts";
import { listed } from "../../base/format.ts";
import type { GroupStatus } from "../types.ts";
import { confirmed, destructive, manual, problem, remedy, run } from "./problem.ts";
import { restoreSteps } from "./quorum_problems.ts";
import { attachingGroups, isStoppedByOperator, type Survey } from "./survey.ts";
import { isLongPause } from "../../protocol/failure.ts";
import type { Problem, Remedy, Step } from "../health_types.ts";
import {
  blockedLocks,
  failedResources,
  interrupted,
  unconfirmedAddresses,
  unflushedMounts,
  unknownResources,
} from "./resource_problems.ts";
import { guestProblems } from "./guest_problems.ts";
import { startRepair } from "./causes.ts";
import { strayProblems } from "./stray_problems.ts";

/** The decisions after which a group starts without an administrator. */
const ABOUT_TO_START = [
  "take",
  "resync-first",
  "quorum-new",
  "booting",
  "check-pending",
  "other-takes",
  "after-you",
  "awaits-fence",
];

/**
 * Returns the problems of a group. `isExplained` is true if another problem already explains why
 * the group is not serving.
 */
export function groupProblems(survey: Survey, group: GroupStatus, isExplained: boolean): Problem[] {
  const state = isExplained || survey.isServing(group) ? [] : stateProblems(survey, group);
  const hasFailed = state[0]?.code === "group-failed" ||
    state[0]?.code === "instance-down" && group.state === "failed";
  return [
    ...state,
    ...(hasFailed ? [] : [...bans(group), ...failedResources(survey, group)]),
    ...Object.entries(group.unready ?? {}).map(([node, lacks]) =>
      problem("group-unready", "group", group.name, {
        at: node,
        summary: `Group ${group.name} would fail on ${node}`,
        details: [lacks],
        consequence: `A failover to ${node} would be attempted, but would not succeed`,
        remedies: [
          remedy(
            `Prepare ${node}`,
            manual(
              node,
              startRepair(group.unreadyCauses?.[node]) ?? "Install or create what is missing",
            ),
          ),
        ],
      })
    ),
    ...unconfirmedAddresses(survey, group),
    ...unflushedMounts(survey, group),
    ...blockedLocks(survey, group),
    ...unknownResources(survey, group),
    ...guestProblems(survey, group),
    ...strayProblems(survey, group),
  ];
}

/** An instance that is not serving causes no outage while another instance is. */
function stateProblems(survey: Survey, group: GroupStatus): Problem[] {
  const found = stateProblem(survey, group);
  const others = survey.servingInstances(group).map(({ owner }) => owner!);
  if (others.length === 0) return [found];
  const { stops: _stops, ...rest } = found;
  const consequence = `${group.instanceOf} is running only on ${listed(others)}`;
  if (found.code === "group-stopped" || found.code === "group-in-transition") {
    return [{ ...rest, consequence }];
  }
  // Skip the instance if its node is offline or out of service, which is reported separately.
  if (isEmptied(survey, group) || !survey.isOnline(group.candidates?.[0]?.node ?? "")) return [];
  const { summary, details = [], remedies, planned = false } = found;
  return [
    problem("instance-down", "group", group.name, {
      summary,
      details,
      consequence,
      remedies,
      planned,
    }),
  ];
}

/** A move between banned nodes belongs to the retries, so it must not end the alarm and raise others. */
function hasOnlyLastResorts(
  survey: Survey,
  { candidates = [], failed = {} }: GroupStatus,
): boolean {
  const online = candidates.filter(({ node }) => survey.isOnline(node));
  return online.length > 0 && online.every(({ node }) => Object.hasOwn(failed, node));
}

function stateProblem(survey: Survey, group: GroupStatus): Problem {
  const { name, owner, state, reason, why, failed = {} } = group;
  const { node, starting, maintenance = false } = survey.document;
  const where = owner === null ? "" : ` on ${owner}`;
  const users = attachingGroups(survey.document, group).filter((each) => survey.isServing(each))
    .map((each) => each.name);
  const consequence = users.length > 0
    ? `I/O of ${listed(users)} is waiting`
    : `Clients of ${name} are not served`;
  const down = { consequence, stops: [name, ...users] };
  if (isStoppedByOperator(group)) {
    return problem("group-stopped", "group", name, {
      summary: `Group ${name} was stopped by an administrator`,
      consequence: down.consequence,
      remedies: [remedy("Start the group", run(node, "Start the group", `bascule start ${name}`))],
    });
  }
  if (survey.isActive(group)) return interrupted(survey, survey.interruption(group)!, down);
  if (state === "frozen" || state === "running") {
    return problem("group-frozen", "group", name, {
      ...down,
      summary: `Group ${name} is suspended${where}, because its lease has expired`,
    });
  }
  const isMoving = ["taking", "starting", "stopping"].includes(state);
  const isChanging = isMoving || ABOUT_TO_START.includes(why?.rule ?? "");
  if (isChanging && !hasOnlyLastResorts(survey, group)) {
    const summary = isMoving
      ? `Group ${name} is ${state === "taking" ? `being taken over by ${node}` : state + where}`
      : `Group ${name} is about to start`;
    const details = isMoving ? [] : [reason];
    return problem("group-in-transition", "group", name, { ...down, summary, details });
  }
  if ((isChanging || state === "failed") && Object.keys(failed).length > 0) {
    const nodes = Object.keys(failed);
    return problem("group-failed", "group", name, {
      ...down,
      summary: `Group ${name} has failed on ${listed(nodes)}`,
      details: [...banDetails(group), ...retryDetails(group, maintenance)],
      remedies: [
        ...endsOfStandby(survey, group),
        ...maintenance ? [] : repairInPlace(group),
        cleanup(group, nodes),
      ],
    });
  }
  if (survey.isUnread(group)) {
    return problem("group-unknown", "group", name, {
      summary: `${node} does not know the state of group ${name} yet`,
      details: [reason],
      consequence: `${node} cannot tell whether the clients of ${name} are served`,
    });
  }
  const unknown = owner === null
    ? `The state of group ${name} is unknown`
    : `Group ${name} last ran on ${owner}, and its state is unknown`;
  const condition = state === "unknown" ? unknown : `Group ${name} is not running`;
  return problem("group-down", "group", name, {
    ...down,
    summary: condition,
    details: [reason],
    consequence: [down.consequence, ...survey.newestData([name])].join(". "),
    remedies: waysToStart(survey, group),
    planned: starting || isEmptied(survey, group),
  });
}

/** Whether an administrator has shut down or emptied every node that could run the group. */
function isEmptied({ document }: Survey, { candidates = [] }: GroupStatus): boolean {
  return candidates.length > 0 &&
    candidates.every(({ node }) =>
      document.nodes.some(({ name, state, stopping }) =>
        name === node && (stopping || state === "standby")
      )
    );
}

/** Other causes, such as a ban, are problems with remedies of their own. */
function waysToStart(survey: Survey, group: GroupStatus): Remedy[] {
  const lost = survey.offline.filter(({ name }) =>
    group.candidates?.some(({ node }) => node === name)
  );
  const names = listed(lost.map(({ name }) => name));
  const restore = [
    ...updateRemedies(survey, group.oldFile),
    ...endsOfStandby(survey, group),
    ...(names ? [remedy(`Bring back ${names}`, ...lost.flatMap(restoreSteps))] : []),
  ];
  const volume = survey.volumesOf(group).find(({ name }) => name === group.promotion?.volume);
  // Suggest a forced promotion only if the placement decision does. It does so as a last resort, if
  // a usable replica is left.
  if (volume === undefined) return restore;
  const promote = (node: string) =>
    confirmed(node, "Promote the replica", `bascule volume promote ${volume.name} --force`);
  if (group.promotion?.holders) {
    return group.promotion.holders.map((node) =>
      remedy(
        `If the former disks are permanently lost, continue with the data on ${node}`,
        promote(node),
      )
    );
  }
  const replicas = survey.replicasOf(volume);
  if (group.promotion?.unusable) return replicas.map((node) => adopt(volume.name, node, replicas));
  const promotions = replicas.filter((node) => survey.isOnline(node)).map((node) => {
    const other = replicas.find((each) => each !== node) ?? node;
    const isLost = !survey.isOnline(other);
    return destructive(
      other,
      `If ${isLost ? `${other} is permanently lost` : `${node} has the newest data`}, continue ` +
        `with the data on ${node}. Writes that only ${other} has are lost`,
      ...(isLost ? [manual(other, `Make sure that ${other} is powered off`)] : []),
      promote(node),
    );
  });
  return [...restore, ...promotions];
}

function adopt(volume: string, node: string, replicas: readonly string[]): Remedy {
  return destructive(
    replicas.find((each) => each !== node) ?? node,
    `If no replica can be repaired, use the data on ${node} as it is, although it may be incomplete`,
    run(node, "Stop the agent", "systemctl stop bascule"),
    confirmed(node, "Adopt the data", `bascule volume create ${volume} --keep-data --force`),
    run(node, "Start the agent", "systemctl start bascule"),
  );
}

/** The remedies for the nodes that could run a group if they left standby mode. */
function endsOfStandby(survey: Survey, group: GroupStatus): Remedy[] {
  const resting = survey.online.filter(({ name, state }) =>
    state === "standby" && group.candidates?.some(({ node }) => node === name) &&
    survey.volumesOf(group).every((volume) => survey.isInSync(volume, name))
  );
  return resting.filter(({ name }) => group.failed?.[name] === undefined).map(({ name }) =>
    remedy(`Let ${name} run the group`, run(name, "End standby mode", `bascule unstandby ${name}`))
  );
}

function cleanup(group: GroupStatus, nodes: readonly string[]): Remedy {
  return remedy(
    "Fix the cause, and let the cluster try again",
    ...nodes.map((node) => repairStep(group, node)),
    run(nodes[0]!, "Lift the ban", `bascule cleanup ${group.name}`),
  );
}

/** The remedy for a failed group whose active node will retry it soon. */
function repairInPlace(group: GroupStatus): Remedy[] {
  const { owner, failures } = group;
  if (owner === null || isLongPause(failures?.[owner]?.retryIn ?? Infinity)) return [];
  const title = `Fix the cause on ${owner}, which then starts the group automatically`;
  return [remedy(title, repairStep(group, owner))];
}

function repairStep({ name, failures }: GroupStatus, node: string): Step {
  const { code, output } = failures?.[node] ?? {};
  const general = `Fix the cause that "bascule explain ${name}" and "bascule logs ${name}" show`;
  const repair = startRepair(code);
  if (repair === undefined) return manual(node, general);
  // The cause may have been guessed from a harmless line of the output.
  return manual(node, output?.length ? `${general}. The output suggests this: ${repair}` : repair);
}

function bans(group: GroupStatus): Problem[] {
  const { name, failed = {}, failures } = group;
  return Object.entries(failed).map(([node, reason]) =>
    problem("group-banned", "group", name, {
      at: node,
      summary: `Group ${name} failed on ${node}`,
      details: withOutput(reason, failures?.[node]?.output),
      consequence: failures?.[node]?.retryIn === undefined
        ? `${name} cannot fail over to ${node} while that node is banned`
        : `${name} fails over to ${node} only as a last resort, and may fail there again`,
      remedies: [cleanup(group, [node])],
    })
  );
}

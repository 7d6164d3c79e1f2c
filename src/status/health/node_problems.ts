/** The problems of reachable nodes and of the heartbeat links between them. */
import { listed } from "../../base/format.ts";
import type { GroupStatus, NodeStatus } from "../types.ts";
import { checkProblems } from "./check_problems.ts";
import { clockProblems } from "./clock_problems.ts";
import { manual, problem, remedy, restart, run } from "./problem.ts";
import { restoreSteps } from "./quorum_problems.ts";
import { reachesNothing, type Report, type Survey } from "./survey.ts";
import { linkFault } from "./link_states.ts";
import type { Problem } from "../health_types.ts";

/**
 * A node that needs this many milliseconds to store a vote is reported, because a failover needs
 * several votes. This is not an alarm, because an idle cluster votes only every few minutes, so a
 * single slow write stays visible for a long time.
 */
const SLOW_VOTE = 250;

/** Returns the problems of maintenance mode, of the reachable nodes and of their links. */
export function nodeProblems(survey: Survey): Problem[] {
  const { online, document } = survey;
  const links = Math.max(0, ...online.map(({ links }) => links.length));
  return [
    ...(document.maintenance ? [maintenance(survey)] : []),
    ...online.flatMap((node) => [...roleProblems(survey, node), ...hostProblems(node)]),
    ...online.flatMap((node) => failingPings(survey, node)),
    ...checkProblems(survey),
    ...survey.reports("state-directory").map(stateDirectory),
    ...survey.reports("watchdog-resetting").map(({ node }) =>
      problem("watchdog-resetting", "node", node, {
        summary: `${node} is being reset by its watchdog`,
        consequence: "Its groups fail over when the node is down",
      })
    ),
    ...survey.reports("watchdog-failed").map(({ node, detail }) =>
      problem("watchdog-failed", "node", node, {
        summary: `${node} has no watchdog`,
        details: [detail],
        consequence: `${node} is not reset if its agent hangs`,
        remedies: [remedy("Repair the watchdog", manual(node, "Make the device available"))],
      })
    ),
    ...Array.from({ length: links }, (_, index) => linkDown(survey, index)).flat(),
    ...narrowLinks(survey),
    ...clockProblems(document),
  ];
}

function maintenance({ document, offline }: Survey): Problem {
  const { groups, quorum, node, cluster } = document;
  const end = run(node, "End maintenance mode", "bascule maintenance off");
  // If this node decides alone, its peer was fenced or stopped cleanly, and cannot be running a
  // group.
  const lost = offline.filter(({ name }) =>
    quorum.solo !== node &&
    (document.unsearched?.includes(name) || groups.some(({ state, owner, instanceOf }) =>
      state === "unknown" && owner === name && instanceOf === undefined
    ))
  );
  const names = listed(lost.map(({ name }) => name));
  const obstacle = `. ${names} is unreachable and may still be running a group, so ` +
    `"bascule maintenance off" ${
      quorum.mode === "fencing" ? `has to fence ${names} first` : "is refused"
    }`;
  const forced = remedy(
    `If no group is running on ${names}, end maintenance mode anyway`,
    ...lost.map(({ name }) => manual(name, `Make sure that no group is running on ${name}`)),
    { ...end, command: `${end.command}${quorum.mode === "fencing" ? "" : " --force"}` },
  );
  return problem("maintenance", "cluster", cluster, {
    summary: "Maintenance mode is on",
    consequence: `No group is started, stopped, moved or failed over${names && obstacle}`,
    remedies: [
      remedy("When the work is finished, end maintenance mode", ...lost.flatMap(restoreSteps), end),
      ...(lost.length > 0 ? [forced] : []),
    ],
  });
}

function roleProblems({ document }: Survey, { name, state, voter, config }: NodeStatus): Problem[] {
  const found: Problem[] = [];
  if (state === "standby") {
    const guests = document.groups.filter(({ owner, why }) =>
      owner === name && (why?.rule === "migrating" || why?.rule === "migration-postponed")
    ).map((group) => group.name);
    found.push(problem("node-standby", "node", name, {
      summary: `${name} is in standby mode`,
      consequence: guests.length > 0
        ? `Do not power ${name} off, because these groups have not migrated yet: ${
          guests.join(", ")
        }`
        : `${name} runs no groups, and no group can fail over to it`,
      remedies: [remedy(
        "When the work is finished, end standby mode",
        run(name, "End standby mode", `bascule unstandby ${name}`),
      )],
    }));
  }
  const isExplained = document.config?.voters || document.config?.waitsFor;
  if (voter === false && config !== null && document.quorum.have && !isExplained) {
    found.push(problem("node-joining", "node", name, {
      summary: `${name} is not a voter yet`,
      consequence: "Its vote does not count until the other voters have admitted it automatically",
    }));
  }
  return found;
}

function hostProblems({ name, stopping, unfit, voteTime = 0 }: NodeStatus): Problem[] {
  const found: Problem[] = [];
  if (stopping) {
    found.push(problem("node-stopping", "node", name, {
      summary: `The agent on ${name} is shutting down`,
      consequence: `No group can start on ${name}`,
    }));
  }
  if (unfit) {
    found.push(problem("node-unfit", "node", name, {
      summary: `${name} cannot run any group`,
      details: [unfit],
      consequence: `No group can start on ${name} or fail over to it`,
      remedies: [remedy(`Repair ${name}`, manual(name, "Remove the cause"))],
    }));
  }
  if (voteTime >= SLOW_VOTE) {
    found.push(problem("slow-votes", "node", name, {
      summary: `${name} recently took about ${voteTime} ms to store a vote`,
      consequence: "If this recurs, failovers are delayed",
      remedies: [remedy(
        "If this recurs, reduce the load",
        manual(name, "Check whether the processors or the disks are overloaded"),
        manual(name, "If the disk of the state directory is slow, move paths.state to another"),
      )],
    }));
  }
  return found;
}

/**
 * Whether the group's ping targets answer only nodes to which it cannot move. Any other difference is
 * brief, and also arises when the nodes notice the failure of a target one after another.
 */
function isStranded({ online }: Survey, { owner, candidates = [] }: GroupStatus): boolean {
  const answered = candidates.filter(({ node, reaches }) =>
    reaches && online.some(({ name }) => name === node)
  );
  return candidates.some(({ node, reaches }) => node === owner && reaches === 0) &&
    answered.length > 0 && answered.every(({ against }) => against !== null);
}

function failingPings(survey: Survey, { name, reach = {} }: NodeStatus): Problem[] {
  const lost = Object.keys(reach).filter((target) => !reach[target]);
  if (lost.length === 0) return [];
  const stops = survey.document.groups.filter((group) =>
    group.owner === name && survey.isActive(group) &&
    (reachesNothing(survey, name, group) || isStranded(survey, group)) &&
    !(group.endpoint?.state === "up" && !group.endpoint.observers.includes(name))
  ).map((group) => group.name);
  return [problem("ping-failed", "node", name, {
    summary: `${name} cannot ping ${listed(lost)}`,
    consequence: stops.length === 0
      ? "Groups prefer a node that reaches more of their ping targets"
      : `Clients probably cannot reach ${listed(stops)}`,
    ...(stops.length > 0 && { severity: "critical", stops }),
    remedies: [remedy("Repair the network", manual(name, `Check the route to ${listed(lost)}`))],
  })];
}

function stateDirectory({ node, detail, cause }: Report): Problem {
  const isDeleted = cause === "state-deleted";
  return problem("state-directory", "node", node, {
    summary: `The state directory of ${node} ${isDeleted ? "was deleted" : "is not writable"}`,
    details: [detail],
    consequence: isDeleted
      ? `${node} loses its vote when its agent stops`
      : `Events are being lost, and the agent on ${node} may be unable to restart`,
    remedies: [
      isDeleted
        ? remedy(`While all other nodes are online, let them admit ${node} again`, restart(node))
        : remedy(
          "Make the state directory writable",
          manual(
            node,
            cause === "state-full" ? "Free space on its disk" : "Repair its disk",
          ),
        ),
    ],
  });
}

/** One problem stands for a whole heartbeat network, because its two ends cannot tell who is at fault. */
function linkDown(survey: Survey, index: number): Problem[] {
  const { pairs, ends } = linkFault(survey, index);
  if (pairs.length === 0) return [];
  const named = listed(ends.map(({ name, links }) => `${name} (${links[index]!.address})`));
  const severed = pairs.filter(([one, other]) =>
    one.links.slice(0, other.links.length).every((_, at) =>
      survey.isLinkDown(at, one.name, other.name)
    )
  ).map((pair) => `between ${pair[0].name} and ${pair[1].name}`);
  return [problem("link-down", "link", String(index), {
    summary: `Heartbeat link ${index} is down ${ends.length === 1 ? "at" : "between"} ${named}`,
    consequence: severed.length > 0
      ? `No link carries heartbeats in both directions ${severed.join(", or ")}`
      : "Heartbeats depend on the remaining links",
    remedies: [remedy(
      "Repair the network",
      ...ends.map(({ name, links }) =>
        manual(
          name,
          `Check the IP address, cable, switch port and firewall for ${links[index]!.address}`,
        )
      ),
    )],
  })];
}

function narrowLinks(survey: Survey): Problem[] {
  return [...Map.groupBy(survey.reports("link-mtu"), ({ name }) => name)].flatMap(
    ([index, reports]) => {
      const senders = survey.online.filter(({ name }) =>
        reports.some(({ values }) => values?.includes(name))
      );
      const named = senders.map(({ name, links }) => `${name} (${links[Number(index)]?.address})`);
      return senders.length === 0 ? [] : [problem("link-mtu", "link", index, {
        summary: `MTU mismatch: only short packets arrive from ${listed(named)}`,
        consequence: "Heartbeats are split into small packets, and other traffic may stall",
        remedies: [remedy(
          "Correct the MTU",
          manual(senders[0]!.name, "Set the same MTU on all interfaces and switches on that path"),
        )],
      })];
    },
  );
}

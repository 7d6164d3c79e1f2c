/** The problems that show only over time: repeated crashes, lossy links and failing channels. */
import { listed } from "../../base/format.ts";
import type { Problem } from "../health_types.ts";
import { RECONNECTIONS, REPEATED } from "./crashes.ts";
import { manual, problem, remedy, run } from "./problem.ts";
import type { Report, Survey } from "./survey.ts";

const LATELY = `in the last ${REPEATED.hours} hours`;

/** Returns the problems of unstable agents, resources and devices, lossy links and failing channels. */
export function recurringProblems(survey: Survey): Problem[] {
  const links = Map.groupBy(survey.reports("link-lossy"), ({ name }) => Number(name));
  return [
    ...survey.reports("agent-unstable").map(unstableAgent),
    ...survey.reports("resource-unstable").flatMap((each) => unstableResource(survey, each)),
    ...survey.reports("device-unstable").map(unstableDevice),
    ...[...links].flatMap(([index, reports]) => lossyLink(survey, index, reports)),
    ...failedChannels(survey),
  ];
}

function unstableAgent({ node, detail }: Report): Problem {
  return problem("agent-unstable", "node", node, {
    summary: `The agent on ${node} has crashed or was killed ${detail} times ${LATELY}`,
    consequence: `Each crash interrupts the groups, replicas and vote of ${node}`,
    remedies: [remedy(
      "Fix the cause, and clear the count",
      manual(node, 'Fix the cause that "journalctl -u bascule" shows'),
      run(node, "Clear the count", "bascule cleanup --agent"),
    )],
  });
}

function unstableResource({ document }: Survey, { node, name, values = [] }: Report): Problem[] {
  const group = document.groups.find((each) => each.name === name);
  // Skip a node from which the group is banned, because the ban already reports these failures.
  if (group === undefined || group.failed?.[node] !== undefined) return [];
  const [id, restarts] = values;
  return [problem("resource-unstable", "group", name, {
    at: `${node}:${id}`,
    summary: `Resource ${id} of group ${name} has failed and was restarted ${restarts} ` +
      `times on ${node} ${LATELY}`,
    consequence: `Each restart interrupts the clients of ${name}`,
    remedies: [remedy(
      "Fix the cause, and clear the count",
      manual(node, `Fix the cause that "bascule events" and "bascule logs ${name}" show`),
      run(node, "Clear the count", `bascule cleanup ${name}`),
    )],
  })];
}

function unstableDevice({ node, name, detail }: Report): Problem {
  return problem("device-unstable", "volume", name, {
    at: node,
    summary:
      `The block device of volume ${name} on ${node} keeps losing its connection to the agent`,
    details: [`it has been reconnected ${detail} times`],
    consequence: "No data is lost, but all I/O of the volume waits for each reconnection",
    remedies: [remedy(
      `Fix the cause. The problem ends after ${RECONNECTIONS.quietMinutes} minutes without a reconnection`,
      run(node, "Look for the errors of the nbd driver", "dmesg"),
      manual(
        node,
        'If the driver reports "result -13", a security policy denies the socket of the device to a ' +
          "service. Let the agent label the socket, as the installation guide describes for SELinux",
      ),
    )],
  });
}

function lossyLink(survey: Survey, index: number, reports: readonly Report[]): Problem[] {
  // Each sender is followed by its loss in percent.
  const paths = reports.flatMap(({ node, values = [] }) =>
    values.flatMap((sender, at) =>
      at % 2 === 0 ? [{ ends: [node, sender] as const, percent: Number(values[at + 1]) }] : []
    )
  ).filter(({ ends }) => survey.isOnline(ends[1]) && !survey.isLinkDown(index, ...ends));
  if (paths.length === 0) return [];
  const all = survey.online.filter(({ name }) => paths.some(({ ends }) => ends.includes(name)));
  const common = all.filter(({ name }) => paths.every(({ ends }) => ends.includes(name)));
  const suspects = common.length > 0 ? common : all;
  const named = listed(suspects.map(({ name, links }) => `${name} (${links[index]?.address})`));
  const worst = Math.max(...paths.map(({ percent }) => percent));
  return [problem("link-lossy", "link", String(index), {
    summary: `Heartbeat link ${index} has lost ${worst} % of its recent packets ` +
      `${suspects.length === 1 ? "at" : "between"} ${named}`,
    consequence: "A node that depends on this link may be declared down",
    remedies: [remedy(
      "Repair the network. The problem ends after 100 heartbeats without a loss",
      ...suspects.map(({ name, links }) =>
        manual(name, `Check the cable, switch port and load of ${links[index]?.address}`)
      ),
    )],
  })];
}

/** A node without quorum is probably cut off from the recipient too, while the others deliver. */
function failedChannels({ document }: Survey): Problem[] {
  const { failedChannels = [], cluster, node, quorum } = document;
  return (quorum.have ? failedChannels : []).map(({ name: channel, nodes }) =>
    problem("channel-failed", "cluster", cluster, {
      at: channel,
      summary: `No node can deliver notifications on channel ${channel}`,
      consequence: "Its recipients are not informed of problems",
      remedies: [remedy(
        "Repair the channel. The waiting messages are then sent automatically",
        manual(
          nodes.includes(node) ? node : nodes[0]!,
          `Fix the cause that "bascule notify test ${channel}" shows`,
        ),
      )],
    })
  );
}

/** The problems that the agents find by inspecting their machines. See `src/agent/host`. */
import type { Problem } from "../health_types.ts";
import type { GroupStatus } from "../types.ts";
import { lacksAccess } from "./agent_problems.ts";
import { apply, manual, problem, remedy, run } from "./problem.ts";
import type { Report, Survey } from "./survey.ts";

const OF_NODES = {
  "agent-cannot-start": (node: string) => ({
    summary: `The agent on ${node} would not rejoin the cluster after a restart or a reboot`,
    consequence: `The cluster would then lose ${node} and its vote`,
  }),
  "host-check-failed": (node: string) => ({
    summary: `${node} does not pass "bascule check --host"`,
    consequence: `A start, a failover or a reboot may not work as intended on ${node}`,
  }),
  "host-unchecked": (node: string) => ({
    summary: `The agent on ${node} cannot complete the inspection of its machine`,
    consequence: `New faults of ${node} may go unnoticed`,
  }),
  "host-advice": (node: string) => ({
    summary: `"bascule check --host" has advice for ${node}`,
    consequence: "The advice may not apply to this cluster",
  }),
};

/** Returns the problems of machines, file systems and duplicate addresses. */
export function hostProblems(survey: Survey): Problem[] {
  const codes = Object.keys(OF_NODES) as (keyof typeof OF_NODES)[];
  // A start gives the account of a witness its key file.
  const isReal = ({ node, name }: Report) => name !== "key" || !lacksAccess(survey, node, name);
  const found = [
    ...codes.flatMap((code) => survey.reports(code).filter(isReal).map((it) => ofNode(code, it))),
    ...survey.reports("config-unrecorded").map(unrecorded),
    ...survey.reports("config-unverified").map((each) => unverified(survey, each)),
    ...[...survey.reports("file-system-full"), ...survey.reports("file-system-filling")].map(space),
    ...survey.reports("address-conflict").map(conflict),
  ];
  // During a move, two nodes may report on the same group.
  return found.filter(({ id }, at) => found.findIndex((each) => each.id === id) === at);
}

/** Why a failover might not work, if a passive node cannot test a prerequisite of the group. */
export function uncheckedDoubt(survey: Survey, { name, owner }: GroupStatus): string | undefined {
  const found = survey.reports("host-unchecked")
    .find((each) => each.name === name && each.node !== owner);
  return found && `a test of its prerequisites on ${found.node} has no result`;
}

function ofNode(code: keyof typeof OF_NODES, { node, name, detail }: Report): Problem {
  return problem(code, "node", node, {
    ...OF_NODES[code](node),
    ...(name !== "" && { at: name }),
    details: [detail],
    remedies: [remedy(
      "Correct the cause, and check again",
      manual(node, 'Follow the instructions of "bascule check --host"'),
      run(node, "Check again", "bascule check --host"),
    )],
  });
}

function unrecorded({ node, detail }: Report): Problem {
  return problem("config-unrecorded", "node", node, {
    summary: `The agent on ${node} cannot store the configuration that it has applied`,
    details: [detail],
    consequence:
      "The history may miss a revision, and a crash may activate a different configuration",
    remedies: [remedy(
      "Repair the state directory. The agent retries automatically",
      manual(node, "Check the free space and the permissions of the state directory"),
    )],
  });
}

function unverified(
  { document }: Survey,
  { node, values: [number, previous] = [] }: Report,
): Problem {
  const title = number ? `revision ${number}` : "the configuration";
  const back = apply(node, "Apply the previous revision", "--revision", previous ?? "");
  return problem("config-unverified", "cluster", document.cluster, {
    summary: `"bascule apply" ended before it had verified ${title}`,
    consequence: "The change may be incomplete, and it is not undone if a group fails",
    remedies: [
      remedy("Complete the run", apply(node, "Verify the change")),
      ...previous ? [remedy(`To undo the change, return to revision ${previous}`, back)] : [],
    ],
  });
}

/** The node is not part of the id, because the file system moves with its group. */
function space({ code, node, name, detail, values: [path, what] = [] }: Report): Problem {
  const isFull = code === "file-system-full";
  return problem(isFull ? "file-system-full" : "file-system-filling", "group", name, {
    at: `${path}:${what}`,
    summary: `The file system ${path} of group ${name} ${
      isFull ? "has run" : "is running"
    } out of ${what}`,
    details: [detail],
    consequence: `Writes ${isFull ? "fail" : "will fail"}, and a failover does not help`,
    remedies: [remedy(
      "Delete files, or enlarge the file system",
      manual(node, `Delete files in ${path}, or see "bascule volume resize --help"`),
    )],
  });
}

function conflict({ node, name, detail, values: [address = ""] = [] }: Report): Problem {
  return problem("address-conflict", "group", name, {
    at: address,
    summary: `Another machine uses the virtual IP address ${address} of group ${name}`,
    details: [detail],
    consequence:
      `Clients may reach the wrong machine, and ${name} would not start after a failover`,
    remedies: [remedy(
      "Remove the address from the other machine",
      manual(node, 'Find the machine by its MAC address, with "ip neighbour" or on the switch'),
    )],
  });
}

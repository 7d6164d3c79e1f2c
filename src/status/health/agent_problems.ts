/** The problems of an agent's own installation: its executable, its account and its status port. */
import { shellLine } from "../../base/quote.ts";
import { restartKind } from "../../config/changes/restart_kind.ts";
import type { Problem } from "../health_types.ts";
import { nodesWithOldAgents, OLDEST_SUPPORTED } from "./old_agents.ts";
import { manual, problem, remedy, restart, run } from "./problem.ts";
import type { Report, Survey } from "./survey.ts";

/** Returns the problems that the agents report about themselves. */
export function agentProblems(survey: Survey): Problem[] {
  const peers = nodesWithOldAgents(survey.document).filter((it) => it !== survey.document.node);
  return [
    ...peers.map(unsupportedAgent),
    ...survey.reports("agent-outdated").map((each) => outdatedAgent(survey.document.quorum, each)),
    ...survey.reports("status-port-failed").map(failedPort),
    ...survey.reports("witness-lacks-access").map(lackOfAccess),
    ...survey.reports("witness-needs-root").map(lackOfRoot),
  ];
}

/** Whether a witness may not read one of its files. Such a file is not known to have an error. */
export function lacksAccess(survey: Survey, node: string, file: "configuration" | "key"): boolean {
  return survey.reports("witness-lacks-access", file).some((each) => each.node === node);
}

/** The problem of a node whose agent is too old to work with this version. */
export function unsupportedAgent(node: string): Problem {
  return problem("agent-unsupported", "node", node, {
    summary: `The agent on ${node} is older than ${OLDEST_SUPPORTED}`,
    consequence:
      "This version does not work with such an agent, so replication and failovers may fail",
    remedies: [remedy(
      `Upgrade every node to ${OLDEST_SUPPORTED} first`,
      manual(node, `Install version ${OLDEST_SUPPORTED}, and restart the agent`),
    )],
  });
}

/** The problem of an agent whose executable has been replaced. Its value is the agent's service. */
function outdatedAgent(
  { mode }: { readonly mode: string },
  { node, detail, values: [service = ""] = [] }: Omit<Report, "code" | "name">,
): Problem {
  // An instance of the template has its own runtime directory, which its unit knows.
  const command = service.includes("@")
    ? shellLine("systemctl", "reload", service)
    : "bascule restart";
  return problem("agent-outdated", "node", node, {
    summary: `The executable on ${node} has been replaced, but the agent runs the previous one`,
    details: [detail],
    consequence: `The upgrade of ${node} is unfinished, and takes effect at the agent's next start`,
    remedies: [
      restartKind(mode, []) === "in-place"
        ? remedy("Complete the upgrade", run(node, "Restart the agent in place", command))
        : remedy(
          `When all replicas are UpToDate, complete the upgrade, which moves the groups off ${node}`,
          restart(node),
        ),
    ],
  });
}

function failedPort({ node, detail }: Report): Problem {
  return problem("status-port-failed", "node", node, {
    summary: `The status port of ${node} does not answer`,
    details: [detail],
    consequence: `A load balancer that checks the port sends no clients to ${node}`,
    remedies: [remedy(
      "Remove the cause. The agent retries automatically",
      manual(node, 'If the port is in use, find the other program with "ss -ltnp"'),
    )],
  });
}

function lackOfAccess({ node, name, values: [unit = ""] = [] }: Report): Problem {
  const command = shellLine("systemctl", "reload", unit);
  return problem("witness-lacks-access", "node", node, {
    at: name,
    summary: `The account of the witness ${node} may not read the ${name} file`,
    consequence: `The agent on ${node} keeps its previous ${name}`,
    remedies: [
      remedy("Give the account access to the file", run(node, "Reload the unit", command)),
    ],
  });
}

function lackOfRoot({ node, name, detail }: Report): Problem {
  const confine = run(node, "Return the agent to root", "bascule confine");
  const isEdit = name === "edit";
  const what = isEdit ? "configuration file" : "configuration";
  return problem("witness-needs-root", "node", node, {
    summary: `${node} runs without privileges, but its ${what} needs root`,
    details: [detail],
    consequence: "That part of the configuration fails when it is needed",
    remedies: isEdit
      ? [remedy(
        'Apply the file with "bascule apply", which changes the account, or push it yourself',
        run(node, "Push the file", "bascule config push"),
        confine,
      )]
      : [remedy("Change the account of the witness", confine)],
  });
}

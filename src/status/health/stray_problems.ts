/** The problems of services that run outside the cluster, and of the files that they have written. */
import { listed } from "../../base/format.ts";
import { shellLine } from "../../base/quote.ts";
import type { Problem, Step } from "../health_types.ts";
import type { GroupStatus } from "../types.ts";
import { apply, manual, problem, remedy, run } from "./problem.ts";
import { stopManually } from "./resource_problems.ts";
import type { Report, Survey } from "./survey.ts";

/** Returns the problems of a group's stray copies on all nodes. */
export function strayProblems(survey: Survey, { name, searching }: GroupStatus): Problem[] {
  const byNode = Map.groupBy(survey.reports("stray-copy", name), ({ node }) => node);
  return [
    ...[...byNode].map(([node, reports]) => strayCopy(survey, name, node, reports)),
    ...survey.reports("hidden-files", name).map(hiddenFiles),
    ...survey.reports("gate-missing", name).map(missingGate),
    ...survey.reports("stray-search-failed", name).map(failedSearch),
    ...searching === undefined ? [] : [problem("stray-search", "group", name, {
      summary: `The search for stray copies of ${name} has not finished on ${listed(searching)}`,
      consequence: `${name} cannot start until then`,
    })],
  ];
}

function strayCopy(
  { document }: Survey,
  name: string,
  node: string,
  reports: readonly Report[],
): Problem {
  const stop = document.maintenance
    ? run(node, "End maintenance mode", "bascule maintenance off")
    : run(node, "Clean up", `bascule cleanup ${name}`);
  return problem("stray-copy", "group", name, {
    at: node,
    summary: `Group ${name} has a stray copy on ${node}, which the cluster has not started`,
    details: reports.map(({ detail }) => detail),
    consequence: "The service may run twice, and the data that the copy writes is not replicated",
    remedies: [
      remedy("Let the agent stop the copy", stop),
      stopManually(name, node),
    ],
  });
}

function hiddenFiles({ name, node, detail, values = [] }: Report): Problem {
  const look = 'To see the files, open a shell with "unshare --mount", and run "umount --lazy" ' +
    "on the mount point in that shell. This does not affect the service";
  const mail = mailSteps(node, values);
  return problem("hidden-files", "group", name, {
    at: node,
    summary: `A mount of group ${name} hides local files on ${node}`,
    details: [detail],
    consequence: `The files were written to the local disk of ${node}, for example by a stray ` +
      `copy or a package upgrade. They are not replicated, and ${name} does not see them`,
    remedies: [
      remedy(
        `${mail.length > 0 ? "Deliver the hidden mail, save any other" : "Save any"} files that ` +
          "you need, and acknowledge the problem",
        ...mail,
        manual(node, look),
        run(node, "Acknowledge the problem", `bascule cleanup ${name}`),
      ),
    ],
  });
}

/** The shell uncovers the local queue, and reaches the mounted one through its parent process. */
function mailSteps(node: string, [mountPoint, intake]: readonly string[]): Step[] {
  if (mountPoint === undefined || intake === undefined) return [];
  const script = 'umount -l "$0" && cd "$1" && mv -n -- * "/proc/$PPID/root$1/"';
  const command = shellLine("unshare", "--mount", "sh", "-c", script, mountPoint, intake);
  return [run(node, "Move the hidden mail into the queue, which then delivers it", command)];
}

function missingGate({ name, node, detail }: Report): Problem {
  return problem("gate-missing", "group", name, {
    at: node,
    summary: `A start gate of group ${name} is missing or has no effect on ${node}`,
    details: [`Units without a working gate: ${detail}`],
    consequence: `A command or a package upgrade can start a second copy of ${name} on ${node}`,
    remedies: [remedy("Install the gate again", apply(node, "Install the gate"))],
  });
}

function failedSearch({ name, node, detail }: Report): Problem {
  return problem("stray-search-failed", "group", name, {
    at: node,
    summary: `The search for stray copies of ${name} keeps failing on ${node}`,
    details: [detail],
    consequence: `A second copy of ${name} on ${node} would not be reported`,
    remedies: [
      remedy(
        "Remove the cause",
        manual(node, "Repair the status check, or the file system that does not respond"),
      ),
    ],
  });
}

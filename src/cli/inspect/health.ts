/**
 * `bascule health`: reports the verdict and the problems, with an exit code for scripts. With
 * `--nagios`, it is a monitoring plugin.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { option } from "@optique/core/primitives";
import { askStatus } from "../../api/client.ts";
import { headline, problemText } from "../../status/health/problem.ts";
import type { ClusterHealth, Verdict } from "../../status/health_types.ts";
import type { StatusDocument } from "../../status/types.ts";
import { defineCommand } from "../base/command.ts";
import { CommandError, EXIT, PLUGIN_EXIT } from "../../base/exit.ts";
import type { GlobalOptions } from "../base/options.ts";
import { printLine } from "../base/output.ts";
import { findHealth, findRuntimeDirectory } from "./local_status.ts";
import { forecastLines, problemLines, verdictLine } from "./problem_lines.ts";

const EXIT_CODES: Readonly<Record<Verdict, number>> = {
  OK: EXIT.done,
  DEGRADED: EXIT.degraded,
  DOWN: EXIT.down,
};

export const healthCommand = defineCommand(
  "health",
  {
    brief: message`Show the verdict and the problems, and exit with a code that reflects them.`,
    description:
      `The exit code is 0 if the cluster is OK, 3 if it is DEGRADED and 4 if it is DOWN. It is 1 if
      the local agent does not answer.`,
  },
  object({
    json: option("--json", {
      description: message`Print the verdict, the problems and the failover forecast as JSON.`,
    }),
    nagios: option("--nagios", {
      description:
        message`Act as a Nagios or Icinga plugin: print a status line with performance data, and exit with 0 (OK), 1 (WARNING), 2 (CRITICAL) or 3 (UNKNOWN).`,
    }),
  }),
  runHealth,
);

type Options = GlobalOptions & { readonly json: boolean; readonly nagios: boolean };

/** Resolves to the exit code of the verdict. */
export async function runHealth(options: Options): Promise<number> {
  if (options.nagios) return await runPlugin(options);
  const document = await askStatus(await findRuntimeDirectory(options));
  const health = await findHealth(document);
  if (options.json) printLine(JSON.stringify(health, null, 2));
  else {
    const forecast = health.failover.flatMap((each) => forecastLines(document, each));
    printLine([
      verdictLine(health),
      ...health.problems.flatMap(problemLines),
      ...(forecast.length > 0 ? ["", ...forecast] : []),
    ].join("\n"));
  }
  return EXIT_CODES[health.verdict];
}

/** A plugin reports even its own failure on standard output, where the monitoring system reads. */
async function runPlugin(options: Options): Promise<number> {
  try {
    if (options.json) throw new CommandError("--json and --nagios cannot be combined");
    const document = await askStatus(await findRuntimeDirectory(options));
    const { state, lines } = pluginOutput(document, await findHealth(document));
    printLine(lines.join("\n"));
    return PLUGIN_EXIT[state];
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    printLine(`BASCULE UNKNOWN - ${pluginText(error.message)}`);
    return PLUGIN_EXIT.UNKNOWN;
  }
}

/** Returns the plugin's state, its status line with performance data, and one line per problem. */
export function pluginOutput(
  document: StatusDocument,
  health: ClusterHealth,
): { readonly state: keyof typeof PLUGIN_EXIT; readonly lines: readonly string[] } {
  const { verdict, problems, failover } = health;
  const having = (severity: string) => problems.filter((each) => each.severity === severity).length;
  const isCritical = verdict === "DOWN" || having("critical") > 0;
  const state = isCritical ? "CRITICAL" : verdict === "OK" ? "OK" : "WARNING";
  const { quorum, nodes, groups, volumes } = document;
  const online = nodes.filter(({ state }) => state !== "offline").length;
  const dirty = volumes.flatMap(({ peers }) => peers)
    .reduce((sum, { outOfSyncBytes }) => sum + outOfSyncBytes, 0);
  const data = [
    `critical=${having("critical")};;0;0`,
    `warnings=${having("warning")};0;;0`,
    `votes=${quorum.votes};;;0;${quorum.expected}`,
    `nodes_online=${online};;;0;${nodes.length}`,
    `groups_down=${
      new Set(problems.flatMap(({ stops = [] }) => stops)).size
    };;0;0;${groups.length}`,
    `failover_ready=${failover.filter(({ ready }) => ready).length};;;0;${groups.length}`,
    `out_of_sync=${dirty}B;;;0`,
  ];
  const rest = problems.some((each) => each.acknowledged) ? "only acknowledged" : "no";
  const text = verdict === "OK"
    ? `cluster ${document.cluster} has ${rest} problems`
    : headline(health);
  return {
    state,
    lines: [
      `BASCULE ${state} - ${pluginText(text)} | ${data.join(" ")}`,
      ...problems.map((each) =>
        pluginText(`${each.severity} ${each.code}: ${problemText(each)} ${each.consequence}`)
      ),
    ],
  };
}

/** A vertical bar would begin the performance data, and a line break would end the status line. */
function pluginText(text: string): string {
  return text.replaceAll("|", "/").replace(/\s+/g, " ");
}

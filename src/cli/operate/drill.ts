/**
 * `bascule drill`: tests switchovers. It moves a group to each of its other candidate nodes and
 * back, and measures the downtime. It makes only planned moves, and can be interrupted at any time.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { optional } from "@optique/core/modifiers";
import { argument, option } from "@optique/core/primitives";
import { string } from "@optique/core/valueparser";
import { count, formatSeconds } from "../../base/format.ts";
import { pathText, phaseLines, slowestText, totalText } from "../../status/phases/wording.ts";
import { runtimeDirectory } from "../../api/runtime_directory.ts";
import { defineCommand } from "../base/command.ts";
import { Drill, type Move } from "../../admin/drill/drill.ts";
import { unexplainedDowntime } from "../../admin/drill/phases.ts";
import { endpointProbe, probeOf } from "../../admin/drill/watch.ts";
import type { Interactive } from "../../base/terminal.ts";
import { groupName } from "../base/names.ts";
import { type GlobalOptions, yesOption } from "../base/options.ts";
import { formatTable, printLine } from "../base/output.ts";
import { isPrimaryGroup } from "../../config/constraints/shared.ts";
import { confirm } from "../base/terminal.ts";
import { WAITING_TIMEOUT_MS } from "../../admin/drill/waiting_client.ts";

export const drillCommand = defineCommand(
  "drill",
  {
    brief: message`Test switchovers of a group, and measure the downtime.`,
    description:
      `The command moves the group to each of its other candidate nodes, and then back to the
      node where it started. Clients cannot reach the group during each move. The group returns from a node on which its endpoint answers differently. The drill does not start
      if a node, a link or a volume is degraded.`,
  },
  object({
    group: argument(groupName, {
      description: message`The group to move, or @VOLUME for the Primary of a shared volume.`,
    }),
    probe: optional(option("--probe", string({ metavar: "URL" }), {
      description:
        message`Measure client downtime by probing this address every 10 ms, or every 250 ms for mail, FTP and MySQL: tcp://ADDRESS:PORT, or a URL as for an endpoint. Default: the group's first endpoint.`,
    })),
    yes: yesOption,
  }),
  runDrill,
);

/**
 * Returns exit code 0 if the drill succeeds, and otherwise 1. Throws a {@link CommandError} if the
 * drill cannot start.
 */
export async function runDrill(
  options: GlobalOptions & Interactive & {
    readonly group: string;
    readonly probe: string | undefined;
    readonly yes: boolean | undefined;
  },
): Promise<number> {
  const given = options.probe === undefined ? undefined : probeOf(options.probe);
  const directory = runtimeDirectory(options);
  const before = await new Drill(directory, options.group, given, options.terminal).group();
  const probe = given ?? (before.endpoint && endpointProbe(before.endpoint));
  const drill = new Drill(directory, options.group, probe, options.terminal);
  const route = await drill.prepare();
  const path = [route.home, ...route.stops].join(" → ");
  printLine(`${options.group} will move ${path} (${count(route.stops.length, "move")}).`);
  printLine(
    isPrimaryGroup(options.group)
      ? "During each move, I/O on the volume pauses. The groups that use it keep running."
      : before.resources.some(({ kind }) => kind === "vm")
      ? "During each move, a virtual machine pauses briefly if it has live migration enabled. " +
        "Otherwise it shuts down and boots on the next node."
      : "During each move, the group is unavailable while it stops on one node and starts on the next.",
  );
  const others = before.ties?.placed.filter((name) => name !== options.group) ?? [];
  if (others.length > 0) {
    printLine(
      `Because of colocation constraints, these groups may move too: ${others.join(", ")}.`,
    );
  }
  if (probe === undefined) {
    printLine(
      "Client downtime will not be measured. To measure it, add --probe tcp://ADDRESS:PORT.",
    );
  }
  confirm("Start the drill?", options.yes === true);
  return await drill.run(route, before.movedTo ?? null, printMoves);
}

function waitingText(to: string, delayMs: number): string {
  if (delayMs === Infinity) {
    return `A waiting client had not noticed the move to ${to} after ` +
      `${formatSeconds(WAITING_TIMEOUT_MS)}, so such clients hang until they time out. Check ` +
      '"reset_connections" in [cluster], and the firewalls and proxies in front of the group.';
  }
  const when = delayMs === 0 ? "before" : `${formatSeconds(delayMs, 2)} after`;
  return `A waiting client noticed the move to ${to} ${when} the service responded again.`;
}

function printMoves(moves: readonly Move[]): void {
  for (const { outage, clientDowntimeMs } of moves) {
    if (outage === null) continue;
    printLine(`Phases of ${pathText(outage)}: ${totalText(outage)}`);
    for (const line of phaseLines(outage)) printLine(`  ${line}`);
    const unexplained = unexplainedDowntime(outage, clientDowntimeMs ?? 0);
    if (unexplained !== null) printLine(`  ${unexplained}`);
  }
  for (const { to, waitingDelayMs } of moves) {
    if (waitingDelayMs !== null) printLine(waitingText(to, waitingDelayMs));
  }
  const header = [
    "FROM",
    "TO",
    "GROUP DOWNTIME",
    "CLIENT DOWNTIME",
    "SLOWEST PHASE",
  ];
  const rows = moves.map(({ from, to, groupDowntimeMs, clientDowntimeMs, outage }) => [
    from,
    to,
    formatSeconds(groupDowntimeMs, 2),
    clientDowntimeMs === null ? "-" : formatSeconds(clientDowntimeMs, 2),
    (outage && slowestText(outage)) ?? "-",
  ]);
  for (const line of formatTable(header, rows)) printLine(line);
}

/**
 * `bascule acknowledge` and `bascule unacknowledge`: accept a warning, or withdraw that.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { optional } from "@optique/core/modifiers";
import { argument, option } from "@optique/core/primitives";
import { string } from "@optique/core/valueparser";
import { askAgent, askStatus } from "../../api/client.ts";
import type { AcknowledgeCommand } from "../../api/commands.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { listed } from "../../base/format.ts";
import { sleep } from "../../os/process/timers.ts";
import { acknowledgementText, isSerious, whyBadReason } from "../../status/health/acknowledged.ts";
import { headline, problemText, reportedHealth } from "../../status/health/health.ts";
import type { StatusDocument } from "../../status/types.ts";
import { defineCommand } from "../base/command.ts";
import type { GlobalOptions } from "../base/options.ts";
import { printError, printLine } from "../base/output.ts";
import { findRuntimeDirectory } from "../inspect/local_status.ts";
import { wrapped } from "../../base/wrapped.ts";

const SECONDS: Readonly<Record<string, number>> = { s: 1, m: 60, h: 3600, d: 86_400 };
/** How the command waits for the other nodes. */
const POLLS = { count: 50, pauseMs: 200 } as const;

const problem = argument(string({ metavar: "PROBLEM" }), {
  description: message`The id of the problem, or its code if only one problem has that code.`,
});

export const acknowledgeCommand = defineCommand(
  "acknowledge",
  {
    brief: message`Accept a warning, so that it no longer affects the verdict.`,
    description: `The acknowledgement applies on all nodes. It does not apply if the problem becomes
      critical or shows a different cause. Without arguments, the command lists the acknowledgements
      and the ids of the warnings.`,
  },
  object({
    problem: optional(problem),
    reason: optional(option("--reason", string({ metavar: "TEXT" }), {
      description:
        message`Why the warning is acceptable, in up to 200 characters. Required with a problem.`,
    })),
    duration: optional(option("--for", string({ metavar: "DURATION" }), {
      description:
        message`The time until it expires, such as 12h or 30d. Default: until the problem is resolved.`,
    })),
  }),
  runAcknowledge,
);

export const unacknowledgeCommand = defineCommand(
  "unacknowledge",
  message`Withdraw the acknowledgement of a warning.`,
  object({ problem }),
  async (options) => {
    const runtime = await findRuntimeDirectory(options);
    const { acknowledgements = [] } = await askStatus(runtime);
    const all = acknowledgements.map(({ problem, reason }) => [problem, reason] as const);
    const problem = select(options.problem, all, "acknowledgement");
    return await send(runtime, { type: "unacknowledge", problem });
  },
);

type Options =
  & GlobalOptions
  & Readonly<Record<"problem" | "reason" | "duration", string | undefined>>;

async function runAcknowledge(options: Options): Promise<number> {
  const { problem: wanted, reason, duration } = options;
  if ((wanted ?? reason ?? duration) === undefined) {
    printLine(listing(await askStatus(await findRuntimeDirectory(options))).join("\n"));
    return EXIT.done;
  }
  if (wanted === undefined || reason === undefined) {
    const text = 'specify a problem and --reason. To list the warnings, run "bascule acknowledge"';
    throw new CommandError(text, EXIT.usage);
  }
  const refusal = whyBadReason(reason);
  if (refusal !== null) throw new CommandError(refusal, EXIT.usage);
  const expiry = duration === undefined ? {} : { seconds: secondsOf(duration) };
  const runtime = await findRuntimeDirectory(options);
  const { problems } = reportedHealth(await askStatus(runtime));
  const problem = select(wanted, problems.map((it) => [it.id, problemText(it)]), "problem");
  const by = Deno.env.get("SUDO_USER") || Deno.env.get("USER") || `user ${Deno.uid()}`;
  return await send(runtime, { type: "acknowledge", problem, reason, by, ...expiry });
}

/** The durations of the configuration are limited by timers, and have no days. */
function secondsOf(duration: string): number {
  const [, number, unit = ""] = /^(\d{1,9}(?:\.\d+)?)([smhd])$/.exec(duration) ?? [];
  const seconds = Math.ceil(Number(number) * SECONDS[unit]!);
  if (seconds > 0) return seconds;
  const text =
    `--for ${duration} is not a duration. Write a positive number and s, m, h or d, as in 30d`;
  throw new CommandError(text, EXIT.usage);
}

function select(
  wanted: string,
  all: (readonly [id: string, text: string])[],
  noun: string,
): string {
  if (all.some(([id]) => id === wanted)) return wanted;
  const found = all.filter(([id]) => id.startsWith(`${wanted}:`));
  if (found.length === 1) return found[0]![0];
  const lines = found.length === 0
    ? [`there is no ${noun} ${wanted}. For a list, run "bascule acknowledge"`]
    : [
      `${wanted} matches ${found.length} ${noun}s. Specify one of these ids:`,
      ...found.flatMap(([id, text]) => [id, ...wrapped(text, "  ")]),
    ];
  throw new CommandError(lines.join("\n"), EXIT.usage);
}

function listing(status: StatusDocument): string[] {
  const { problems } = reportedHealth(status);
  const accepted = (status.acknowledgements ?? []).flatMap((each) => {
    const found = problems.find(({ id }) => id === each.problem);
    const state = found?.acknowledged
      ? "acknowledged"
      : `no effect, because the problem ${found ? "has changed" : "is not reported now"}`;
    return [`${each.problem} (${state})`, ...wrapped(acknowledgementText(each), "  ")];
  });
  const open = problems.filter((each) => each.severity === "warning" && !isSerious(each))
    .flatMap((each) => [`${each.id} (not acknowledged)`, ...wrapped(problemText(each), "  ")]);
  return [...accepted.length > 0 ? accepted : ["There are no acknowledgements."], ...open];
}

async function send(runtime: string, command: AcknowledgeCommand): Promise<number> {
  await askAgent(runtime, "POST", "/v1/command", command);
  let status = await askStatus(runtime);
  const pending = () => status.acknowledgementsPending ?? [];
  const isAwaited = () =>
    status.nodes.some((it) => it.state !== "offline" && pending().includes(it.name));
  for (let poll = 0; poll < POLLS.count && isAwaited(); poll++) {
    await sleep(POLLS.pauseMs);
    status = await askStatus(runtime);
  }
  printLine(
    `${command.problem} is ${command.type === "acknowledge" ? "now" : "no longer"} acknowledged.`,
  );
  printLine(headline(reportedHealth(status)));
  if (pending().length > 0) {
    printError(
      `note: the change has not reached ${
        listed(pending())
      }. A node receives it as soon as it is ` +
        "reachable and runs a version that supports acknowledgements",
    );
  }
  return EXIT.done;
}

/**
 * `bascule apply`: brings all nodes to the state that the configuration file describes.
 * The work is done in `src/admin/apply`.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { multiple, optional } from "@optique/core/modifiers";
import { option } from "@optique/core/primitives";
import { string } from "@optique/core/valueparser";
import { path } from "@optique/run/valueparser";
import type { Config } from "../../config/types.ts";
import { pause } from "../../os/process/timers.ts";
import { defineCommand } from "../base/command.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { nodeName, volumeName } from "../base/names.ts";
import { printError, printLine, writeText } from "../base/output.ts";
import { checkAmong, type CopyOptions } from "../../admin/remote/copy.ts";
import { execute, prepare, recheck, Restored } from "../../admin/apply/executor.ts";
import { Fleet } from "../../admin/apply/fleet.ts";
import type { Choices } from "../../admin/apply/plan/situation.ts";
import { planLines } from "./plan_text.ts";
import { describeStep, type Plan } from "../../admin/apply/steps.ts";
import { awaitHealth, conclude, currentProblems } from "../../admin/apply/verdict.ts";
import { identifyLocalNode } from "../../admin/own_addresses.ts";
import { findVolume, localNode, openConfig } from "../../config/selection.ts";
import { durationOf, sshOptions, yesOption } from "../base/options.ts";
import { confirm } from "../base/terminal.ts";

const POLL_MS = 300;

interface ApplyOptions extends CopyOptions {
  readonly yes: boolean | undefined;
  readonly json: boolean;
  readonly adopt: readonly string[];
  readonly empty: readonly string[];
  readonly ignoreChecks: boolean;
  readonly timeout: string | undefined;
}

/** How far a run has come, for `--json`. */
interface Report {
  outcome: "refused" | "unchanged" | "pending" | "failed" | "restored" | "applied";
  plan?: Plan;
  error?: string;
}

export const applyCommand = defineCommand(
  "apply",
  {
    brief: message`Set up or change the cluster, so that it matches the configuration file.`,
    description:
      `The command inspects all nodes over ssh, prints a plan with the services that each step
      interrupts, and carries it out after confirmation. It never overwrites data. If it is
      interrupted, run it again. If a changed group does not start, it restores the previous
      configuration.`,
  },
  object({
    dryRun: option("--dry-run", {
      description: message`Only print the plan. The exit code is 5 if it has steps.`,
    }),
    yes: yesOption,
    json: option("--json", {
      description:
        message`Print the plan and the outcome as JSON, and the progress to standard error.`,
    }),
    adopt: multiple(option("--adopt", string({ metavar: "VOLUME=NODE" }), {
      description:
        message`Keep the data on the disk of NODE as the content of a new volume. May be repeated.`,
    })),
    empty: multiple(option("--empty", volumeName, {
      description:
        message`Create a new volume empty, although it has backups or an off-site copy, or their location is inaccessible. May be repeated.`,
    })),
    without: multiple(option("--without", nodeName, {
      description: message`Skip a node that is down. May be repeated.`,
    })),
    except: multiple(option("--except", path({ metavar: "FILE" }), {
      description: message`Do not copy a file that differs from node to node. May be repeated.`,
    })),
    ignoreChecks: option("--ignore-checks", {
      description:
        message`Continue despite the problems that "bascule check --host" reports. Disks are still checked for data.`,
    }),
    timeout: optional(option("--timeout", string({ metavar: "DURATION" }), {
      description:
        message`How long to wait for agents and groups. A running resync is not limited. The default is 5m.`,
    })),
    ...sshOptions,
  }),
  runApply,
);

async function runApply(options: ApplyOptions): Promise<number> {
  const report: Report = { outcome: "refused" };
  try {
    return await apply(options, report);
  } catch (error) {
    if (error instanceof Error) report.error = error.message;
    if (error instanceof Restored) report.outcome = "restored";
    throw error;
  } finally {
    if (options.json) printLine(JSON.stringify(jsonOf(report), null, 2));
  }
}

function jsonOf({ outcome, plan, error }: Report): object {
  // The rest of the plan includes the text of a configuration, which may contain secrets.
  const { differences = [], steps = [], notes = [], obstacles = [] } = plan ?? {};
  return {
    outcome,
    changed: ["failed", "restored", "applied"].includes(outcome),
    differences,
    steps: steps.map((step) => ({ ...step, text: describeStep(step) })),
    notes,
    obstacles,
    error: error ?? null,
  };
}

async function apply(options: ApplyOptions, report: Report): Promise<number> {
  const timeout = durationOf("--timeout", options.timeout ?? "5m");
  const config = openConfig(options);
  const target = { config, text: Deno.readTextFileSync(config.file) };
  const choices = choicesOf(config, options);
  const say = options.json ? printError : printLine;
  await using nodes = new Fleet(config, options);
  await nodes.open(choices.self);
  const ports = { nodes, timeout, say, pause: () => pause(POLL_MS), now: () => performance.now() };
  const job = await prepare(ports, target, choices);
  const { steps, obstacles } = report.plan = job.plan;
  if (obstacles.length > 0) {
    const title = "The configuration cannot be applied, so nothing was changed:";
    throw new CommandError([title, ...obstacles].join("\n  "));
  }
  for (const line of planLines(job.plan)) say(line);
  report.outcome = steps.length === 0 ? "unchanged" : "pending";
  if (options.dryRun) return steps.length === 0 ? EXIT.done : EXIT.pending;
  if (steps.length === 0) return conclude(ports, await currentProblems(ports, choices.self));
  if (options.yes !== true) {
    await askToContinue();
    await recheck(ports, job);
  }
  report.outcome = "failed";
  await execute(ports, job).catch((error) => {
    if (!(error instanceof CommandError) || error instanceof Restored) throw error;
    throw new CommandError(`${error.message}\nFix the cause, then run "bascule apply" again`);
  });
  report.outcome = "applied";
  say("The configuration is applied.");
  return await awaitHealth(ports, job);
}

function choicesOf(config: Config, options: ApplyOptions): Choices {
  const self = (identifyLocalNode(config, options) ?? localNode(config, options)).name;
  const others = config.nodes.map(({ name }) => name).filter((name) => name !== self);
  checkAmong("--without", options.without, others);
  for (const name of options.empty) findVolume(config, name);
  const valid = config.volumes.flatMap(({ name, replicas }) =>
    replicas.map(({ node }) => `${name}=${node}`)
  );
  const adopt = new Map<string, string>();
  for (const word of options.adopt) {
    const [volume = "", node = ""] = word.split("=");
    if (!valid.includes(word) || adopt.has(volume)) {
      const all = valid.join(", ") || "no volumes are configured";
      const text = `--adopt ${word}: specify a volume once, with one of its nodes (${all})`;
      throw new CommandError(text, EXIT.usage);
    }
    adopt.set(volume, node);
  }
  return { self, adopt, empty: options.empty, ignoreChecks: options.ignoreChecks };
}

/** The answer is read asynchronously, because the sessions end if their pings stop. */
async function askToContinue(): Promise<void> {
  const question = "Carry out this plan?";
  if (!Deno.stdin.isTerminal()) return confirm(question, false);
  writeText(Deno.stderr, `${question} Type yes: `);
  const line = new Uint8Array(256);
  const answer = new TextDecoder().decode(line.subarray(0, await Deno.stdin.read(line) ?? 0));
  if (answer.trim() !== "yes") throw new CommandError("nothing was changed");
}

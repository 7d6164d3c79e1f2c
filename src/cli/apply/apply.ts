/**
 * `bascule apply`: brings all nodes to the state that the configuration file describes.
 *
 * `fleet.ts` opens a session on each node, whose code is in `host/`. `plan/` turns the facts of the
 * nodes into steps, and `executor.ts` carries them out.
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
import { reportedHealth } from "../../status/health/health.ts";
import type { Problem } from "../../status/health_types.ts";
import { defineCommand } from "../base/command.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { nodeName, volumeName } from "../base/names.ts";
import { localNode, openConfig } from "../base/options.ts";
import { printError, printLine, writeText } from "../base/output.ts";
import { sshOptions } from "../../os/process/ssh.ts";
import { checkAmong, type CopyOptions } from "../../admin/remote/copy.ts";
import { identifyLocalNode } from "../init/this_machine.ts";
import { confirm, yesOption } from "../operate/manual_override.ts";
import { durationOf } from "../operate/update.ts";
import { findVolume } from "../volume/volume.ts";
import { execute, type Job, prepare, recheck, Restored } from "../../admin/apply/executor.ts";
import { Fleet } from "../../admin/apply/fleet.ts";
import type { Choices } from "../../admin/apply/plan/situation.ts";
import { planLines } from "./plan_text.ts";
import type { Ports } from "../../admin/apply/ports.ts";
import { describeStep, type Plan } from "../../admin/apply/steps.ts";
import { TimedOut, Watch } from "../../admin/apply/watch.ts";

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

async function currentProblems({ nodes }: Ports, node: string): Promise<Problem[]> {
  const status = await nodes.status(node);
  if (status === null) throw new CommandError(`the agent on ${node} does not answer`);
  return reportedHealth(status).problems.filter(({ severity }) => severity !== "info");
}

async function awaitHealth(ports: Ports, { survey, plan, choices }: Job): Promise<number> {
  const repaired = plan.steps.flatMap((step) =>
    "volume" in step ? [step.volume] : step.action.endsWith("-agent") ? [step.node] : []
  );
  try {
    const watch = new Watch(ports, survey);
    const { groups, problems } = plan.pending;
    return conclude(ports, await watch.health([...repaired, ...groups], problems));
  } catch (error) {
    if (!(error instanceof TimedOut)) throw error;
    const isDown = (await currentProblems(ports, choices.self)).some(({ stops }) => stops?.length);
    const text = `the cluster is not healthy: ${error.message}\nRun "bascule status"`;
    throw new CommandError(text, isDown ? EXIT.down : EXIT.degraded);
  }
}

/** Prints the verdict. A problem that the run has not caused fails it only if a group is down. */
function conclude({ say }: Ports, problems: readonly Problem[]): number {
  const isDown = problems.some(({ stops }) => stops?.length);
  const summary = problems.map(({ summary }) => summary).join(" ");
  say(problems.length === 0 ? "OK: no problems" : `${isDown ? "DOWN" : "DEGRADED"}: ${summary}`);
  return isDown ? EXIT.down : EXIT.done;
}

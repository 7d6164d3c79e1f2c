/**
 * `bascule apply`: brings all nodes to the state that the configuration file describes.
 * The work is done in `src/admin/apply`.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { multiple, optional } from "@optique/core/modifiers";
import { argument, option } from "@optique/core/primitives";
import { integer, string } from "@optique/core/valueparser";
import { path } from "@optique/run/valueparser";
import { pause } from "../../os/process/timers.ts";
import { defineCommand } from "../base/command.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { nodeName, volumeName } from "../base/names.ts";
import { statIfExists } from "../../os/disk/file_errors.ts";
import { Output, readAnswer, UndoOffer } from "./dialogue.ts";
import type { Ports } from "../../admin/apply/ports.ts";
import { prepareReturn } from "../../admin/apply/way_back.ts";
import { checkAmong } from "../../admin/remote/copy.ts";
import type { Course } from "../../admin/apply/course.ts";
import { isStandalone } from "../../admin/apply/host/programs.ts";
import { recordRevision, requireApproved } from "../../admin/apply/job.ts";
import { canUndo, execute } from "../../admin/apply/run.ts";
import { Restored } from "../../admin/apply/undo.ts";
import { type Subject, subjectOf, type SubjectOptions } from "../../admin/apply/subject.ts";
import { shareHistory } from "../../admin/apply/shared_history.ts";
import { drillNewGroups } from "../../admin/apply/first_drill.ts";
import { Fleet } from "../../admin/apply/fleet.ts";
import type { Choices } from "../../admin/apply/plan/situation.ts";
import { planLines } from "./plan_text.ts";
import { describeStep, isIrreversible, type Plan } from "../../admin/apply/steps.ts";
import { awaitHealth, conclude, currentProblems } from "../../admin/apply/verdict.ts";
import { findVolume } from "../../config/selection.ts";
import { durationOf, sshOptions, unreplicatedOption, yesOption } from "../base/options.ts";
import { confirm } from "../base/terminal.ts";

const POLL_MS = 300;
const MISSING_PROTECTIONS =
  'The cluster still lacks these protections. Edit the configuration, and run "bascule apply" again:';

interface ApplyOptions extends SubjectOptions {
  readonly overwrite: boolean;
  readonly renumber: boolean;
  readonly restore: boolean;
  readonly release: string | undefined;
  readonly yes: boolean | undefined;
  readonly json: boolean;
  readonly verbose: boolean;
  readonly adopt: readonly string[];
  readonly empty: readonly string[];
  readonly ignoreChecks: boolean;
  readonly allowsUnreplicated: boolean;
  readonly noDrill: boolean;
  readonly timeout: string | undefined;
  readonly wait: string | undefined;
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
    brief: message`Set up or change the cluster to match the configuration file.`,
    description:
      `The command inspects all nodes over ssh, prints a plan with the services that each step
      interrupts, and carries it out after confirmation. It never overwrites data. If a changed
      group does not start, it returns to the previous revision. It ends with a drill of each new
      group. It continues after a hangup, and
      Ctrl-C offers the undo. If it is killed, run it again.`,
  },
  object({
    file: optional(argument(path({ metavar: "FILE" }), {
      description:
        message`A draft under any path. With a draft, this machine need not be a node. Default: the local node's configuration file.`,
    })),
    dryRun: option("--dry-run", {
      description: message`Only print the plan. The exit code is 5 if it has steps.`,
    }),
    verbose: option("--verbose", {
      description:
        message`Print each step of the plan. By default, the similar steps of a node share a line, unless they interrupt a service or destroy data.`,
    }),
    yes: yesOption,
    json: option("--json", {
      description:
        message`Print the plan and the outcome as JSON, and the progress to standard error.`,
    }),
    revision: optional(option("--revision", integer({ metavar: "NUMBER", min: 1 }), {
      description:
        message`Return to an earlier revision, with its scripts. On a machine that is not a node, FILE serves to find the nodes.`,
    })),
    files: optional(
      option("--files", path({ metavar: "DIR", mustExist: true, type: "directory" }), {
        description:
          message`With FILE: take scripts, certificates and keys from this directory, which stands for the root directory of the nodes.`,
      }),
    ),
    overwrite: option("--overwrite", {
      description:
        message`Continue despite a conflict with a newer revision, an unapplied edit, or a node's own version of a file that a new group or a new machine is to get.`,
    }),
    renumber: option("--renumber", {
      description:
        message`Change the IDs of the accounts that collide with those of a copied service, and the owners of their files. Only the node that receives the service is changed.`,
    }),
    upgrade: option("--upgrade", {
      description:
        message`Install this executable on the nodes, and restart their agents one at a time.`,
    }),
    restore: option("--restore", {
      description: message`Fill each new volume from its newest intact backup.`,
    }),
    release: optional(option("--release", nodeName, {
      description:
        message`End the cluster. This node keeps the data on its plain disks, and runs the services without bascule.`,
    })),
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
        message`Continue despite the problems that "bascule check --host" and the tests of ports, addresses and free space report. Disks are still checked for data.`,
    }),
    allowsUnreplicated: unreplicatedOption,
    noDrill: option("--no-drill", {
      description:
        message`Do not test a new group by moving it to its other nodes and back. These nodes remain untested.`,
    }),
    timeout: optional(option("--timeout", string({ metavar: "DURATION" }), {
      description:
        message`How long to wait for agents and groups. A running resync is not limited. The default is 5m.`,
    })),
    wait: optional(option("--wait", string({ metavar: "DURATION" }), {
      description:
        message`How long to wait for another run that has locked a node. By default, the command fails at once.`,
    })),
    ...sshOptions,
  }),
  runApply,
);

async function runApply(options: ApplyOptions): Promise<number> {
  const report: Report = { outcome: "refused" };
  const output = new Output();
  const { printLine, printError } = output;
  const terminal = { ...options.terminal, printLine, printError };
  try {
    const wait = options.wait &&
      { waitsUntil: performance.now() + durationOf("--wait", options.wait) };
    return await apply({ ...options, ...wait, terminal, file: fileOf(options) }, report, output);
  } catch (error) {
    if (error instanceof Error) report.error = error.message;
    if (error instanceof Restored) report.outcome = "restored";
    throw error;
  } finally {
    if (options.json) printLine(JSON.stringify(jsonOf(report), null, 2));
    await output.flushed();
  }
}

/** A release sets the file aside, and must still be repeatable. */
function fileOf({ file, config, release }: ApplyOptions): string | undefined {
  const released = `${config}.released`;
  return file ??
    (release && !statIfExists(config) && statIfExists(released) ? released : undefined);
}

function jsonOf({ outcome, plan, error }: Report): object {
  // The rest of the plan includes the text of a configuration, which may contain secrets.
  const { differences = [], notes = [], warnings = [], obstacles = [], outlook = [] } = plan ?? {};
  const steps = [...plan?.steps ?? [], ...plan?.drills ?? []];
  return {
    outcome,
    changed: ["failed", "restored", "applied"].includes(outcome),
    differences,
    steps: steps.map((step) => ({
      ...step,
      text: describeStep(step),
      irreversible: isIrreversible(step),
    })),
    outlook,
    revision: outcome === "applied" && plan!.revision || null,
    notes,
    warnings,
    obstacles,
    error: error ?? null,
  };
}

async function apply(options: ApplyOptions, report: Report, output: Output): Promise<number> {
  const timeout = durationOf("--timeout", options.timeout ?? "5m");
  const subject = await subjectOf(options);
  const { target, remark, revision } = subject;
  checkCombination(subject, options);
  const choices = choicesOf(subject, options);
  const say = options.json ? output.printError : output.printLine;
  await using nodes = new Fleet(subject, options);
  await nodes.open();
  // The run that held the lock may have replaced the file, and this one must not revert that.
  if (!subject.draft && (await subjectOf(options)).target.text !== target.text) {
    await nodes[Symbol.asyncDispose]();
    return await apply(options, report, output);
  }
  const ports = { nodes, timeout, say, pause: () => pause(POLL_MS), now: () => performance.now() };
  const plan = () => prepareReturn(ports, target, choices, revision?.number);
  const job = await plan();
  if (remark !== undefined && job.target.config.hash !== revision?.hash) say(`Note: ${remark}.`);
  const { steps, obstacles } = report.plan = job.plan;
  if (obstacles.length > 0) {
    const title = "The configuration cannot be applied, so nothing was changed:";
    throw new CommandError([title, ...obstacles].join("\n  "));
  }
  report.outcome = steps.length === 0 ? "unchanged" : "pending";
  if (steps.length === 0 && options.release !== undefined) {
    say("Nothing to do: the cluster has already ended.");
    return EXIT.done;
  }
  for (const line of planLines(job.plan, options)) say(line);
  if (options.dryRun) return steps.length === 0 ? EXIT.done : EXIT.pending;
  if (steps.length === 0) {
    // A script that no group uses may have changed, although no other node needs a copy.
    if (choices.release === undefined) {
      await recordRevision(ports, job);
      await shareHistory(nodes, job.target, say);
    }
    return conclude(ports, await currentProblems(ports, choices.self));
  }
  if (options.yes !== true) {
    await askToContinue(output);
    requireApproved((await plan()).plan, steps);
  }
  return await carryOut(ports, job, report, new UndoOffer(output, canUndo(job)));
}

async function carryOut(
  ports: Ports & { readonly nodes: Fleet },
  job: Course,
  report: Report,
  { attendance, wantsUndo }: UndoOffer,
): Promise<number> {
  const { choices: { release }, plan: { revision, advice = [] } } = job;
  const confirmedAt = ports.now();
  report.outcome = "failed";
  await attendance.during(
    execute({ ...ports, wantsUndo }, job).catch((error) => {
      if (!(error instanceof CommandError) || error instanceof Restored) throw error;
      throw new CommandError(`${error.message}\nFix the cause, then run the same command again`);
    }),
    'the run was abandoned, and is not verified. Run "bascule status"',
  );
  report.outcome = "applied";
  if (release !== undefined) {
    ports.say(
      `The cluster has ended. ${release} runs the services, and bascule can be uninstalled.`,
    );
    return EXIT.done;
  }
  await shareHistory(ports.nodes, job.target, ports.say);
  ports.say(`The configuration is applied as revision ${revision}.`);
  const whileAttended = attendance.whileAttended.bind(attendance);
  await drillNewGroups(ports, job, { confirmedAt, whileAttended });
  // A resync can take hours, and the nodes stay locked while it is awaited.
  try {
    return await attendance.whileAttended(() => awaitHealth(ports, job)) ?? EXIT.done;
  } finally {
    if (advice.length > 0) ports.say(MISSING_PROTECTIONS);
    for (const line of advice) ports.say(`  ${line}`);
  }
}

function checkCombination({ draft, target: { config } }: Subject, options: ApplyOptions): void {
  const { files, release, upgrade, restore, revision } = options;
  const keepers = config.nodes.filter(({ witness }) => !witness).map(({ name }) => name);
  const why = [
    files !== undefined && !draft && "--files requires a draft",
    [release, upgrade, restore, revision].filter(Boolean).length > 1 &&
    "specify only one of --release, --restore, --revision and --upgrade",
    release !== undefined && !keepers.includes(release) &&
    `--release: specify one of ${keepers.join(", ")}`,
    upgrade && !isStandalone() && "--upgrade requires the standalone executable",
    restore && !config.volumes.some(({ backup }) => backup) &&
    "--restore: no volume has a backup table",
  ].find(Boolean);
  if (why) throw new CommandError(`apply: ${why}`, EXIT.usage);
}

function choicesOf(
  { target: { config }, local, draft, provenance }: Subject,
  options: ApplyOptions,
): Choices {
  const names = config.nodes.map(({ name }) => name);
  const self = local ?? names.find((name) => !options.without.includes(name)) ?? names[0]!;
  const others = names.filter((name) => name !== self);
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
  const { allowsUnreplicated, empty, ignoreChecks, overwrite, renumber, restore, release } =
    options;
  const permits = {
    allowsUnreplicated,
    ignoreChecks,
    overwrite,
    renumber,
    drills: !options.noDrill,
  };
  return { self, draft, provenance, adopt, empty, restore, release, ...permits };
}

async function askToContinue(output: Output): Promise<void> {
  const question = "Carry out this plan?";
  if (!Deno.stdin.isTerminal()) return confirm(question, false);
  output.write(Deno.stderr, `${question} Type yes: `);
  if (await readAnswer() !== "yes") throw new CommandError("nothing was changed");
}

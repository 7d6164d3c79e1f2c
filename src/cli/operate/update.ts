/**
 * `bascule update`: runs a command on each node in turn, and reboots the nodes on request, while the
 * cluster keeps serving.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { optional } from "@optique/core/modifiers";
import { option } from "@optique/core/primitives";
import { string } from "@optique/core/valueparser";
import { checkReady, portsOf } from "../../admin/update/cluster.ts";
import type { StatusDocument } from "../../status/types.ts";
import { defineCommand } from "../base/command.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { durationOf, type GlobalOptions, sshOptions, yesOption } from "../base/options.ts";
import { printError, printLine } from "../base/output.ts";
import { Attendance, interruptedText } from "../../os/process/attendance.ts";
import type { SshOptions } from "../../os/process/ssh.ts";
import { Machines } from "../../admin/update/machines.ts";
import { migrationAdvice } from "../../admin/update/migration.ts";
import { remainingNodes } from "../../admin/update/plan.ts";
import { type Progress, ProgressFile } from "../../admin/update/progress_file.ts";
import { NodeNeeded, Rollout, TakenOver } from "../../admin/update/rollout.ts";
import type { Interactive } from "../../base/terminal.ts";
import { localNode, openConfig } from "../../config/selection.ts";
import { confirm } from "../base/terminal.ts";

interface UpdateOptions extends GlobalOptions, SshOptions, Interactive {
  readonly run: string;
  readonly reboot: boolean;
  readonly timeout: string | undefined;
  readonly watch: string | undefined;
  readonly startOver: boolean;
  readonly dryRun: boolean;
  readonly yes: boolean | undefined;
}

export const updateCommand = defineCommand(
  "update",
  {
    brief: message`Run a command on each node in turn, with a single switchover.`,
    description:
      `The command goes through the cluster over ssh: the witness, the passive node, and after a
      switchover the formerly active node. It waits for full redundancy before each node, and stops at the
      first failure while the other nodes keep serving. Run it again on the same node to continue. The exit
      code is 3 if the update is incomplete because the local node is rebooting.`,
  },
  object({
    run: option("--run", string({ metavar: "COMMAND" }), {
      description: message`The shell command to run on each node. It cannot ask questions.`,
    }),
    reboot: option("--reboot", { description: message`Reboot each node after the command.` }),
    timeout: optional(option("--timeout", string({ metavar: "DURATION" }), {
      description:
        message`How long to wait for a reboot, or for the cluster to become healthy. A running resync is not limited. The default is 15m.`,
    })),
    watch: optional(option("--watch", string({ metavar: "DURATION" }), {
      description:
        message`How long to watch the groups after the switchover, before the formerly active node is updated. The default is 30s.`,
    })),
    startOver: option("--start-over", {
      description: message`Forget an unfinished update, and update every node again.`,
    }),
    dryRun: option("--dry-run", { description: message`Print the order and change nothing.` }),
    ...sshOptions,
    yes: yesOption,
  }),
  runUpdate,
);

/** Exit code 0 when every node is updated, and 3 when the local node is rebooting. */
export async function runUpdate(options: UpdateOptions): Promise<number> {
  const timeout = durationOf("--timeout", options.timeout ?? "15m");
  const watch = durationOf("--watch", options.watch ?? "30s");
  const config = openConfig(options);
  const self = localNode(config, options).name;
  using file = new ProgressFile(config.paths.state);
  const earlier = options.startOver ? null : file.read();
  const progress = earlier ?? { began: new Date().toISOString(), done: [], current: null };
  const machines = new Machines(config, self, options);
  const ports = portsOf(config.paths.runtime, machines, options, file);
  if (earlier === null) await checkReady(config.paths.runtime, machines);
  else printLine(`Continuing the update that began at ${earlier.began}.`);
  describe(await ports.status(), progress, options);
  if (options.dryRun) return EXIT.done;
  confirm("Update these nodes?", options.yes === true);
  const settings = { self, reboot: options.reboot, timeout, watch };
  const again = howToContinue(self, options.startOver);
  const notice = interruptedText("before its next step, after it has watched any moved groups");
  using attendance = new Attendance(() => printError(notice));
  const isInterrupted = () => attendance.isInterrupted;
  const rollout = new Rollout({ ...ports, isInterrupted }, settings, progress);
  const abandoned = "the update was abandoned, so a group that fails may not return";
  const outcome = await attendance.during(rollout.run(), abandoned).catch(async (error) => {
    if (!(error instanceof CommandError)) throw error;
    const progress = file.read();
    const status = await ports.status().catch(() => null);
    const advice = progress === null || status === null
      ? []
      : migrationAdvice({ config, status, progress, command: options.run, again });
    throw new CommandError([stoppedText(error, progress, again), ...advice].join("\n"));
  });
  if (outcome === "rebooting") {
    printLine(`${self} is rebooting. When it is back, ${again}.`);
    return EXIT.degraded;
  }
  file.remove();
  printLine("Every node has been updated, and the cluster is fully redundant.");
  return EXIT.done;
}

function describe(status: StatusDocument | null, progress: Progress, options: UpdateOptions): void {
  const { done, current } = progress;
  for (const node of done) printLine(`${node}: already updated`);
  if (current !== null) printLine(`${current.node}: continue with the step "${current.step}"`);
  const begun = current === null ? done : [...done, current.node];
  for (const { node, role } of status === null ? [] : remainingNodes(status, begun)) {
    const move = role === "active node" ? "switch its groups over, " : "";
    printLine(`${node} (${role}): ${move}run the command${options.reboot ? ", reboot" : ""}`);
  }
}

/**
 * Tells the user how to resume. `--start-over` must be omitted then, because it discards the
 * progress.
 */
export function howToContinue(self: string, startOver: boolean): string {
  return `run the same command${startOver ? " without --start-over" : ""} on ${self} to continue`;
}

function stoppedText(error: CommandError, progress: Progress | null, again: string): string {
  const { node, step } = progress?.current ?? {};
  const state = node === undefined || error instanceof NodeNeeded || error instanceof TakenOver
    ? ""
    : ` at the step "${step}" of ${node}. A data node stays in standby mode meanwhile`;
  return `${error.message}.\nThe update has stopped${state}. Fix the cause, then ${again}.`;
}

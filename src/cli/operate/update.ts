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
import { parseDuration } from "../../config/syntax/units.ts";
import { pause } from "../../os/process/timers.ts";
import { awaitMove, isStillRunning } from "../../api/long_move.ts";
import { reportedHealth } from "../../status/health/health.ts";
import type { StatusDocument } from "../../status/types.ts";
import { askAgent } from "../../api/runtime_directory.ts";
import { defineCommand } from "../base/command.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { type GlobalOptions, localNode, openConfig } from "../base/options.ts";
import { printLine } from "../base/output.ts";
import { type SshOptions, sshOptions } from "../../os/process/ssh.ts";
import { confirm, yesOption } from "./manual_override.ts";
import { Machines } from "../../admin/update/machines.ts";
import { areTransient, obstacles, remainingNodes } from "../../admin/update/plan.ts";
import { type Progress, ProgressFile } from "../../admin/update/progress_file.ts";
import { NodeNeeded, Rollout, type RolloutPorts } from "../../admin/update/rollout.ts";

/** The interval at which the cluster or a rebooting node is polled, in milliseconds. */
const POLL = 500;

interface UpdateOptions extends GlobalOptions, SshOptions {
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
  const ports = portsOf(config.paths.runtime, machines, options.run, file);
  if (earlier === null) await prepare(config.paths.runtime, machines);
  else printLine(`Continuing the update that began at ${earlier.began}.`);
  describe(await ports.status(), progress, options);
  if (options.dryRun) return EXIT.done;
  confirm("Update these nodes?", options.yes === true);
  const settings = { self, reboot: options.reboot, timeout, watch };
  const again = howToContinue(self, options.startOver);
  const outcome = await new Rollout(ports, settings, progress).run().catch((error) => {
    throw error instanceof CommandError ? stopped(error, file.read(), again) : error;
  });
  if (outcome === "rebooting") {
    printLine(`${self} is rebooting. When it is back, ${again}.`);
    return EXIT.degraded;
  }
  file.remove();
  printLine("Every node has been updated, and the cluster is fully redundant.");
  return EXIT.done;
}

/** Parses the value of an option as milliseconds, or throws a usage error. */
export function durationOf(option: string, text: string): number {
  const duration = parseDuration(text);
  if ("error" in duration) throw new CommandError(`${option}: ${duration.error}`, EXIT.usage);
  return duration.value;
}

/** Refuses to begin unless the cluster is healthy and ssh reaches every node. */
async function prepare(runtime: string, machines: Machines): Promise<void> {
  const status = await askAgent(runtime, "GET", "/v1/status") as StatusDocument;
  const problems = obstacles(status, null);
  const lines = areTransient(problems) ? [] : problems.map(({ summary }) => summary);
  // A healthy cluster may still be configured so that a group has no other node.
  for (const { group, stoppedBy } of problems.length > 0 ? [] : reportedHealth(status).failover) {
    const { node } = stoppedBy.find(({ kind }) => kind === "node") ?? {};
    if (node === undefined) continue;
    lines.push(`Group ${group} cannot run without ${node}. Run "bascule stop ${group}" first.`);
  }
  if (lines.length > 0) {
    throw new CommandError(
      ["Cannot start the update, so nothing was changed:", ...lines].join("\n  "),
    );
  }
  for (const { name } of status.nodes) await machines.reach(name);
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

function stopped(error: CommandError, progress: Progress | null, again: string): CommandError {
  const { node, step } = progress?.current ?? {};
  const state = node === undefined || error instanceof NodeNeeded
    ? ""
    : ` at the step "${step}" of ${node}. A data node stays in standby mode meanwhile`;
  return new CommandError(
    `${error.message}.\nThe update has stopped${state}. Fix the cause, then ${again}`,
  );
}

function portsOf(
  runtime: string,
  machines: Machines,
  command: string,
  file: ProgressFile,
): RolloutPorts {
  return {
    status: () =>
      askAgent(runtime, "GET", "/v1/status").catch(() => null) as Promise<StatusDocument | null>,
    async standby(node, on) {
      await awaitMove(runtime, { type: "standby", node, on }).catch(
        (error) => {
          // A long switchover continues after the answer, and the next step waits for it.
          if (!isStillRunning(error)) throw error;
        },
      );
    },
    run: (node) => machines.run(node, command),
    bootId: (node) => machines.bootId(node),
    reboot: (node) => machines.reboot(node),
    save: (progress) => file.write(progress),
    say: printLine,
    pause: () => pause(POLL),
    now: () => performance.now(),
  };
}

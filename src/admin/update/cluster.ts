/** Connects a rolling update to the running cluster. */
import { problemText } from "../../status/health/problem.ts";
import { askStatus, statusIfRunning } from "../../api/client.ts";
import { isStillRunning } from "../../api/long_command.ts";
import { CommandError } from "../../base/exit.ts";
import type { Interactive } from "../../base/terminal.ts";
import { pause } from "../../os/process/timers.ts";
import { reportedHealth } from "../../status/health/health.ts";
import { LaterCommands } from "../later_commands.ts";
import { switchOver } from "../switchover.ts";
import type { Machines } from "./machines.ts";
import { areTransient, obstacles } from "./plan.ts";
import type { ProgressFile } from "./progress_file.ts";
import type { RolloutPorts } from "./rollout.ts";

/** The interval at which the cluster or a rebooting node is polled, in milliseconds. */
const POLL = 500;

/** Refuses to begin unless the cluster is healthy and ssh reaches every node. */
export async function checkReady(runtime: string, machines: Machines): Promise<void> {
  const status = await askStatus(runtime);
  const problems = obstacles(status, null);
  const lines = areTransient(problems) ? [] : problems.map(problemText);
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

/** The ports through which a rollout acts on the real nodes. */
export function portsOf(
  runtime: string,
  machines: Machines,
  { run: command, terminal }: Interactive & { readonly run: string },
  file: ProgressFile,
): Omit<RolloutPorts, "isInterrupted"> {
  let later = new LaterCommands(runtime);
  return {
    status: () => statusIfRunning(runtime),
    async standby(node, on) {
      later = new LaterCommands(runtime);
      await switchOver(runtime, { type: "standby", node, on }, terminal, later).catch(
        (error) => {
          // The switchover continues while the agent restarts, and the next step waits for it.
          if (!isStillRunning(error)) throw error;
        },
      );
    },
    laterCommand: (subjects) => later.find(subjects),
    run: (node) => machines.run(node, command),
    bootId: (node) => machines.bootId(node),
    reboot: (node) => machines.reboot(node),
    save: (progress) => file.write(progress),
    say: terminal.printLine,
    pause: () => pause(POLL),
    now: () => performance.now(),
  };
}

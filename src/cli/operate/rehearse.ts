/** `bascule rehearse`: asks the local agent for a rehearsal, and shows its progress. */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { argument, option } from "@optique/core/primitives";
import { askAgent, askStatus, statusIfRunning } from "../../api/client.ts";
import { runtimeDirectory } from "../../api/runtime_directory.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { sanitizeLogLine } from "../../base/log_line.ts";
import { sleep } from "../../os/process/timers.ts";
import { type RehearseCommand, resultText } from "../../status/rehearsal_status.ts";
import { defineCommand } from "../base/command.ts";
import { groupName } from "../base/names.ts";
import type { GlobalOptions } from "../base/options.ts";
import { printLine } from "../base/output.ts";

const POLL_MS = 300;
/** A rehearsal survives a pause of the agent, so an unanswered request is repeated. */
const ATTEMPTS = 6;

export const rehearseCommand = defineCommand(
  "rehearse",
  {
    brief: message`Test that a passive node can start a group, without an outage.`,
    description: `Run the command on a passive node. Its agent starts the group's services in a
      sandbox, on a temporary copy of their data. It checks and stops the services, and discards all
      changes. The exit code is 0 only if the whole group has passed.`,
  },
  object({
    group: argument(groupName, { description: message`The group to rehearse.` }),
    backup: option("--backup", {
      description: message`Use the newest backup instead of a new snapshot.`,
    }),
  }),
  runRehearse,
);

async function runRehearse(
  options: GlobalOptions & { readonly group: string; readonly backup: boolean },
): Promise<number> {
  const [directory, { group }, id] = [runtimeDirectory(options), options, crypto.randomUUID()];
  const { groups } = await askStatus(directory);
  if (groups.some(({ instanceOf }) => instanceOf === group)) {
    throw new CommandError(`group ${group} runs everywhere, so it has no passive node`, EXIT.usage);
  }
  if (groups.every(({ name }) => name !== group)) {
    throw new CommandError(`there is no group ${group}. See "bascule status"`, EXIT.usage);
  }
  const source = options.backup ? "backup" : "snapshot";
  const command: RehearseCommand = { type: "rehearse", group, source, id };
  const send = (body: RehearseCommand) => askAgent(directory, "POST", "/v1/command", body);
  await send(command);
  using listeners = new DisposableStack();
  const cancel = () => void send({ ...command, cancel: true }).catch(() => {});
  for (const signal of ["SIGINT", "SIGTERM"] as const) {
    Deno.addSignalListener(signal, cancel);
    listeners.defer(() => Deno.removeSignalListener(signal, cancel));
  }
  return await follow(directory, command);
}

async function askPatiently(directory: string) {
  for (let attempt = 1; attempt < ATTEMPTS; attempt++, await sleep(POLL_MS)) {
    const status = await statusIfRunning(directory);
    if (status !== null) return status;
  }
  return await askStatus(directory);
}

async function follow(directory: string, command: RehearseCommand): Promise<number> {
  for (let shown = 0;; await sleep(POLL_MS)) {
    const { node, rehearsals = [] } = await askPatiently(directory);
    const latest = rehearsals.find(({ latest }) => latest?.id === command.id)?.latest;
    if (latest === undefined) {
      throw new CommandError(
        `the rehearsal was interrupted, because the agent on ${node} has restarted or the group's ` +
          "configuration has changed",
      );
    }
    const { steps, result } = latest;
    for (const step of steps.slice(shown)) printLine(sanitizeLogLine(step));
    shown = steps.length;
    if (result === undefined) continue;
    printLine(sanitizeLogLine(resultText(command, node, result)));
    for (const line of result.output ?? []) printLine(`  ${line}`);
    return result.outcome === "passed" ? EXIT.done : EXIT.failed;
  }
}

/**
 * `bascule status`: shows nodes, groups and volumes, once or continuously.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { optional } from "@optique/core/modifiers";
import { argument, option } from "@optique/core/primitives";
import { askStatus } from "../../api/client.ts";
import { groupsNamed } from "../../config/constraints/instances.ts";
import type { StatusDocument } from "../../status/types.ts";
import { defineCommand } from "../base/command.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { groupName } from "../base/names.ts";
import type { GlobalOptions } from "../base/options.ts";
import { printLine } from "../base/output.ts";
import { findHealth, findRuntimeDirectory } from "./local_status.ts";
import { statusText } from "./status_table.ts";

/** The refresh interval of `--watch`, in milliseconds. */
const WATCH_INTERVAL = 1_000;
/** Moves the cursor to the top left corner and clears the screen (ECMA-48 CUP and ED). */
const CLEAR = "\x1b[H\x1b[J";

export const statusCommand = defineCommand(
  "status",
  message`Show the state of nodes, groups and volumes. This is the view of the local agent.`,
  object({
    group: optional(argument(groupName, {
      description:
        message`Show only this group and its volumes. The verdict and the problems are always those of the whole cluster.`,
    })),
    json: optional(option("--json", {
      description:
        message`Print the full status as JSON. With --watch, print one document per line.`,
    })),
    watch: optional(option("--watch", {
      description: message`Refresh the status every second until interrupted.`,
    })),
  }),
  runStatus,
);

/** Prints the status. Throws a {@link CommandError} if the agent is unreachable. */
export async function runStatus(
  options: GlobalOptions & {
    readonly group?: string | undefined;
    readonly json: boolean | undefined;
    readonly watch: boolean | undefined;
  },
): Promise<number> {
  const runtimeDir = await findRuntimeDirectory(options);
  const { group, json = false } = options;
  // Only the first request must succeed, so that `--watch` survives a restart of the agent.
  const first = await render(await askStatus(runtimeDir), group, json ? 2 : null);
  if (options.watch !== true) {
    printLine(first);
    return EXIT.done;
  }
  // A plain `status` starts faster without the timers of Node.js.
  const { sleep } = await import("../../os/process/timers.ts");
  for (;;) {
    printLine(await renderScreen(runtimeDir, group, json));
    await sleep(WATCH_INTERVAL);
  }
}

/** Returns the output for one refresh of `--watch`. */
async function renderScreen(
  runtimeDir: string,
  group: string | undefined,
  json: boolean,
): Promise<string> {
  const clear = !json && Deno.stdout.isTerminal() ? CLEAR : "";
  try {
    const text = await render(await askStatus(runtimeDir), group, json ? 0 : null);
    return clear + text + (json || clear !== "" ? "" : "\n");
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    return json ? JSON.stringify({ error: error.message }) : clear + error.message;
  }
}

/** Returns JSON with this indentation, or tables if it is null. */
async function render(
  document: StatusDocument,
  group: string | undefined,
  indent: number | null,
): Promise<string> {
  const shown = group === undefined ? document : limitedTo(group, document);
  if (indent !== null) return JSON.stringify(shown, null, indent);
  const health = await findHealth(document);
  const failover = health.failover.filter((each) =>
    shown.groups.some(({ name }) => name === each.group)
  );
  return statusText(shown, { ...health, failover });
}

function limitedTo(group: string, document: StatusDocument): StatusDocument {
  const groups = groupsNamed(document.groups, group);
  if (groups.length === 0) {
    const names = document.groups.map(({ name }) => name).join(", ");
    throw new CommandError(
      `there is no group ${group}. Configured groups: ${names || "none"}`,
      EXIT.usage,
    );
  }
  const ids = groups.flatMap(({ resources }) => resources.map(({ id }) => id));
  const volumes = document.volumes.filter(({ name }) =>
    ids.includes(`volume:${name}`) || ids.includes(`attachment:${name}`)
  );
  return { ...document, groups, volumes };
}

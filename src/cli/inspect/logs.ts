/**
 * `bascule logs`: shows the output of a group's resources on the local node. It does not need a
 * running agent.
 *
 * @module
 */
import { basename, dirname } from "node:path";
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { optional, withDefault } from "@optique/core/modifiers";
import { argument, option } from "@optique/core/primitives";
import { integer, string } from "@optique/core/valueparser";
import { directoryDespiteErrors } from "../../config/file.ts";
import { loadConfig } from "../../config/load.ts";
import type { ResourceConfig } from "../../config/types.ts";
import { pause } from "../../os/process/timers.ts";
import { idOf } from "../../resource/process/output/file_name.ts";
import { type LogLine, LogReader } from "../../status/log_reader.ts";
import { formatTime, isOutputRead } from "../../status/logging.ts";
import { logFilesOf } from "../../status/resource_logs.ts";
import { defineCommand } from "../base/command.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { groupName } from "../base/names.ts";
import { reasonOf, statIfExists } from "../../os/disk/file_errors.ts";
import type { GlobalOptions } from "../base/options.ts";
import { printError, printLine } from "../base/output.ts";
import { groupNamedOn, groupsNamed } from "../../config/constraints/instances.ts";
import { localNode, openConfig } from "../../config/selection.ts";
import { sanitizeLogLine } from "../../base/log_line.ts";

/** The polling interval of `--follow`, in milliseconds. */
const FOLLOW_INTERVAL = 200;

export const logsCommand = defineCommand(
  "logs",
  message`Show the output of a group's programs and scripts on the local node.`,
  object({
    group: argument(groupName, { description: message`The group whose output to show.` }),
    resource: optional(argument(string({ metavar: "RESOURCE" }), {
      description:
        message`Show only this resource. Use the name that "bascule status" shows, with or without its kind. Default: all resources.`,
    })),
    last: withDefault(
      option("--last", integer({ metavar: "N", min: 0 }), {
        description: message`The number of lines to show.`,
      }),
      100,
    ),
    follow: option("-f", "--follow", {
      description: message`Keep printing new output until interrupted.`,
    }),
    json: option("--json", { description: message`Print one JSON object per line.` }),
  }),
  runLogs,
);

interface LogsOptions extends GlobalOptions {
  readonly group: string;
  readonly resource: string | undefined;
  readonly last: number;
  readonly follow: boolean;
  readonly json: boolean;
}

/**
 * Returns exit code 0 even if there is no output. An unknown group or resource results in code 2.
 */
async function runLogs(options: LogsOptions): Promise<number> {
  const { last, follow, json } = options;
  const { group, state, written } = sourceOf(options);
  const resources = written.filter(({ id }) => isSelected(id, options));
  const readers = new Map<string, LogReader>();
  // A push can add and remove resources, so the log files are listed again on every poll.
  const poll = () =>
    readable(state, () => {
      for (const id of [...resources.map(({ id }) => id), ...idsWithLog(state, group)]) {
        if (!isSelected(id, options) || readers.has(id)) continue;
        readers.set(id, new LogReader(state, group, id));
      }
      return newLines([...readers.values()]);
    });
  const print = (lines: readonly LogLine[]) => {
    for (const line of lines) printLine(json ? JSON.stringify(line) : formatLogLine(line));
  };
  try {
    const lines = poll();
    if (readers.size === 0) {
      const known = [...new Set([...written.map(({ id }) => id), ...idsWithLog(state, group)])];
      throw unknown(options.config, `${group} has no resource ${options.resource}`, known);
    }
    print(lines.slice(Math.max(0, lines.length - last)));
    for (const hint of resources.flatMap(externalLogHints)) printError(hint);
    if (lines.length === 0) {
      const who = options.resource ?? group;
      printError(
        `${who} has no output on the local node. Run "bascule status" to see which node runs it`,
      );
    }
    while (follow && isOutputRead()) {
      await pause(FOLLOW_INTERVAL);
      print(poll());
    }
    return EXIT.done;
  } finally {
    for (const reader of readers.values()) reader.close();
  }
}

/**
 * Finds the state directory and the group's configured resources. Existing logs can be read even if
 * the configuration file is invalid.
 */
function sourceOf(
  options: LogsOptions,
): { group: string; state: string; written: readonly ResourceConfig[] } {
  const { config: file, group } = options;
  if (loadConfig(file, options.paths).config === undefined) {
    const state = options.paths.state ?? directoryDespiteErrors(file, "state");
    if (state !== undefined && readable(state, () => idsWithLog(state, group)).length > 0) {
      return { group, state, written: [] };
    }
  }
  const config = openConfig(options);
  const { paths, groups } = config;
  const meant = groupsNamed(groups, group);
  const found = meant.length > 1
    ? groupNamedOn(meant, group, localNode(config, options).name)
    : meant[0];
  if (found) return { group: found.name, state: paths.state, written: found.resources };
  throw unknown(file, `there is no group ${group}`, groups.map(({ name }) => name));
}

function unknown(file: string, what: string, known: readonly string[]): CommandError {
  const choices = known.length === 0 ? "None is configured" : `Specify one of ${known.join(", ")}`;
  return new CommandError(`${file}: ${what}. ${choices}`, EXIT.usage);
}

function isSelected(id: string, { resource = id }: LogsOptions): boolean {
  return resource === id || resource === id.slice(id.indexOf(":") + 1);
}

function idsWithLog(state: string, group: string): string[] {
  const folder = dirname(logFilesOf(state, group, "").now);
  if (statIfExists(folder) === undefined) return [];
  return [...Deno.readDirSync(folder)].filter(({ name }) => name.endsWith(".log"))
    .flatMap(({ name }) => idOf(basename(name, ".log")) ?? []);
}

/**
 * Merges the new lines by timestamp. The lines of each resource stay in order even if the clock was
 * set back.
 */
function newLines(readers: readonly LogReader[]): LogLine[] {
  return readers.flatMap((reader) => {
    let at = 0;
    return reader.read().map((line) => ({ line, at: at = Math.max(at, Date.parse(line.time)) }));
  }).sort((a, b) => a.at - b.at).map(({ line }) => line);
}

function readable<T>(state: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    const fix = error instanceof Deno.errors.PermissionDenied
      ? "Run this command as root"
      : "Check the directory, or specify a different one with --state-dir";
    throw new CommandError(`${state}/logs cannot be read: ${reasonOf(error)}. ${fix}`);
  }
}

function formatLogLine({ time, resource, text }: LogLine): string {
  const clean = text.split("\t").map(sanitizeLogLine).join("\t");
  const labelled = clean.startsWith(`${resource} `) ? clean : `${resource} ${clean}`;
  return `${formatTime(new Date(time))} ${labelled}`;
}

function externalLogHints(resource: ResourceConfig): string[] {
  const what = `The output of ${resource.id} is stored by`;
  if (resource.kind === "systemd") return [`${what} systemd. Run "journalctl -u ${resource.unit}"`];
  if (resource.kind === "vm") {
    return [`${what} libvirt, in /var/log/libvirt/qemu/${resource.name}.log`];
  }
  return resource.kind === "container" || resource.kind === "compose"
    ? [`${what} the container engine. Use "podman logs" or "docker logs"`]
    : [];
}

/**
 * `bascule report`: collects diagnostic information about the local node in one text, for a support
 * request or a bug report.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { selfCommand } from "../../os/process/self.ts";
import { errorMessage } from "../../base/errors.ts";
import { loadConfig } from "../../config/load.ts";
import { withoutQueries } from "../../base/urls.ts";
import { discreetUrl } from "../../config/sections/notify.ts";
import type { Config } from "../../config/types.ts";
import { isBusyBox } from "../../resource/process/busybox.ts";
import { runCommand } from "../../resource/process/child.ts";
import { ScriptArguments } from "../../status/script_arguments.ts";
import { defineCommand } from "../base/command.ts";
import { EXIT } from "../../base/exit.ts";
import type { GlobalOptions } from "../base/options.ts";
import { printLine } from "../base/output.ts";

/** The bascule commands whose output the report includes. */
const BASCULE_COMMANDS = [
  ["version"],
  ["check"],
  ["status"],
  ["health"],
  ["explain", "--verbose"],
  ["volume", "status"],
  ["events", "--last", "1000"],
];
/** The system commands whose output the report includes. */
const SYSTEM_COMMANDS = [
  ["uname", "-a"],
  ["cat", "/etc/os-release"],
  ["uptime"],
  ["free", "-m"],
  ["df", "-h"],
  ["lsblk", "-o", "NAME,SIZE,TYPE,FSTYPE,MOUNTPOINTS,RO,MODEL"],
  ["ip", "-brief", "address"],
  ["ip", "-stats", "link"],
  // The journal has the unmasked output of the services.
  ["systemctl", "--no-pager", "--lines=0", "status", "bascule"],
  ["dmesg", "--level=emerg,alert,crit,err,warn"],
];
/** Each command has its own timeout, so that a hung disk cannot block the rest of the report. */
const COMMAND_TIMEOUT_MS = 20_000;
/** Longer output is truncated to this many final lines. */
const MAX_LINES = 1000;

export const reportCommand = defineCommand(
  "report",
  message`Print diagnostic information about the local node, without the secrets of the configuration.`,
  object({}),
  runReport,
);

/** Returns exit code 0 even if some information could not be collected. */
export async function runReport(options: GlobalOptions): Promise<number> {
  const globals = [
    ...["--config", options.config],
    ...(options.node === undefined ? [] : ["--node", options.node]),
    ...(options.paths.state === undefined ? [] : ["--state-dir", options.paths.state]),
    ...(options.paths.runtime === undefined ? [] : ["--runtime-dir", options.paths.runtime]),
  ];
  const { config } = loadConfig(options.config, options.paths);
  const secrets = new ScriptArguments().learn(config ?? { groups: [] });
  for (const words of BASCULE_COMMANDS) {
    await printOutput(
      `bascule ${words.join(" ")}`,
      [...selfCommand(), ...words, ...globals],
      secrets,
    );
  }
  heading(`${options.config}, as parsed`);
  printLine(configuration(secrets.hide(config)));
  for (const [program = "", ...args] of SYSTEM_COMMANDS) {
    // BusyBox has none of the long options, which only shorten or extend the output.
    const known = await isBusyBox(program) ? args.filter((word) => !/^-.{2}/.test(word)) : args;
    await printOutput([program, ...known].join(" "), [program, ...known], secrets);
  }
  return EXIT.done;
}

function heading(text: string): void {
  printLine(`\n== ${text}`);
}

/** Prints the output of a command under a heading, whether or not the command succeeds. */
async function printOutput(
  title: string,
  command: readonly string[],
  secrets: ScriptArguments,
): Promise<void> {
  heading(title);
  const lines: string[] = [];
  try {
    const { code } = await runCommand({
      command,
      environment: { LC_ALL: "C.UTF-8", NO_COLOR: "1" },
      onLine: (line) => {
        lines.push(line);
        if (lines.length > MAX_LINES) lines.shift();
      },
    }, AbortSignal.timeout(COMMAND_TIMEOUT_MS));
    if (code !== 0) lines.push(`(exit code ${code})`);
  } catch (error) {
    lines.push(`(${errorMessage(error)})`);
  }
  for (const line of lines) printLine(withoutValues(secrets.hide(line)));
}

/** Removes the values from a change that an earlier release has logged with its secrets. */
function redactReleasedChange(line: string): string {
  return line.replace(/ was .*, becomes .*/, " changes");
}

/**
 * Redacts possible secrets from a line of output. Messages may quote the configuration, and systemd
 * shows the arguments of processes.
 */
function withoutValues(line: string): string {
  const redacted = withoutQueries(redactReleasedChange(line))
    .replace(/([├└]─ *\d+ \S+) .*/, "$1 …");
  return /:\d+:\d+: \S/.test(redacted) ? redacted.replace(/"(?:[^"\\]|\\.)*"/g, '"…"') : redacted;
}

/** Returns the parsed configuration as JSON, with possible secrets redacted. */
function configuration(config: Config | undefined): string {
  if (config === undefined) return "(the configuration file has errors; see above)";
  return JSON.stringify(config, withoutSecrets, 2);
}

/**
 * A JSON replacer that redacts the places where passwords occur: command arguments, environments,
 * agent parameters, URLs and mount options.
 */
function withoutSecrets(key: string, value: unknown): unknown {
  const isCommand = ["command", "start", "stop", "status", "health", "claim", "holder", "args"]
    .includes(key);
  if (isCommand && Array.isArray(value)) {
    return value.map((word, index) => index === 0 && key !== "args" ? word : "…");
  }
  if (["url", "proxy"].includes(key) && typeof value === "string") return discreetUrl(value);
  if (key === "options" && typeof value === "string") {
    return value.replace(/\b(\w*(?:pass|cred|secret)\w*)=[^,]*/gi, "$1=…");
  }
  if ((key !== "environment" && key !== "parameters") || typeof value !== "object") return value;
  return Object.fromEntries(Object.keys(value ?? {}).map((name) => [name, "…"]));
}

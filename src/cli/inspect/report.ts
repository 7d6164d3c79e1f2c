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
import { loadConfig, loadText } from "../../config/load.ts";
import { withoutQueries } from "../../base/urls.ts";
import { discreetUrl } from "../../config/sections/notify.ts";
import type { Config } from "../../config/types.ts";
import { isBusyBox } from "../../resource/process/busybox.ts";
import { runCommand } from "../../resource/process/child.ts";
import { valueMask } from "./report_mask.ts";
import { stateDirectory } from "../../revisions/running_config.ts";
import { RevisionStore } from "../../revisions/store.ts";
import { ScriptArguments } from "../../status/script_arguments.ts";
import { withoutChangedValues } from "../../status/web/public_status.ts";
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
/** The keys of the parsed configuration whose lists are a program and its arguments. */
const COMMAND_KEYS = ["command", "start", "stop", "status", "health", "claim", "holder"];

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
  const values = [config, ...await formerConfigs(options)].flatMap((each) => valuesIn("", each));
  const maskValues = valueMask([...new Set(values)], config);
  const mask = (text: string) => maskValues(secrets.hide(text));
  for (const words of BASCULE_COMMANDS) {
    await printOutput(
      `bascule ${words.join(" ")}`,
      [...selfCommand(), ...words, ...globals],
      mask,
    );
  }
  heading(`${options.config}, as parsed`);
  printLine(configuration(secrets.hide(config)));
  for (const [program = "", ...args] of SYSTEM_COMMANDS) {
    // BusyBox has none of the long options, which only shorten or extend the output.
    const known = await isBusyBox(program) ? args.filter((word) => !/^-.{2}/.test(word)) : args;
    await printOutput([program, ...known].join(" "), [program, ...known], mask);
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
  mask: (text: string) => string,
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
  if (lines.length === 0) return;
  for (const line of mask(lines.join("\n")).split("\n")) printLine(withoutValues(line));
}

/** The events may quote a value that the file no longer has, and the file may be invalid. */
async function formerConfigs(options: GlobalOptions): Promise<(Config | undefined)[]> {
  // A user who cannot read the revisions cannot read the events either.
  const revisions = await new RevisionStore(stateDirectory(options)).list().catch(() => []);
  return revisions.map(({ text }) => loadText(text, options.config, options.paths).config);
}

/** The arguments, and the values of environments and parameters, in a part of the configuration. */
function valuesIn(key: string, part: unknown): string[] {
  if (typeof part !== "object" || part === null) return [];
  if (key === "environment" || key === "parameters") return Object.values(part).map(String);
  const first = firstArgument(key, part);
  if (first === undefined) return Object.entries(part).flatMap((entry) => valuesIn(...entry));
  // A program may print only the value of an option.
  return (part as string[]).slice(first).flatMap((word) => [word, word.replace(/^[\w.-]+=/, "")]);
}

/** The position of the first argument, if the value is a list with the arguments of a program. */
function firstArgument(key: string, value: unknown): number | undefined {
  if (!Array.isArray(value)) return undefined;
  if (key === "args") return 0;
  return COMMAND_KEYS.includes(key) ? 1 : undefined;
}

/**
 * Redacts possible secrets from a line of output. Messages may quote the configuration, and systemd
 * shows the arguments of processes.
 */
function withoutValues(line: string): string {
  const redacted = withoutQueries(withoutChangedValues(line))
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
  const first = firstArgument(key, value);
  if (first !== undefined) return (value as string[]).map((word, at) => at < first ? word : "…");
  if (["url", "proxy"].includes(key) && typeof value === "string") return discreetUrl(value);
  if (key === "options" && typeof value === "string") {
    return value.replace(/\b(\w*(?:pass|cred|secret)\w*)=[^,]*/gi, "$1=…");
  }
  if ((key !== "environment" && key !== "parameters") || typeof value !== "object") return value;
  return Object.fromEntries(Object.keys(value ?? {}).map((name) => [name, "…"]));
}

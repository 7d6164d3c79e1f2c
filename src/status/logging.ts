/** The agent's log: one line per event on standard error, for a terminal or for journald. */
import { configureSync, getLogger, type LogRecord, resetSync } from "@logtape/logtape";
import type { LogEvent } from "../protocol/messages.ts";
import { hasLostReader, LogOutput } from "../os/process/log_output.ts";
import { eventText } from "./event_text.ts";
import { sanitizeLogLine } from "../base/log_line.ts";

/** The severity of a log line. */
export type LogLevel = LogEvent["level"];

export interface LoggingOptions {
  /** The lowest level that is logged. The default is `info`. */
  readonly level?: LogLevel;
  /** The name of the local node, which is shown for events that name no node. */
  readonly node: string;
  /** Receives each line, including its newline. By default, lines go to standard error. */
  readonly write?: (line: string) => void;
}

const CATEGORY = "bascule";
const RULE_WIDTH = 16;
const STDOUT = 1;
const STDERR = 2;

/** The writer for standard error, unless the log has a custom `write`. */
let output: LogOutput | undefined;

/** Sets up the log of this process. A later call replaces an earlier one. */
export function setUpLogging(options: LoggingOptions): void {
  endLogging();
  const stderr = options.write ? undefined : output = new LogOutput(STDERR);
  const write = options.write ?? ((line) => stderr!.write(line));
  const sink = (record: LogRecord) => write(formatRecord(record, options.node) + "\n");
  configureSync({
    reset: true,
    sinks: { line: sink },
    loggers: [
      { category: CATEGORY, sinks: ["line"], lowestLevel: options.level ?? "info" },
      { category: ["logtape", "meta"], sinks: ["line"], lowestLevel: "error" },
    ],
  });
}

/** Undoes {@linkcode setUpLogging}. Later events are discarded. */
export function endLogging(): void {
  resetSync();
  output?.close();
  output = undefined;
}

/**
 * Whether standard output may still have a reader. A command that follows a log exits once it has
 * none.
 */
export function isOutputRead(): boolean {
  return !hasLostReader(STDOUT);
}

/** Writes an event to the agent's log. */
export function writeEventToLog(note: LogEvent): void {
  const { level, rule, node } = note;
  const shown = eventText(note);
  getLogger(CATEGORY)[level]("{text}", { text: shown, rule, ...(node !== undefined && { node }) });
}

/** Logs a line of plain text, such as the output of a script. */
export function logText(level: LogLevel, text: string): void {
  getLogger(CATEGORY)[level]("{text}", { text, rule: "output" });
}

/** Formats a record as `2026-11-24 00:04:13.123 warning a lease-lost web: …`, in local time. */
function formatRecord(record: LogRecord, self: string): string {
  const { text, rule, node } = record.properties as Partial<Record<string, string>>;
  const about = {
    time: new Date(record.timestamp),
    level: record.level,
    node: node ?? self,
    rule: rule ?? record.category.join("."),
  };
  return formatLine(about, text ?? record.message.map(String).join(""));
}

/** The columns that precede the text of a log line. */
export interface LineHead {
  readonly time: Date;
  readonly level: string;
  readonly node: string;
  readonly rule: string;
}

/** Formats a log line with aligned columns. */
export function formatLine({ time, level, node, rule }: LineHead, text: string): string {
  return [
    formatTime(time),
    level.padEnd("warning".length),
    node,
    rule.padEnd(RULE_WIDTH),
    sanitizeLogLine(text),
  ].join(" ");
}

/** Formats a time as `2026-11-24 00:04:13.123`, in the local time zone. */
export function formatTime(time: Date): string {
  const two = (value: number) => String(value).padStart(2, "0");
  const day = `${time.getFullYear()}-${two(time.getMonth() + 1)}-${two(time.getDate())}`;
  const clock = `${two(time.getHours())}:${two(time.getMinutes())}:${two(time.getSeconds())}`;
  return `${day} ${clock}.${String(time.getMilliseconds()).padStart(3, "0")}`;
}

/** The agent's log: one line per note on standard error, for a terminal or for journald. */
import { configureSync, getLogger, type LogRecord, resetSync } from "@logtape/logtape";
import type { Note } from "../protocol/messages.ts";
import { hasLostReader, LogOutput } from "../os/process/log_output.ts";
import { eventText } from "./event_text.ts";

/** Levels, the least first. */
export type LogLevel = Note["level"];

/** How the log is set up. */
export interface LoggingOptions {
  /** Least level that is shown. Default `info`. */
  readonly level?: LogLevel;
  /** Name of this node: shown for notes that are about none. */
  readonly node: string;
  /** Takes a line with its line feed. Default: standard error. */
  readonly write?: (line: string) => void;
}

const CATEGORY = "bascule";
const RULE_WIDTH = 16;
const STDOUT = 1;
const STDERR = 2;

/** Where the log goes, if that is standard error. */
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

/** Undoes {@linkcode setUpLogging}; then nothing is shown. */
export function endLogging(): void {
  resetSync();
  output?.close();
  output = undefined;
}

/** Whether somebody may still read the standard output: who follows a log ends with its reader. */
export function isOutputRead(): boolean {
  return !hasLostReader(STDOUT);
}

/** One line for a note. */
export function logNote(note: Note): void {
  const { level, rule, node } = note;
  const shown = eventText(note);
  getLogger(CATEGORY)[level]("{text}", { text: shown, rule, ...(node !== undefined && { node }) });
}

/** One line of plain text, such as what a script said. */
export function logText(level: LogLevel, text: string): void {
  getLogger(CATEGORY)[level]("{text}", { text, rule: "output" });
}

/** `2026-11-24 00:04:13.123 warning a  lease-lost       web: …`, in local time. */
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

/** What stands before the text of a line. */
export interface LineHead {
  readonly time: Date;
  readonly level: string;
  readonly node: string;
  readonly rule: string;
}

/** A line of the log. */
export function formatLine({ time, level, node, rule }: LineHead, text: string): string {
  return [
    formatTime(time),
    level.padEnd("warning".length),
    node,
    rule.padEnd(RULE_WIDTH),
    harmless(text),
  ].join(" ");
}

/** A text that stays one line, and steers no terminal. */
export function harmless(text: string): string {
  // deno-lint-ignore no-control-regex
  return text.replace(/[\x00-\x1f\x7f-\x9f]+/g, " ");
}

/** `2026-11-24 00:04:13.123`, in local time. */
export function formatTime(time: Date): string {
  const two = (value: number) => String(value).padStart(2, "0");
  const day = `${time.getFullYear()}-${two(time.getMonth() + 1)}-${two(time.getDate())}`;
  const clock = `${two(time.getHours())}:${two(time.getMinutes())}:${two(time.getSeconds())}`;
  return `${day} ${clock}.${String(time.getMilliseconds()).padStart(3, "0")}`;
}

/** Reads the scripts that the old configuration names. They are never run. */

import type { HostFacts } from "./draft.ts";

/** A path or a script's name at the start of a command, or after an interpreter or a wrapper. */
const PROGRAM =
  /(?<=(?:^|[;&|(]|(?<![\w.-])(?:(?:ba|da|k|z)?sh|python[\d.]*|perl|sudo|env|exec|nohup|if|then|else|timeout \w+)(?: -\w+)? ) ?["']?)(?:\/[^\s;&|()'"]+|[\w./-]+\.(?:sh|py|pl)\b)/g;
const SYSTEM_PROGRAM = /^(\/usr)?\/s?bin\/([a-z]+|python[\d.]+)$/;
/** Bounds the work for scripts that call each other. */
const MAX_SCRIPTS = 32;

/** What a command runs. */
export interface Program {
  /** The command, and the lines of its scripts and of the scripts that they call. */
  readonly lines: readonly CodeLine[];
  /** The scripts in the command itself that this machine does not have. */
  readonly unread: readonly string[];
}

/** A line without comments and without the text of log messages. */
export interface CodeLine {
  readonly code: string;
  /** Such as `line 3 of /opt/check`, or undefined for the command itself. */
  readonly where: string | undefined;
}

/** Reads the scripts of a shell command. */
export function readProgram(command: string, host: HostFacts): Program {
  const named = programsIn(command);
  const paths = new Set(named);
  const lines: CodeLine[] = [{ code: codeOf(command), where: undefined }];
  const unread: string[] = [];
  for (const path of paths) {
    const text = path.startsWith("/") ? host.scriptAt?.(path) : undefined;
    if (text === undefined && named.includes(path) && !SYSTEM_PROGRAM.test(path)) unread.push(path);
    for (const [index, line] of text?.split("\n").entries() ?? []) {
      const code = codeOf(line);
      lines.push({ code, where: `line ${index + 1} of ${path}` });
      for (const called of programsIn(code)) if (paths.size < MAX_SCRIPTS) paths.add(called);
    }
  }
  return { lines, unread };
}

function programsIn(code: string): string[] {
  return code.trim().replace(/\s+/g, " ").match(PROGRAM) ?? [];
}

function codeOf(line: string): string {
  return line.replace(/(^|\s)#.*/, "").replace(/\b(echo|logger) [^;&|$`]*/g, "");
}

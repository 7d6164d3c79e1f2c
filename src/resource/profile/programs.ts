/** Identifies the program that a process runs. */
import { createHash } from "node:crypto";
import { basename } from "node:path";
import { executableOf, readFromProcess } from "../../os/process/process.ts";
import { isGenericProgram } from "../process/generic_programs.ts";
import type { Program } from "./profile_types.ts";

/** The program of a process, or null if it has exited. */
export async function programOf(pid: number): Promise<Program | null> {
  const path = executableOf(pid);
  if (path === null) return null;
  if (!isGenericProgram(path)) return { path };
  const words = (await readFromProcess(pid, "cmdline")).split("\0");
  // A daemon that has changed its title has only one word.
  const script = words.slice(1).find((word) => /^[^-]/.test(word)) ?? words[0]!;
  const isInline = /^-\w*[ce]$/.test(words[words.indexOf(script) - 1] ?? "") ||
    !/^(\/.*\/)?[\w./:@+-]+$/.test(script);
  // An inline script or a title may contain a password.
  const digest = () => createHash("sha256").update(script).digest("hex").slice(0, 12);
  return { path, script: isInline ? `(text ${digest()})` : script };
}

/** Equal for two copies of a program, even if one was given its script by a relative path. */
export function programKey({ path, script }: Program): string {
  return script === undefined ? path : `${path} ${basename(script)}`;
}

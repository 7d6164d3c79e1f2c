/** The programs whose names do not identify the service that runs them. */
import { basename } from "node:path";

const INTERPRETER =
  /^((ba|da|k|z|tcl)?sh|perl|python|pypy|ruby|php|node(js)?|deno|bun|java|lua(jit)?|dotnet|mono(-sgen)?)[\d.]*$/;
const TOOL =
  /^(env|sleep|true|false|test|touch|cat|tail|echo|rm|mkdir|setsid|unshare|nice|flock|timeout|su|sudo|runuser|ip|systemctl|busybox|docker|podman|bascule)$/;

export function isInterpreter(program: string): boolean {
  return INTERPRETER.test(basename(program));
}

/** Whether a program is an interpreter or a common tool. */
export function isGenericProgram(program: string): boolean {
  return isInterpreter(program) || TOOL.test(basename(program));
}

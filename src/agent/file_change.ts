/** The reaction of the agent to a change of its configuration file. */
import { APPLY_ADVICE } from "../config/changes/change_text.ts";
import type { ClusterEvent } from "../protocol/events.ts";
import type { AgentInit } from "./agent_init.ts";
import type { FileState } from "./config_file.ts";

/** Logs a change of the file, keeps its secrets and its text, and returns the event for the core. */
export function acceptFile(init: AgentInit, file: FileState): ClusterEvent {
  const { found, text, problem, differences: { restart, refused } } = file;
  if (found !== null) {
    init.secrets.learn(found);
    init.configs.offer(found, text!);
  }
  logFile(init, file, problem === null ? "info" : "warning");
  const live = restart.length === 0 && refused.length === 0;
  return { type: "file", found: found && { config: found, live } };
}

/** Logs why the file is not in effect, unless it matches the running configuration. */
export function logFile(
  { config, node: { name: node }, note }: Pick<AgentInit, "config" | "node" | "note">,
  file: FileState,
  level: "info" | "warning",
): void {
  const text = changeMessage(node, config.file, file);
  if (text !== null) note({ level, rule: "config-file", node, text, known: {} });
}

function changeMessage(node: string, file: string, { found, problem }: FileState): string | null {
  if (problem !== null) {
    return `The configuration file on ${node} is invalid, and the running configuration remains in ` +
      `effect: ${problem}`;
  }
  return found &&
    `${file} on ${node} has changed (hash ${found.hash.slice(0, 12)}) and differs from the ` +
      `running configuration, which remains in effect. ${APPLY_ADVICE}`;
}

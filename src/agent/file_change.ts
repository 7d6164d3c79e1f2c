/** The reaction of the agent to a change of its configuration file. */
import type { ClusterEvent } from "../protocol/events.ts";
import type { AgentInit } from "./agent_init.ts";
import type { FileState } from "./config_file.ts";

/** Logs a change of the file, keeps its secrets and its text, and returns the event for the core. */
export function acceptFile(
  { config, node: { name: node }, secrets, configs, note }: AgentInit,
  { found, text, problem, differences: { restart, refused } }: FileState,
): ClusterEvent {
  if (found !== null) {
    secrets.learn(found);
    configs.offer(found, text!);
  }
  const news = changeMessage(node, config.file, { found, problem });
  const level = problem === null ? "info" : "warning";
  if (news !== null) note({ level, rule: "config-file", node, text: news, known: {} });
  const live = restart.length === 0 && refused.length === 0;
  return { type: "file", found: found && { config: found, live } };
}

/**
 * Returns the log message for a changed file, or null if the file matches the running
 * configuration.
 */
function changeMessage(
  node: string,
  file: string,
  { found, problem }: Omit<FileState, "differences">,
): string | null {
  if (problem !== null) {
    return `The configuration file on ${node} is invalid, and the running configuration remains in ` +
      `effect: ${problem}`;
  }
  return found &&
    `${file} on ${node} has changed (hash ${found.hash.slice(0, 12)}) and differs from the ` +
      'running configuration. To apply it, run "bascule apply"';
}

/** Refuses the commands that would leave a running group without a node, whichever client sends them. */
import type { StatusProvider } from "../api/api.ts";
import type { AgentCommand } from "../api/commands.ts";
import { waitFor } from "../api/wait.ts";
import { knownCluster, type ReadonlyState } from "../cluster/queries.ts";
import type { LogEvent } from "../protocol/messages.ts";
import { OUTDATED_BASIS } from "../protocol/operator_command.ts";
import {
  type Intervention,
  type Outage,
  outagesOf,
  outageText,
  overrideText,
  refusalText,
  whyNoUnmount,
} from "../status/health/command_forecast.ts";
import { excusing } from "../status/health/objections.ts";
import type { StatusDocument } from "../status/types.ts";
import type { FileState } from "./config_file.ts";

/**
 * The milliseconds, beyond one `keepalive`, for which an objection must last. It may stem from a view
 * that does not show the previous command yet, such as `unstandby` or `cleanup` on another node.
 */
const PATIENCE_MS = 3000;
const POLL_MS = 250;
/** The cluster core refuses a move for these objections itself, after a fresh read of its records. */
const REFUSED_BY_THE_CORE = excusing(
  "unreachable",
  "unreported",
  "stopping",
  "standby",
  "unfit",
  "old-file",
  "conflict",
  "banned",
  "replica",
  "joining",
  "check-failed",
  "check-pending",
  "disconnected",
  "unpinged",
);

/** The parts of the agent that the guard uses. */
export interface GuardParts {
  readonly state: ReadonlyState;
  readonly health: Pick<StatusProvider, "status">;
  readonly file: () => FileState;
  readonly note: (level: LogEvent["level"], rule: LogEvent["rule"], text: string) => void;
}

/** Calls `carryOut` unless the command would cause an outage. Resolves to an error message or null. */
export async function unlessOutage(
  parts: GuardParts,
  command: AgentCommand,
  carryOut: (command: AgentCommand) => Promise<string | null>,
): Promise<string | null> {
  const { state, health, note } = parts;
  if (command.type === "shutdown" && !command.force) {
    const objection = whyNoUnmount(health.status(), command.all);
    if (objection !== null) return objection;
  }
  const intervention = interventionOf(parts, command);
  if (intervention === null) return await carryOut(command);
  const { refusal, basis } = await waitFor(POLL_MS, (waited) => {
    const refusal = refusalOf(health.status(), intervention);
    const isFinal = refusal === null || waited >= PATIENCE_MS + state.timing.keepalive;
    return isFinal ? { refusal, basis: knownCluster(state)?.version ?? -1 } : undefined;
  });
  if (refusal !== null) {
    note("info", "command", `A command was refused on ${state.self.node}: ${refusal}`);
    return refusal;
  }
  const error = await carryOut(command.type === "standby" ? { ...command, basis } : command);
  return error === OUTDATED_BASIS ? await unlessOutage(parts, command, carryOut) : error;
}

/** The message with which the agent refuses a command, or null. */
export function refusalOf(document: StatusDocument, intervention: Intervention): string | null {
  // A node is not taken away on an incomplete view. The other commands may be needed to complete it.
  const unread = document.groups.find(({ why }) => why?.rule === "unread");
  if (unread !== undefined && document.quorum.have && "node" in intervention) {
    return `nothing was changed, because ${document.node} has not read the state of group ` +
      `${unread.name} yet. Repeat the command later. ${overrideText(intervention)}`;
  }
  const outages = intervention.type === "move"
    ? outagesOfMove(document, intervention)
    : outagesOf(document, intervention);
  return outages.length === 0 ? null : refusalText(outages, intervention);
}

/** Leaves to the core what it refuses even with `force`, such as a move against a constraint. */
function outagesOfMove(document: StatusDocument, move: Intervention): Outage[] {
  const isImpossible = outagesOf(document, move, () => true).length > 0;
  return isImpossible ? [] : outagesOf(document, move, REFUSED_BY_THE_CORE);
}

/** Returns null for a command that needs no forecast, because it stops no group or is meant to. */
function interventionOf({ state, file }: GuardParts, command: AgentCommand): Intervention | null {
  if (command.force) return null;
  switch (command.type) {
    case "standby":
      return command.on ? { type: "standby", node: command.node } : null;
    case "shutdown":
      return command.all ? null : { type: "shutdown", node: state.self.node };
    case "fence":
      return command;
    case "move":
      // The core refuses a move in maintenance mode or without quorum, and knows the remedy.
      return state.maintenance || state.quorumSince === null ? null : command;
    case "start":
      return { type: "start", group: command.group };
    case "maintenance":
      return command.on ? null : { type: "maintenance-off" };
    case "volume":
      return command.what === "disconnect" ? { type: "disconnect", volume: command.volume } : null;
    case "push": {
      const { found: config, differences: { refused } } = file();
      // A node that has missed the push must be able to follow it.
      const isNew = config?.hash === command.hash && knownCluster(state)?.config !== command.hash;
      return isNew && refused.length === 0 ? { type: "push", config } : null;
    }
    default:
      return null;
  }
}

/** Logs the groups that are left without a node because this agent is about to stop. */
export function announceOutage({ state, health, note }: GuardParts): void {
  const { node } = state.self;
  if (state.shutdown !== null) return;
  try {
    const outages = outagesOf(health.status(), { type: "shutdown", node });
    if (outages.length === 0) return;
    const text = `The agent on ${node} was told to stop, so ${outageText(outages, "will be")}`;
    note("warning", "shutdown-outage", text);
  } catch (error) {
    // A bug in the reporting must not prevent a clean stop.
    note("error", "health-failed", `The effect of the shutdown could not be evaluated: ${error}`);
  }
}

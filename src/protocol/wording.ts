/** Phrases that several messages of the cluster core share. */
import { isInstance } from "../config/constraints/instances.ts";
import type { Failure } from "./failure.ts";
import type { GroupFailure, NodeIncarnation } from "./messages.ts";
import type { OperatorCommand } from "./operator_command.ts";

/**
 * A failure after which resources of the group may still be running. Heartbeats carry
 * its reason, and released versions compare it, so it must not change. Display it with `failureText`.
 */
export const UNCLEAN_STOP: Failure = { code: "unclean-stop", reason: "it did not stop in order" };

/** The reason of a group's failure, as it is shown to users. */
export function failureText(
  { code, reason, cause }: Pick<GroupFailure, "code" | "reason" | "cause">,
): string {
  const text = code === "unclean-stop" ? "the group did not stop cleanly" : reason;
  return cause === undefined ? text : `${cause}; then ${text}`;
}

/** Follows the name of a banned node. */
export function banText(failure: GroupFailure): string {
  const { count, againIn } = failure;
  const times = count > 1 ? `${count} failures` : "a failure";
  const again = againIn === undefined ? "" : `; the ban ends in ${Math.ceil(againIn / 1000)} s`;
  return `is banned after ${times} (${failureText(failure)}${again})`;
}

/** States why each candidate cannot run a group. */
export function noCandidateText(
  group: string,
  candidates: readonly { readonly node: string; readonly against: string | null }[],
): string {
  const problem = isInstance(group) ? "The instance cannot run" : "No node can run the group";
  const all = candidates.map(({ node, against }) => `${node} ${against ?? "cannot take over yet"}`);
  return `${problem}: ${all.join("; ")}`;
}

/** States why a failed group stays on its node. */
export function retryingText(node: string, failure: GroupFailure): string {
  return `The group has failed (${failureText(failure)}). All other nodes are banned ` +
    `or unavailable, so it stays on ${node}, which keeps trying to start it`;
}

/** Follows {@linkcode noCandidateText} if a node is banned. */
export function cleanupAdvice(group: string): string {
  return `. Fix the cause, then run "bascule cleanup ${group}" to retry immediately`;
}

/** Completes the sentence "The group has …". */
export function activeNodeText(owner: NodeIncarnation | null): string {
  return owner === null ? "no active node" : `${owner.node} as its active node`;
}

/** Completes the sentence "An administrator requested …". */
export function requestText(command: OperatorCommand): string {
  switch (command.type) {
    case "standby":
      return `${command.on ? "" : "the end of "}standby mode for ${command.node}`;
    case "move":
      return `a switchover of group ${command.group}${command.to ? ` to ${command.to}` : ""}`;
    case "unmove":
      return `automatic placement of group ${command.group}`;
    case "cleanup":
    case "stop":
    case "start":
      return `a ${command.type} of group ${command.group}`;
    case "maintenance":
      return `${command.on ? "" : "the end of "}maintenance mode`;
    case "push":
      return "a configuration push";
    case "hold":
      return "a restart of the agent";
    case "shutdown":
      return `a shutdown of ${command.all ? "the cluster" : "one node"}`;
    case "confirmOff":
      return `that ${command.node} be treated as powered off`;
    case "forceQuorum":
      return "a forced quorum";
    case "promote":
      return `a forced promotion of group ${command.group}`;
  }
}

/** Takes the place of advice that can lose data, because an event may be read long after its cause. */
export const SEE_HEALTH = 'If this lasts, run "bascule health" for the remedies';

/** Summarizes the state of a runner for the parts of the agent that follow it. */
import type { GroupConfig } from "../../config/types.ts";
import { shownCaveat } from "../caveat.ts";
import type { Member } from "../kind.ts";
import type { Evidence } from "./evidence.ts";
import type { Operations } from "./operations.ts";
import type { Runner } from "./runner.ts";
import type { ResourceState, ResourceStatus } from "./runner_types.ts";

/** The states in which a resource has been started, and no start or stop is in progress. */
const UP = ["running", "suspended", "failed"];

/** The state of a group on this node. */
export interface GroupView {
  readonly resources: GroupConfig["resources"];
  readonly states: readonly ResourceState[];
  /** Whether the group has been started and not stopped since. */
  readonly isWanted: boolean;
  /** Whether it is wanted, and no resource is starting, stopping or stopped. */
  readonly isSteady: boolean;
  readonly isSuspended: boolean;
}

/** `isWanted` is whether the group has been started and not stopped since. */
export function viewOf({ resources }: GroupConfig, runner: Runner, isWanted: boolean): GroupView {
  const states = runner.states();
  const isSteady = isWanted && states.every((state) => UP.includes(state));
  return { resources, states, isWanted, isSteady, isSuspended: runner.isSuspended };
}

/** The entries of the resources in the status document, in order. */
export function statusesOf(
  members: readonly Member[],
  runner: Runner,
  evidence: Evidence,
  { flushes, health }: Pick<Operations, "flushes" | "health">,
): ResourceStatus[] {
  return members.map((member, index) => {
    const { config: { id, kind }, kind: resource } = member;
    const status = runner.status(index);
    const known = { ...resource.caveat?.(), ...flushes.problemOf(resource) };
    const caveat = shownCaveat(known, status.state === "running");
    const test = status.state === "running" && health.hasPassed(member) && { healthPassed: true };
    return { id, kind, ...status, ...caveat, ...test, ...(status.failure && evidence.output(id)) };
  });
}

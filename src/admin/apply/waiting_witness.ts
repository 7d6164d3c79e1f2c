/**
 * A setup starts its witness before it stops the services. If the run ends there, that agent is no
 * cluster yet: a later run must still be able to prepare the nodes, to take an edited file, and to
 * give the services back.
 */
import type { Config } from "../../config/types.ts";
import type { HostFacts } from "./facts.ts";

/** The facts of a node for the planner, to which the witness of an unfinished setup has not begun. */
export function withoutWaitingWitness({ nodes }: Config, facts: HostFacts): HostFacts {
  const { node, pending, status, unstartable } = facts;
  const isWitness = nodes.some(({ name, witness }) => name === node && witness);
  if (!isWitness || !pending?.isSetUp || status?.quorum.have || unstartable !== null) return facts;
  return { ...facts, status: null, wasUndone: true, ...status && { waitingAgent: status } };
}

/** What each quorum mode permits. Exactly one of these predicates holds for a configuration. */
import type { Config } from "../../config/types.ts";

/** Mode `majority`: every decision and every lease needs a majority of the voters. */
export function needsMajority({ cluster }: Config): boolean {
  return cluster.quorum === "majority";
}

/** Mode `fencing`: one of two nodes gains the other's vote by fencing it. */
export function fencesForQuorum({ cluster }: Config): boolean {
  return cluster.quorum === "fencing";
}

/** Mode `survivor`: in a partition, each of two nodes may change the records and run a group. */
export function decidesApart({ cluster }: Config): boolean {
  return cluster.quorum === "survivor";
}

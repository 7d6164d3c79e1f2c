/**
 * Health checks for load balancers and monitoring systems. The response has status 200 or 503, and
 * one line of text that gives the reason.
 *
 * @module
 */

import type { GroupStatus, StatusDocument, VolumeStatus } from "../types.ts";
import { headline, reportedHealth } from "../health/health.ts";
import { problemText } from "../health/problem.ts";
import { replicaNodes } from "../health/survey.ts";
import type { Problem } from "../health_types.ts";

/** The result of a health check. */
export interface Health {
  readonly well: boolean;
  /** The reason for the result, in one line. */
  readonly text: string;
}

/** Passes only if the verdict is `OK`. */
export function nodeHealth(document: StatusDocument): Health {
  const { node, quorum: { votes, expected } } = document;
  const health = reportedHealth(document);
  return health.verdict === "OK"
    ? { well: true, text: `${node} is healthy (${votes} of ${expected} votes)` }
    : { well: false, text: headline(health) };
}

/** Passes only if all resources of the group are running on the reporting node. */
export function groupHealth(
  { name, owner, state, resources, reason }: GroupStatus,
  node: string,
): Health {
  if (owner !== null && owner !== node) {
    return { well: false, text: `${name} is ${state} on ${owner}, not on ${node}` };
  }
  if (state !== "running") {
    const where = owner === null ? "" : ` on ${owner}`;
    const why = reason === undefined ? "" : `: ${reason}`;
    return { well: false, text: `${name} is ${state}${where}${why}` };
  }
  const broken = resources.find((resource) => resource.state !== "running");
  // A unit that systemd is restarting keeps the state "running".
  const failed = resources.find(({ failure }) => failure !== undefined);
  const changing = resources.find(({ transition }) => transition !== undefined);
  const fault = broken
    ? `the state of ${broken.id} is ${broken.state}`
    : failed
    ? `${failed.id} has failed (${failed.failure})`
    : changing && `${changing.id} is not serving (${changing.transition})`;
  return fault === undefined
    ? { well: true, text: `${name} is running on ${node}` }
    : { well: false, text: `${name} is active on ${node}, but ${fault}` };
}

/**
 * Passes only if all replicas of these volumes are in sync, so that any one node can fail without
 * data loss.
 */
export function syncHealth(
  volumes: readonly VolumeStatus[],
  node: string,
  problems: readonly Problem[] = [],
): Health {
  for (const volume of volumes) {
    const { name, upToDate, peers, connection, role } = volume;
    const nodes = replicaNodes(volume, node);
    const behind = nodes.filter((replica) => !upToDate.includes(replica));
    const away = role !== "Unknown" && ["StandAlone", "Connecting"].includes(connection);
    const dirty = peers.find(({ outOfSyncBytes }) => outOfSyncBytes > 0);
    if (behind.length > 0) {
      return {
        well: false,
        text: `${name} is degraded: the replica on ${behind.join(", ")} is out of sync`,
      };
    }
    if (nodes.length > 1 && away) {
      return { well: false, text: `${name}: the replicas are not connected` };
    }
    if (dirty !== undefined) {
      return { well: false, text: `${name}: some blocks may be out of sync on ${dirty.node}` };
    }
    const problem = problems.find(({ severity, subject }) =>
      severity === "critical" && subject.kind === "volume" && subject.name === name
    );
    if (problem !== undefined) return { well: false, text: problemText(problem) };
  }
  const names = volumes.map(({ name }) => name).join(", ");
  return {
    well: true,
    text: names === "" ? "no volumes are configured" : `${names}: all replicas are in sync`,
  };
}

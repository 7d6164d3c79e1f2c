/**
 * Forecasts which single failures each group would survive. The forecast removes one node, disk or
 * link from the present state and applies the rules of quorum, replication and placement to the
 * rest. A test compares it with what happens in the simulator.
 *
 * @module
 */
import type { GroupStatus } from "../types.ts";
import { Aftermath } from "./aftermath.ts";
import { doubtAbout } from "./comparison_problems.ts";
import { uncheckedDoubt } from "./host_problems.ts";
import { failoverEvidence, mismatchDoubt } from "./evidence_problems.ts";
import { memoryLack } from "./guest_memory.ts";
import { leftBehind } from "./guest_problems.ts";
import { primaryGroups, type Survey } from "./survey.ts";
import type { Readiness, SingleFailure } from "../health_types.ts";
import { lastRehearsals, rehearsalDoubt } from "./rehearsal_problems.ts";

/** Returns the forecast for each group. */
export function forecastOf(survey: Survey): Readiness[] {
  // Cache the state after each failure, so that its votes are counted only once for all groups.
  const aftermaths = new Map<string, Aftermath>();
  const after = (failure: SingleFailure) => {
    const key = `${failure.kind} ${failure.node} ${failure.name}`;
    if (!aftermaths.has(key)) aftermaths.set(key, Aftermath.ofFailure(survey, failure));
    return aftermaths.get(key)!;
  };
  return survey.document.groups.map((group) => {
    const { name, owner } = group;
    if (owner === null || !survey.isServing(group)) {
      const reason = group.state === "unknown"
        ? "the state of the group is unknown"
        : "the group is not running";
      return { group: name, ready: false, reason, stoppedBy: [] };
    }
    const stoppedBy = failuresOf(survey, group).filter((failure) => !after(failure).serves(group));
    const ready = !stoppedBy.some(({ kind, node }) => kind === "node" && node === owner);
    const failover = after({ kind: "node", node: owner });
    const lack = memoryLack(survey, failover, group);
    const reason = ready ? null : failover.reason(group);
    const doubt = ready &&
      (banDoubt(group, failover.nodeOf(group)) ?? mismatchDoubt(group) ??
        rehearsalDoubt(survey, name) ?? doubtAbout(survey.document, group) ??
        lack?.text ?? uncheckedDoubt(survey, group));
    const without = leftBehind(survey, group)?.detail;
    return {
      group: name,
      ready,
      reason,
      stoppedBy,
      ...(without && { without }),
      ...(doubt && { doubt }),
      ...(ready && failoverEvidence(group)),
      ...lastRehearsals(survey, name),
    };
  });
}

function banDoubt({ candidates = [] }: GroupStatus, successor?: string): string | undefined {
  const isBanned = candidates.some(({ node, lastResort }) => node === successor && lastResort);
  return isBanned ? `it has failed on ${successor}, which is only a last resort` : undefined;
}

/** Returns every part that works now and could affect the group. */
export function failuresOf(survey: Survey, group: GroupStatus): SingleFailure[] {
  const { online } = survey;
  const holders = [group, ...primaryGroups(survey.document, group)];
  return [
    ...online.map(({ name: node }) => ({ kind: "node", node } as const)),
    ...holders.flatMap((each) => survey.volumesOf(each)).flatMap((volume) =>
      survey.replicasOf(volume).filter((node) => survey.isOnline(node))
        .map((node) => ({ kind: "disk", node, name: volume.name } as const))
    ),
    ...online.flatMap(({ name: node, links }) =>
      links.map(({ address }) => ({ kind: "link", node, name: address } as const))
    ),
  ];
}

/** Tells `reviewChange` what the cluster has had so far, and whether the run is a recovery. */
import { type Review, reviewChange } from "../../../config/changes/review.ts";
import { parseConfig } from "../../../config/parse.ts";
import type { Target } from "../facts.ts";
import { isReturn } from "./preparation.ts";
import type { Situation } from "./situation.ts";

/** The verdict on a whole run. Its stages are not judged, because the administrator has not written them. */
export function reviewOf(situation: Situation): Review {
  return reviewChange({
    previous: formerTargets(situation)?.map(({ text }) => text) ?? null,
    next: situation.target.text,
    isRecovery: isRecovery(situation),
    allowsUnreplicated: situation.choices.allowsUnreplicated,
  });
}

/** Whether the run repairs a cluster, which no rule about new settings may prevent. */
export function isRecovery(situation: Situation): boolean {
  const { choices, hosts, isWayBack } = situation;
  // An older backup or an off-site copy is put on a disk by hand, and then adopted.
  const adoptsCopy = hosts.flatMap(({ copies }) => copies)
    .some(({ volume, found }) => found !== null && choices.adopt.has(volume));
  return choices.restore === true || adoptsCopy || isWayBack || isReturn(situation);
}

/** The configurations that the cluster has accepted, or null if there is no record of them. */
export function formerTargets(situation: Situation): Target[] | null {
  const { config: { file, paths }, status, hosts, beforeStages, revisions } = situation;
  const text = revisions.find(({ isApplied }) => isApplied)?.text;
  const config = text && parseConfig(text, file, paths).config;
  const latest = situation.known(status?.config?.running) ?? (config && { config, text });
  // A resource that moves to another group is missing from the stage in between.
  const former = [latest, beforeStages].flatMap((each) => each || []);
  // A stopped cluster that was set up by hand has no record of its configuration.
  const hasRun = hosts.some(({ hasVoted, wasUndone }) => hasVoted && !wasUndone);
  return former.length === 0 && hasRun ? null : former;
}

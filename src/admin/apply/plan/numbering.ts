/** Chooses the number that all nodes give to the revision of a run. */
import { digestIn } from "../../../revisions/revision.ts";
import type { Situation } from "./situation.ts";

/** A run that only brings the newest revision to further nodes, or completes it, keeps its number. */
export function revisionNumber({ hosts, config, choices }: Situation): number {
  const newest = Math.max(0, ...hosts.map(({ revisions }) => revisions[0]?.number ?? 0));
  const isSame = hosts.every(({ revisions: [latest], files, digests }) =>
    latest?.number !== newest ||
    latest.hash === config.hash && files.length === 0 && latest.goal === choices.provenance?.goal &&
      Object.entries(digests).every(([path, digest]) => digestIn(latest, path) === digest)
  );
  return newest > 0 && isSame ? newest : newest + 1;
}

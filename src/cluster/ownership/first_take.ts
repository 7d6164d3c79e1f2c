/**
 * The first record of a group: nobody knows yet who holds the data, so every replica has to be heard.
 *
 * A replica that carries data takes before blank ones; carriers of different generations are never
 * chosen between, unless one went on from the other. The record names only the taker as up to date. That is the simplest safe start:
 * the other replicas join by a resync, which finds nothing to copy where both read as zeroes.
 */
import type { Decision } from "../protocol/decision.ts";
import { noCandidate, rankCandidates } from "./candidates.ts";
import { wait } from "./decision.ts";
import type { OwnershipInput } from "./input.ts";
import { holdersOf, missingReplica } from "./gained_volume.ts";

/** Decides whether this node makes the first record of the group. */
export function firstTake(input: OwnershipInput): Decision {
  const other = input.nodes.find(({ alive, sameConfig }) => alive && !sameConfig);
  if (other !== undefined) {
    return wait(
      "config-differs",
      `${other.node} runs another configuration: a new group starts when all run the same; ` +
        `copy the file there and say "bascule config push"`,
    );
  }
  for (const volume of input.volumes) {
    const missing = missingReplica(input, volume);
    if (missing !== null) return wait("first-take-waits", missing);
  }
  const ranked = rankCandidates(input);
  let able = ranked.filter(({ against }) => against === null).map(({ node }) => node);
  for (const volume of input.volumes) {
    const found = holdersOf(input, volume);
    if ("conflict" in found) return wait("first-take-conflict", found.conflict, found.known);
    able = able.filter(found.holds);
  }
  const first = able[0];
  if (first === undefined) {
    const text = ranked.every(({ against }) => against !== null)
      ? noCandidate(input, ranked)
      : "No node that could run the group holds all of its data";
    return wait("no-candidate", text);
  }
  const rank = able.indexOf(input.self.node);
  if (rank < 0) return { ...wait("other-takes", `${first} shall take the group`), to: first };
  if (input.booting) {
    return wait("booting", "Some nodes have not been heard since the start");
  }
  // No client waits yet, and a group that begins on the wrong node stays there: a busy disk is waited for.
  if (rank > 0 && input.waitedFor < rank * input.delayPerRank + input.settleTime) {
    const waits = wait("after-you", `${first} may take the group first`);
    return { ...waits, to: first, waitsFor: first };
  }
  return {
    action: "take",
    to: input.self.node,
    why: {
      rule: "first-take",
      text: `${input.self.node} makes the first record of the group`,
      known: { candidates: able.join(" ") },
    },
  };
}

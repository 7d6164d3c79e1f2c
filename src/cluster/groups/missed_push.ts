/**
 * A node that was away during a push. It takes no group to which that push gave other addresses or volumes: it
 * would serve where no client looks, at an address that may be somebody else's by now. Any other group it takes,
 * since old timeouts or arguments are better than no service.
 *
 * Hashes have no order, and a file that is not the pushed one may as well be newer. So a node remembers which
 * push was in force while it had its file: only a later one makes the file old.
 */
import { createHash } from "node:crypto";
import type { Config, GroupConfig } from "../../config/types.ts";
import type { ConfigHints } from "../protocol/config_hints.ts";
import type { Accept } from "../protocol/messages.ts";
import { type ClusterState, isClusterRecord, knownCluster, note } from "../state/cluster_state.ts";
import { isAlive } from "../state/peer_state.ts";

/** What was pushed last, where it runs here or waits in the file. */
export function pushedConfig(state: ClusterState): Config | null {
  const hash = knownCluster(state)?.config;
  if (state.pushed.hash === hash) return state.pushed;
  return state.file !== null && state.file.config.hash === hash ? state.file.config : null;
}

/**
 * Who votes for the first record may be gone before it has read that: its file is older than any push. A voter
 * that holds a record already gets a late frame, which says nothing of its file.
 */
export function seeFirstRecord(state: ClusterState, { proposal: { value } }: Accept): void {
  const isFirst = isClusterRecord(value) && value.version === 1;
  if (isFirst && !state.acceptor.accepted.has("cluster")) state.lastPush.seen ??= "";
}

/** Finds out whether a push was missed, and which groups it has changed. */
export function driveMissedPush(state: ClusterState): void {
  const record = knownCluster(state);
  if (record === null) return;
  const { lastPush } = state;
  const hash = record.config ?? "";
  const wasHarmless = lastPush.changed?.groups.length === 0 && lastPush.changed.hash !== hash;
  // A file that comes afterwards counts once it runs.
  const isInTime = (!lastPush.missed || wasHarmless) && state.file?.config.hash === hash;
  if (lastPush.seen === null || state.pushed.hash === hash || isInTime) lastPush.seen = hash;
  lastPush.missed = lastPush.seen !== hash;
  if (!lastPush.missed || isTakenBack(state)) lastPush.changed = null;
  else if (lastPush.changed?.hash !== hash) compare(state, hash);
}

/** Whether all others, when last heard, ran what runs here and had the pushed file no more. */
function isTakenBack({ membership, pushed }: ClusterState): boolean {
  return [...membership.peers.values()].every(({ heartbeat }) =>
    heartbeat?.configHash === pushed.hash && heartbeat.fileHash === undefined
  );
}

function compare(state: ClusterState, hash: string): void {
  const told = [...state.membership.peers.values()].map(({ heartbeat }) => heartbeat?.pushed)
    .find((pushed) => pushed?.hash === hash);
  if (told === undefined) return;
  const { node } = state.self;
  const groups = state.pushed.groups
    .filter((group) => group.candidates.includes(node) && !told.groups.includes(digestOf(group)))
    .map(({ name }) => name);
  state.lastPush.changed = { hash, groups };
  state.urgent = true;
  for (const group of groups) {
    const text =
      `${node} missed a push that changed the group's addresses or volumes, and does not ` +
      "take it: copy the pushed file here, and restart the agent";
    note(state, "error", "old-file", text, { pushed: hash.slice(0, 12) }, { group });
  }
}

/** What a heartbeat says of it. Those that are not heard are told, too: they may take as soon as they are. */
export function statedPush(state: ClusterState): Pick<ConfigHints, "pushed" | "oldFile"> {
  const oldFile = state.lastPush.changed?.groups ?? [];
  if (oldFile.length > 0) return { oldFile };
  const config = pushedConfig(state);
  if (config === null) return {};
  const { hash, groups } = config;
  const allRunIt = [...state.membership.peers.values()].every((peer) =>
    isAlive(peer) && peer.heartbeat?.configHash === hash
  );
  return allRunIt ? {} : { pushed: { hash, groups: groups.map(digestOf) } };
}

/** Part of the protocol: other releases compare it with their own. */
function digestOf({ name, resources }: GroupConfig): string {
  const parts = resources.flatMap((each) =>
    each.kind === "ip" ? [`ip:${each.address}`] : each.kind === "volume" ? [each.id] : []
  );
  return createHash("sha256").update([name, ...parts.sort()].join(" ")).digest("hex").slice(0, 8);
}

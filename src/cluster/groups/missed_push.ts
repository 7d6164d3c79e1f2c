/**
 * A node that was away during a push. It takes no group to which that push gave other addresses or volumes: it
 * would serve where no client looks, at an address that may be somebody else's by now. Any other group it takes,
 * since old timeouts or arguments are better than no service.
 *
 * Hashes have no order, and a file that is not the pushed one may as well be newer. So the nodes
 * that have the pushed file list the files that they ran before it. The node that was away needs no
 * memory of its own.
 */
import { createHash } from "node:crypto";
import type { Config, GroupConfig } from "../../config/types.ts";
import type { ConfigHints, PushedGroups } from "../protocol/config_hints.ts";
import { type ClusterState, knownCluster, note, rememberFiles } from "../state/cluster_state.ts";
import { isAlive } from "../state/peer_state.ts";

/** So many files a node remembers having run. */
const FILES_KEPT = 16;

/** What was pushed last, where it runs here or waits in the file. */
export function pushedConfig(state: ClusterState): Config | null {
  const hash = knownCluster(state)?.config;
  if (state.pushed.hash === hash) return state.pushed;
  return state.file !== null && state.file.config.hash === hash ? state.file.config : null;
}

/** The last push, if a peer lists this node's file as superseded by it; null: none was missed. */
export function missedPush(state: ClusterState): PushedGroups | null {
  const hash = knownCluster(state)?.config;
  if (hash === undefined || pushedConfig(state) !== null) return null;
  for (const { heartbeat } of state.membership.peers.values()) {
    const pushed = heartbeat?.pushed;
    if (pushed?.hash === hash && pushed.supersedes?.includes(state.pushed.hash)) return pushed;
  }
  return null;
}

/** Remembers the file that runs, and finds the groups that a missed push has changed. */
export function driveMissedPush(state: ClusterState): void {
  const { pushed: { hash, groups }, self: { node } } = state;
  if (state.ran.at(-1) !== hash) {
    state.ran = [...state.ran.filter((each) => each !== hash), hash].slice(-FILES_KEPT);
    rememberFiles(state);
  }
  const missed = missedPush(state);
  const changed = missed === null ? [] : groups
    .filter((group) => group.candidates.includes(node) && !missed.groups.includes(digestOf(group)))
    .filter((group) => !isRolledBack(state, group)).map(({ name }) => name);
  if (changed.join() === state.oldFile.join()) return;
  for (const group of changed.filter((name) => !state.oldFile.includes(name))) {
    const text = `${node} missed a push that changed the addresses or volumes of ${group}, so it ` +
      `will not take over. Copy the pushed file to ${node} and restart its agent`;
    note(state, "error", "old-file", text, { pushed: missed!.hash.slice(0, 12) }, { group });
  }
  state.oldFile = changed;
  state.urgent = true;
}

/** Whether the group's other candidates, when last heard, had all gone back to this node's file. */
function isRolledBack({ membership, pushed }: ClusterState, { candidates }: GroupConfig): boolean {
  const others = candidates.flatMap((node) => membership.peers.get(node) ?? []);
  return others.length > 0 &&
    others.every(({ heartbeat }) =>
      heartbeat?.configHash === pushed.hash && heartbeat.fileHash === undefined
    );
}

/** What a heartbeat says of it. Those that are not heard are told, too: they may take as soon as they are. */
export function statedPush(state: ClusterState): Pick<ConfigHints, "pushed" | "oldFile"> {
  const { oldFile, ran } = state;
  if (oldFile.length > 0) return { oldFile };
  const config = pushedConfig(state);
  if (config === null) return {};
  const { hash, groups } = config;
  const allRunIt = [...state.membership.peers.values()].every((peer) =>
    isAlive(peer) && peer.heartbeat?.configHash === hash
  );
  if (allRunIt) return {};
  const supersedes = ran.filter((each) => each !== hash);
  return { pushed: { hash, groups: groups.map(digestOf), supersedes } };
}

/** Part of the protocol: other releases compare it with their own. */
function digestOf({ name, resources }: GroupConfig): string {
  const parts = resources.flatMap((each) =>
    each.kind === "ip" ? [`ip:${each.address}`] : each.kind === "volume" ? [each.id] : []
  );
  return createHash("sha256").update([name, ...parts.sort()].join(" ")).digest("hex").slice(0, 8);
}

/**
 * Handles a node that was offline during a configuration push. The node does not take a group whose
 * addresses or volumes the push changed, because it would serve at an address that clients no
 * longer use and that may have been reassigned. It takes any other group, because old timeouts or
 * arguments are better than no service.
 *
 * Hashes have no order, so a file that differs from the pushed one could also be newer. The nodes
 * that have the pushed file therefore list the files that they used before it. The node that was
 * offline remembers each such list until it hears its sender again, because it matters most when the
 * sender has failed.
 */
import { createHash } from "node:crypto";
import { providesVolume } from "../../../config/constraints/kind_traits.ts";
import type { Config, GroupConfig } from "../../../config/types.ts";
import type { ConfigHints, PushedGroups } from "../../../protocol/config_hints.ts";
import {
  type ClusterState,
  knownCluster,
  logEvent,
  type ReadonlyState,
  rememberFiles,
  requestHeartbeat,
} from "../../state/cluster_state.ts";
import { isAlive } from "../../state/peer_state.ts";

/** The number of previous configuration hashes that a node remembers. */
const FILES_KEPT = 16;

/**
 * Returns the last pushed configuration if this node runs it or has it on disk, and otherwise null.
 */
export function pushedConfig(state: ReadonlyState): Config | null {
  const hash = knownCluster(state)?.config;
  if (state.pushed.hash === hash) return state.pushed;
  return state.file !== null && state.file.config.hash === hash ? state.file.config : null;
}

/** The last push, if a peer lists this node's file as superseded by it; null: none was missed. */
export function missedPush(state: ReadonlyState): PushedGroups | null {
  const hash = knownCluster(state)?.config;
  if (hash === undefined || pushedConfig(state) !== null) return null;
  return Object.values(supersedingPushes(state)).find((each) => each.hash === hash) ?? null;
}

/** By peer: the push that it has last reported, if that push supersedes this node's file. */
function supersedingPushes(state: ReadonlyState): Record<string, PushedGroups> {
  const found: Record<string, PushedGroups> = {};
  for (const { node, heartbeat } of state.membership.peers.values()) {
    const pushed = heartbeat === null ? state.supersededBy[node] : heartbeat.pushed;
    if (pushed?.supersedes?.includes(state.pushed.hash)) found[node] = pushed;
  }
  return found;
}

/**
 * Records the hash of the running configuration, and determines which groups a missed push has
 * changed.
 */
export function driveMissedPush(state: ClusterState): void {
  const { pushed: { hash, groups }, self: { node } } = state;
  if (state.ran.at(-1) !== hash) {
    state.ran = [...state.ran, hash].slice(-FILES_KEPT);
    rememberFiles(state);
  }
  const supersededBy = supersedingPushes(state);
  if (JSON.stringify(supersededBy) !== JSON.stringify(state.supersededBy)) {
    state.supersededBy = supersededBy;
    rememberFiles(state);
  }
  const missed = missedPush(state);
  const changed = missed === null ? [] : groups
    .filter((group) => group.candidates.includes(node) && !missed.groups.includes(digestOf(group)))
    .filter((group) => !isRolledBack(state, group)).map(({ name }) => name);
  if (changed.join() === state.oldFile.join()) return;
  for (const group of changed.filter((name) => !state.oldFile.includes(name))) {
    const text =
      `${node} missed a configuration push that changed the addresses or volumes of group ` +
      `${group}, so it cannot take over the group. Run "bascule apply" on a node that has ` +
      "the current configuration file";
    logEvent(state, "error", "old-file", text, { pushed: missed!.hash.slice(0, 12) }, { group });
  }
  state.oldFile = changed;
  requestHeartbeat(state);
}

/** Whether the group's other candidates, when last heard, had all gone back to this node's file. */
function isRolledBack({ membership, pushed }: ReadonlyState, { candidates }: GroupConfig): boolean {
  const others = candidates.flatMap((node) => membership.peers.get(node) ?? []);
  return others.length > 0 &&
    others.every(({ heartbeat }) =>
      heartbeat?.configHash === pushed.hash && heartbeat.fileHash === undefined
    );
}

/**
 * The hash of the cluster's configuration, if this node has run it and now has another one. Before
 * the first push, the node's first file stands for the cluster's.
 */
export function leftFile(state: ReadonlyState): string | undefined {
  const { ran, pushed } = state;
  const former = knownCluster(state)?.config ?? ran[0];
  return ran.find((hash) => hash === former && hash !== pushed.hash);
}

/**
 * Returns the heartbeat fields about the last push. They are also sent while a peer is unreachable,
 * because that peer may take a group as soon as it returns.
 */
export function statedPush(state: ReadonlyState): Pick<ConfigHints, "pushed" | "left" | "oldFile"> {
  const { oldFile, ran } = state;
  const config = pushedConfig(state);
  if (config === null) {
    const left = leftFile(state);
    return { ...(oldFile.length > 0 && { oldFile }), ...(left !== undefined && { left }) };
  }
  const { hash, groups } = config;
  const allRunIt = [...state.membership.peers.values()].every((peer) =>
    isAlive(peer) && peer.heartbeat?.configHash === hash
  );
  if (allRunIt) return {};
  const supersedes = [...new Set(ran)].filter((each) => each !== hash);
  return { pushed: { hash, groups: groups.map(digestOf), supersedes } };
}

/**
 * Hashes a group's name, addresses and volumes. The result must not change, because other releases
 * compare it with their own.
 */
function digestOf({ name, resources }: GroupConfig): string {
  const parts = resources.flatMap((each) =>
    each.kind === "ip" || each.kind === "external"
      ? [`ip:${each.address}`]
      : providesVolume(each.kind)
      ? [each.id]
      : []
  );
  return createHash("sha256").update([name, ...parts.sort()].join(" ")).digest("hex").slice(0, 8);
}

/**
 * Pushes a configuration that has arrived through copies and restarts. The cluster would otherwise
 * take the file of the last push for the right one for ever, and so would a node that returns with it.
 */
import type { ClusterRecord } from "../../protocol/messages.ts";
import { leftFile, missedPush } from "../groups/conditions/missed_push.ts";
import { electorateFor } from "../register/electorate.ts";
import { isFree, needsRead, startChange } from "../register/proposer.ts";
import { hasQuorum } from "../register/quorum.ts";
import { hasListened } from "../register/startup_wait.ts";
import {
  type ClusterState,
  knownCluster,
  logEvent,
  type ReadonlyState,
} from "../state/cluster_state.ts";
import { isAlive, type ReadonlyPeer } from "../state/peer_state.ts";
import { isRunByAll, pushRefusal, votersToPush } from "./config_push.ts";

/**
 * Proposes the running configuration when it is this node's turn. The change is based on the known
 * version of the record, so it never overrides a push that an administrator has made in the meantime.
 */
export function driveAutomaticPush(state: ClusterState): void {
  const { now, timing, voters, self, pushed: { hash, nodes } } = state;
  const record = knownCluster(state);
  if (record === null || !isDue(state, record)) return void (voters.unpushedSince = null);
  voters.unpushedSince ??= now;
  // The nodes take turns, so that usually only one of them pushes.
  const turn = nodes.findIndex(({ name }) => name === self.node);
  if (now - voters.unpushedSince < turn * timing.keepalive) return;
  const [register, electorate] = [state.registers.get("cluster")!, electorateFor(state, "cluster")];
  if (!electorate || needsRead(register) || !isFree(state, register)) return;
  const draft = () => {
    const text = `All reachable nodes run configuration ${hash.slice(0, 12)}, so ${self.node} ` +
      "pushes it";
    logEvent(state, "info", "config", text, { before: record.config?.slice(0, 12) ?? "" });
    const value = { ...record, config: hash, version: record.version + 1 };
    return { proposal: { value }, mints: [] };
  };
  startChange(state, register, electorate, { purpose: "push", baseVersion: record.version, draft });
}

function isDue(state: ReadonlyState, record: ClusterRecord): boolean {
  const { pushed, shutdown, restart, membership } = state;
  if (record.config === pushed.hash || shutdown || restart !== null) return false;
  const hasFirstFile = record.config === undefined && leftFile(state) === undefined;
  if (hasFirstFile && !votersToPush(state)) return false;
  if (!isRunByAll(state) || !hasQuorum(state) || needsAdministrator(state, record)) return false;
  const peers = pushed.nodes.flatMap(({ name }) => membership.peers.get(name) ?? []);
  const reachable = peers.filter(isAlive);
  // A node that has the pushed file on its disk is still going to apply it.
  const files = [state.file?.config.hash, ...reachable.map((peer) => peer.heartbeat!.fileHash)];
  if (record.config !== undefined && files.includes(record.config)) return false;
  return reachable.length === peers.length || mayOmitNodes(state, reachable);
}

/**
 * Only an administrator removes a voter, which may still run the pushed file, or adds one during
 * maintenance.
 */
function needsAdministrator(state: ReadonlyState, { voters, maintenance }: ClusterRecord): boolean {
  const { nodes } = state.pushed;
  return voters.some(({ node }) => nodes.every(({ name }) => name !== node)) ||
    maintenance && nodes.length > voters.length || pushRefusal(state, state.pushed) !== null;
}

/**
 * The absent nodes may be the only ones that have the current file, while the others have missed its
 * push or were reinstalled. Their agreement is then no evidence, so the file must be known to be newer.
 */
function mayOmitNodes(
  state: ReadonlyState,
  reachable: readonly ReadonlyPeer[],
): boolean {
  if (!hasListened(state)) return false;
  const config = leftFile(state);
  const haveAllLeft = config !== undefined &&
    reachable.every(({ heartbeat }) => heartbeat!.left === config);
  // Among several nodes, one has seen the last push. A single node may have left that file earlier.
  if (haveAllLeft && reachable.length > 0) return true;
  const isSuperseded = missedPush(state) !== null ||
    reachable.some(({ heartbeat }) => heartbeat!.oldFile !== undefined);
  return (haveAllLeft || hasMovedOn(state)) && !isSuperseded;
}

/**
 * Whether this node ran the cluster's configuration before it first ran its present one. A return
 * to an earlier file does not count, because one stale copy would then form a majority with an
 * outdated node.
 */
function hasMovedOn(state: ReadonlyState): boolean {
  const { ran, pushed } = state;
  const left = ran.lastIndexOf(leftFile(state) ?? "");
  return left >= 0 && left < ran.indexOf(pushed.hash);
}

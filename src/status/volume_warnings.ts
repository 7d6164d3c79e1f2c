/** The warnings about one volume: its disks, its replication links, split brain and redundancy. */
import type { Split } from "../volume/types.ts";
import { count, formatBytes } from "./amounts.ts";
import type { VolumeStatus } from "./types.ts";
import { error, type Warning, warning } from "./warning.ts";

/** The warnings that `node` shows for a volume. Connection problems are reported for `peers` only. */
export function volumeWarnings(
  volume: VolumeStatus,
  node: string,
  peers = volume.peers,
): Warning[] {
  const { name, role, standAlone, split, failure, growth, full } = volume;
  const found = changeWarnings(volume);
  if (failure !== undefined) {
    // A disk is never opened while the replica is Primary.
    const hint = role === "Primary"
      ? `. A repaired disk is used only after the group has moved away from ${node}`
      : "";
    found.push(error(`${name}: THE DISK OF ${node} IS NOT IN USE: ${failure}${hint}`));
  }
  if (full) {
    found.push(
      error(
        `${name}: THE DISK OF ${node} IS FULL. Writes are suspended until you free space on it`,
      ),
    );
  }
  for (const { node: peer, why, path } of peers) {
    if (why !== undefined) found.push(warning(`${name}: no connection to ${peer}: ${why}`));
    if (path !== undefined) {
      found.push(warning(`${name}: MTU MISMATCH on the path to ${peer}: ${path}`));
    }
  }
  if (growth !== undefined && growth.problem !== null) {
    const text = `cannot grow to ${formatBytes(growth.size)} yet: ${growth.problem}`;
    found.push(warning(`${name}: ${text}`));
  }
  if (split !== undefined) {
    found.push(error(splitBrainText(volume, split, node)));
  } else if (standAlone !== undefined) {
    found.push(warning(`${name}: ${standAlone}`));
  }
  return found;
}

/** A Primary refuses `volume discard`, so the text names the replica that can be discarded. */
function splitBrainText(
  { name, role, peers, discard }: VolumeStatus,
  { blocks, reason }: Split,
  node: string,
): string {
  const peer = peers[0]?.node ?? "its peer";
  const [kept, lost] = role === "Primary" ? [node, peer] : [peer, node];
  const extent = blocks === null ? "all blocks" : `up to ${count(blocks, "block")}`;
  const problem =
    `SPLIT BRAIN on volume ${name}: the replicas on ${node} and ${peer} have diverged, and ` +
    `${extent} may differ.`;
  if (discard === true) {
    return `${problem}\n` +
      `  The changes on ${node} have been marked for discarding. A resync from ${peer} will ` +
      "overwrite them";
  }
  return [
    `${problem} Replication is stopped.`,
    `  Cause: ${reason}`,
    `  To compare the replicas, run "bascule volume status ${name}".`,
    `  To keep the data on ${kept} and DESTROY the changes on ${lost}, run on ${lost}: ` +
    `"bascule volume discard ${name}"`,
    `  To keep the data on ${lost} instead, see "Recovering from split brain" in the manual`,
  ].join("\n");
}

/** About disks that another program has used: whether an operator must act, and how. */
function changeWarnings({ name, changed = {}, upToDate }: VolumeStatus): Warning[] {
  const good = upToDate.find((node) => changed[node] === undefined);
  return Object.entries(changed).map(([node, reason]) => {
    const problem = `${name}: THE DISK OF ${node} WAS USED OUTSIDE BASCULE: ${reason}.`;
    const accept = `check the data and run "bascule volume accept ${name}" on ${node}`;
    if (good !== undefined) {
      return warning(
        `${problem} ${node} cannot take over until it has been resynchronized from ${good}, ` +
          `which happens automatically. Run "bascule check --host" on ${node} to find the cause`,
      );
    }
    if (upToDate.length > 0 && !upToDate.includes(node)) {
      return warning(`${problem} It will be resynchronized when ${upToDate[0]} serves the volume`);
    }
    return error(
      `${problem} No unchanged replica is known to be up to date, so the volume cannot start. ` +
        `To continue with this disk, ${accept}`,
    );
  });
}

/** Reports frozen I/O, and replicas that are out of sync and therefore cannot take over. */
export function redundancyWarnings(volume: VolumeStatus, node: string): Warning[] {
  const { name, peers, upToDate, frozen } = volume;
  const found = frozen === true
    ? [error(`${name}: I/O is frozen on ${node}, so clients are waiting`)]
    : [];
  const behind = replicaNodes(volume, node).filter((replica) => !upToDate.includes(replica));
  if (behind.length === 0 || upToDate.length === 0) return found;
  const copying = peers.some(({ resync }) => resync !== undefined);
  const text = `Volume ${name} is degraded: the replica on ${behind.join(", ")} is ` +
    `${copying ? "being resynchronized" : "out of sync"}. Only ${upToDate.join(", ")} has ` +
    "all writes";
  return [...found, { level: copying ? "note" : "warning", text }];
}

/** Nodes with a replica of a volume, as `node` shows it. */
export function replicaNodes({ role, peers }: VolumeStatus, node: string): string[] {
  const others = peers.map((peer) => peer.node);
  // A node that does not serve a replica lists all of them.
  return role === "Unknown" || others.includes(node) ? others : [node, ...others];
}

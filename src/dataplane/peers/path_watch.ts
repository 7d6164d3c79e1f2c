/** Moves an open link to another address or packet size when its path fails or recovers. */
import type { ReplicationAddress } from "../../config/types.ts";
import type { ReplicationEvents } from "./link_events.ts";
import type { StartTrial } from "./path_quality.ts";
import { addressText } from "./peer_paths.ts";
import type { Peer } from "./peer.ts";
import type { ReplicaLink } from "./replica_link.ts";

/** The current time, and the timeouts of the sockets. All are in milliseconds. */
export interface PathHost {
  readonly now: number;
  /** Whether the speed and the loss of paths are measured. A relay does not measure them. */
  readonly measuresPaths: boolean;
  readonly tuning: { readonly userTimeout: number; readonly keepalive: number };
}

/** Runs the probes of one peer. Called periodically. */
export function watchPaths(entry: Peer, host: PathHost, events: ReplicationEvents): void {
  runMtuProbes(entry, events);
  const { link, paths, probe, probedAt } = entry;
  if (probe.running) return probe.tick(host.now);
  if (link === null || !link.open || !link.initiator) return;
  if (link.stalled) probeAddresses(entry, link, paths.all, host);
  else if (paths.better !== null && host.now - probedAt >= paths.pause) {
    probeAddresses(entry, link, [paths.better], host);
  }
}

/** Leaves a slow or lossy path if another one is better. Called periodically. */
export function watchQuality(entry: Peer, now: number, start: StartTrial): void {
  const { link, paths, quality } = entry;
  if (link === null || !link.open || !link.initiator) return quality.stop();
  const best = quality.tick(now, link, start);
  if (best === paths.current) return;
  paths.choose(best);
  entry.link = null;
  link.close();
  entry.lost = `the link is switching to the better path to ${addressText(best)}`;
}

/**
 * Reconnects if one of these addresses is reachable. This helps even on the same address, because
 * after an outage TCP's backoff can keep a link stalled for as long again.
 */
function probeAddresses(
  entry: Peer,
  link: ReplicaLink,
  addresses: readonly ReplicationAddress[],
  host: PathHost,
): void {
  const { paths, probe } = entry;
  const { stalled } = link;
  entry.probedAt = host.now;
  probe.start(addresses, host.tuning, host.now, (address) => {
    if (entry.link !== link || !link.open || (stalled && !link.stalled)) return;
    if (!stalled && host.measuresPaths && !entry.quality.judge.requestReturn(host.now)) {
      // Ask again while the result of the trial is valid, however long the pause has become.
      if (!entry.quality.judge.faultOf(0)) entry.probedAt = -Infinity;
      return;
    }
    if (!stalled) paths.choose(address);
    // An address that has just stalled may do so again although it accepts connections, so the
    // others stay preferred.
    if (!stalled || address !== paths.current) paths.markReachable(address);
    if (stalled) handleStall(entry, link, host);
    entry.link = null;
    link.close();
    const place = addressText(address);
    const why = stalled
      ? `the link stalled and is switching to ${place}`
      : `the link is returning to the preferred address ${place}, which is reachable again`;
    entry.lost = why;
  });
}

/** Records a stall of the current address, and checks the path for an MTU mismatch. */
export function handleStall(entry: Peer, link: ReplicaLink, host: PathHost): void {
  entry.paths.recordStall(host.now);
  // If the peer is still sending, the cause is probably its disk and not the network.
  if (!link.isMute(host.tuning.userTimeout / 2)) return;
  entry.mtuProbes.get(entry.paths.current)!.handleStall(link.mtu);
}

/**
 * Runs the MTU probes. If the result for the current address changes, reconnects with the
 * matching segment size.
 */
function runMtuProbes(entry: Peer, events: ReplicationEvents): void {
  for (const [address, mtuProbe] of entry.mtuProbes) {
    if (!mtuProbe.tick()) continue;
    const text = mtuProbe.hasMismatch
      ? mtuProbe.text
      : `full-size packets reach ${address.host} again`;
    events.note(mtuProbe.hasMismatch ? "warning" : "info", "link-width", text, entry.node);
    if (address !== entry.paths.current || !entry.link?.open || !entry.link.initiator) continue;
    entry.link.close();
    entry.link = null;
    entry.lost = "the link is reconnecting with a different packet size";
  }
}

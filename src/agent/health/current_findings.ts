/**
 * The findings of another node, corrected for a node that has just failed or returned. The findings in a
 * heartbeat follow such a change only after the next evaluation of their reporter.
 */
import { isAlive, type ReadonlyPeer, type ReadonlyState } from "../../cluster/queries.ts";
import type { Finding } from "../../protocol/config_hints.ts";

/** Returns the findings in the last heartbeat of `reporter`. */
export function currentFindings(state: ReadonlyState, reporter: string): Finding[] {
  const peer = state.membership.peers.get(reporter);
  return peer === undefined ? [] : withLosses(state, peer, withoutReturns(state, peer));
}

/** The first heartbeats after the return of a node still report all its links as down. */
function withoutReturns(state: ReadonlyState, reporter: ReadonlyPeer): Finding[] {
  const { membership: { peers }, now, timing } = state;
  const isOnline = (node: string) =>
    node === state.self.node || peers.has(node) && isAlive(peers.get(node)!);
  const isNew = (node: string) =>
    isOnline(node) && now - (peers.get(node)?.aliveSince ?? -Infinity) < timing.deadtime;
  return (reporter.heartbeat?.findings ?? []).flatMap((finding) => {
    if (finding.code !== "link-down" || finding.values === undefined) return [finding];
    const values = finding.values.filter((node) =>
      !(isNew(reporter.node) ? isOnline(node) : isNew(node))
    );
    return values.length === 0 ? [] : [{ ...finding, values }];
  });
}

/**
 * The first heartbeats after the failure of a node still report all its links as up. The reporter hears
 * that node only if it has received more than the few frames that the local node may have lost.
 */
function withLosses(state: ReadonlyState, reporter: ReadonlyPeer, findings: Finding[]): Finding[] {
  if (!isAlive(reporter)) return findings;
  const { membership: { peers }, timing: { deadtime, keepalive } } = state;
  const isHeard = ({ node, incarnation, highest }: ReadonlyPeer) => {
    const heard = reporter.heartbeat?.heard[node];
    if (heard?.incarnation !== incarnation) return (heard?.incarnation ?? 0) > incarnation;
    return heard.seq - highest > deadtime / keepalive / 2;
  };
  const all = [...findings];
  for (const lost of peers.values().filter((peer) => !isAlive(peer) && !isHeard(peer))) {
    for (let link = 0; link < Math.min(reporter.links.length, lost.links.length); link++) {
      const name = String(link);
      const index = all.findIndex((each) => each.code === "link-down" && each.name === name);
      const values = [...new Set([...all[index]?.values ?? [], lost.node])];
      const finding = { code: "link-down", name, values, detail: values.join(" ") };
      all[index < 0 ? all.length : index] = finding;
    }
  }
  return all;
}

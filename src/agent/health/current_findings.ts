/** The findings of another node, without those that the return of a node has just outdated. */
import { isAlive, type ReadonlyState } from "../../cluster/queries.ts";
import type { Finding } from "../../protocol/config_hints.ts";

/**
 * Returns the findings in the last heartbeat of `reporter`. The first heartbeats after the return of a
 * node still report all its links as down, because the findings follow only after the next evaluation.
 */
export function currentFindings(state: ReadonlyState, reporter: string): Finding[] {
  const { membership: { peers }, now, timing } = state;
  const isOnline = (node: string) =>
    node === state.self.node || peers.has(node) && isAlive(peers.get(node)!);
  const isNew = (node: string) =>
    isOnline(node) && now - (peers.get(node)?.aliveSince ?? -Infinity) < timing.deadtime;
  return (peers.get(reporter)?.heartbeat?.findings ?? []).flatMap((finding) => {
    if (finding.code !== "link-down" || finding.values === undefined) return [finding];
    const values = finding.values.filter((node) =>
      !(isNew(reporter) ? isOnline(node) : isNew(node))
    );
    return values.length === 0 ? [] : [{ ...finding, values }];
  });
}

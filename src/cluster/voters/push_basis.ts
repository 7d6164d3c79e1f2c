/**
 * Judges a push against what the cluster runs. An agent compares a file only with its own running
 * configuration, which shows the wrong changes if the node has missed a push.
 */
import type { Config } from "../../config/types.ts";
import { digestOf, layoutOf, serviceDigests } from "../../protocol/layout.ts";
import { fileOf, sharedResource } from "../register/reservations.ts";
import { knownCluster, type ReadonlyState } from "../state/cluster_state.ts";
import { isAlive, type ReadonlyPeer } from "../state/peer_state.ts";

/** Returns the reason why the configurations of other nodes forbid a push on this node, or null. */
export function refusalByPeers(state: ReadonlyState, config: Config): string | null {
  return referral(state, config) ?? (isUndo(state, config) ? null : moveRefusal(state, config));
}

/** Returns a message that names the node on which to push, or null if this node may push. */
export function referral(state: ReadonlyState, config: Config): string | null {
  const [peer] = currentPeers(state, config);
  if (peer === undefined || isUndo(state, config)) return null;
  return `the configuration was not pushed, because ${state.self.node} does not run the cluster's ` +
    `configuration and cannot tell what would change. Run "bascule config push" on ${peer.node}`;
}

function stayingPeers({ membership }: ReadonlyState, { nodes }: Config): ReadonlyPeer[] {
  return nodes.flatMap(({ name }) => membership.peers.get(name) ?? []).filter(isAlive);
}

/** The peers that could push the file, and that run the cluster's configuration unlike this node. */
function currentPeers(state: ReadonlyState, config: Config): ReadonlyPeer[] {
  const record = knownCluster(state);
  if (record?.config === undefined) return [];
  if ([state.pushed.hash, config.hash].includes(record.config)) return [];
  return stayingPeers(state, config).filter(({ node, heartbeat }) =>
    heartbeat?.configHash === record.config && !heartbeat!.cutOff &&
    record.voters.some((voter) => voter.node === node)
  );
}

/**
 * Whether the cluster has run the file before. An outdated node asks the current ones, because it may
 * itself have been restarted with a new file. The reservations keep an undo from starting a second copy.
 */
function isUndo(state: ReadonlyState, config: Config): boolean {
  const lists = currentPeers(state, config).map(({ heartbeat }) => heartbeat!.pushed?.supersedes);
  return (lists.length > 0 ? lists : [state.ran]).some((ran) => ran?.includes(config.hash));
}

/** Applies the rule of `config/changes/moved_resources.ts` to the layouts that differ from this node's. */
function moveRefusal(state: ReadonlyState, config: Config): string | null {
  const next = { node: state.self.node, config: config.hash, layout: layoutOf(config) };
  const own = new Map(Object.entries(layoutOf(state.pushed)));
  for (const peer of stayingPeers(state, config)) {
    const file = fileOf(state, peer.node);
    if (file === null || file.config === state.pushed.hash) continue;
    for (const { name: to, resources: all } of config.groups) {
      const gained = serviceDigests(all).filter((each) => !own.get(to)?.includes(each));
      for (const [from, held] of Object.entries(file.layout)) {
        const isRenamed = !Object.hasOwn(next.layout, from) && !Object.hasOwn(file.layout, to);
        const resources = held.filter((each) => gained.includes(each));
        const digest = sharedResource({ ...file, group: from, resources }, next, to);
        if (digest === undefined || isRenamed || file.layout[to]?.includes(digest)) continue;
        const id = all.find((each) => digestOf(each) === digest)?.id ?? "a resource";
        return `the configuration was not pushed, because ${id} could start in group ${to} while ` +
          `${peer.node} still has it in group ${from}. Restart the agent on ${peer.node} with ` +
          "the new file, and push again";
      }
    }
  }
  return null;
}

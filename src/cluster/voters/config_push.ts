/**
 * Configuration changes. A file only proposes a configuration; the cluster's record selects it.
 *
 * `config push` stores the hash of a configuration in the cluster's record. Every agent that has
 * this configuration on disk then applies all of it. If any part requires a restart, the agent
 * applies none of it until the restart. The groups are prepared by
 * `groups/transition/transition.ts`, and the voters follow according to `voter_change.ts`.
 */
import { shellLine } from "../../base/quote.ts";
import { writtenName } from "../../config/constraints/instances.ts";
import type { Config, NodeConfig } from "../../config/types.ts";
import { identityOf } from "../../protocol/layout.ts";
import type { ClusterRecord } from "../../protocol/messages.ts";
import { changeMembers, forgetReplicas } from "../liveness.ts";
import { ownEra } from "../register/era.ts";
import { otherVoter } from "../register/pair_quorum.ts";
import {
  awaitedStop,
  isReported,
  presumeRemnants,
  stoppingRemnants,
} from "../register/remnants.ts";
import {
  type ClusterState,
  configureGroups,
  emit,
  knownCluster,
  knownGroup,
  logEvent,
  type ReadonlyState,
  rememberFiles,
  requestHeartbeat,
} from "../state/cluster_state.ts";
import { isPinned, type ReadonlyGroup } from "../state/group_state.ts";
import { isAlive, type ReadonlyPeer } from "../state/peer_state.ts";
import { endTransition, prepareGroups } from "../groups/transition/transition.ts";
import { repeatRecord } from "../groups/tenure.ts";
import { repeatSharing } from "../groups/shared_volumes.ts";
import { forgetLentVote } from "./fencing.ts";
import { endJoint } from "./joint.ts";
import { effectiveMode, withEffectiveMode } from "./pair_growth.ts";
import { timingWaitsFor } from "./timing.ts";

/** Returns the nodes that the pushed configuration has removed, but that are still voters. */
export function leavingNodes({ config, pushed }: ReadonlyState): readonly NodeConfig[] {
  return config.nodes.slice(pushed.nodes.length);
}

/**
 * Applies the pushed configuration once it is on the local disk, and forgets nodes that have left
 * the voters. A node that has not joined cannot read the record yet, so it applies its local file
 * as a restart would.
 */
export function followPush(state: ClusterState): void {
  const record = knownCluster(state);
  const { file } = state;
  const isPushed = file?.live && file.config.hash === record?.config && !state.shutdown;
  const target = isPushed ? file.config : null;
  const isPrepared = prepareGroups(state, target, target && timingWaitsFor(state, target));
  if (record === null) {
    if (!file?.live || state.shutdown || state.acceptor.accepted.size > 0) return;
    const { config } = file;
    state.file = null;
    const text =
      `${state.self.node} has not joined the cluster yet and applied its local configuration ` +
      `file (${config.hash.slice(0, 12)})`;
    logEvent(state, "info", "config", text, { before: state.config.hash.slice(0, 12) });
    return applyConfig(state, config, []);
  }
  if (isPrepared) {
    const { config } = file!;
    state.file = null;
    const left = state.config.nodes.filter(({ name }) => !config.nodes.some(sameName(name)));
    const text = `${state.self.node} applied the pushed configuration ${config.hash.slice(0, 12)}`;
    logEvent(state, "info", "config", text, { before: state.config.hash.slice(0, 12) });
    applyConfig(state, config, left);
  }
  const { quorum } = state.config.cluster;
  const changesMode = effectiveMode(state.pushed, record, quorum) !== quorum;
  // The mode must follow the voters even while another push is being prepared.
  if (changesMode) setRunning(state, state.pushed, leavingNodes(state));
  if (state.transition.target !== null || state.transition.trimmed.size > 0) return;
  const leaving = leavingNodes(state);
  const stays = leaving.filter(({ name }) => record.voters.some(({ node }) => node === name));
  if (stays.length < leaving.length || changesMode) applyConfig(state, state.pushed, stays);
}

function sameName(name: string): (node: NodeConfig) => boolean {
  return (node) => node.name === name;
}

/**
 * Applies a configuration. The `leaving` nodes remain peers until the record no longer lists them
 * as voters.
 */
function applyConfig(state: ClusterState, config: Config, leaving: readonly NodeConfig[]): void {
  const layouts = new Map(state.groups.values().map((group) => [group, layoutOf(group)]));
  const previous = state.config;
  setRunning(state, config, leaving);
  changeMembers(state, state.config.nodes);
  for (const { name } of leaving) forgetReplicas(state, name);
  configureGroups(state, config);
  presumeRemnants(state, previous);
  endTransition(state);
  repeatSharing(state);
  const changed = [...state.groups.values()].filter((it) => layouts.get(it) !== layoutOf(it));
  // A running group starts its new volumes at once. An idle one may not exist in the agent yet.
  for (const group of changed) if (group.phase !== "idle") repeatRecord(state, group);
  emit(state, { type: "config", config: state.config });
  for (const group of changed) if (group.phase === "idle") repeatRecord(state, group);
}

function layoutOf({ config, volumes }: ReadonlyGroup): string {
  return `${config.candidates} ${volumes.map(({ name }) => name)}`;
}

function setRunning(state: ClusterState, config: Config, leaving: readonly NodeConfig[]): void {
  const previous = state.config;
  const running = withEffectiveMode(config, knownCluster(state), previous);
  state.pushed = config;
  state.config = { ...running, nodes: [...running.nodes, ...leaving] };
  const { quorum } = running.cluster;
  if (quorum === previous.cluster.quorum) return;
  // What this node knew as one of a pair no longer holds, because other voters may decide.
  endJoint(state);
  forgetLentVote(state);
  rememberFiles(state);
  logEvent(state, "info", "config", `${state.self.node} now uses quorum = "${quorum}"`, { quorum });
}

/**
 * Returns an error message if a reachable node that stays in the cluster does not have this
 * configuration, and otherwise null.
 */
export function lacksFile(state: ReadonlyState, config: Config): string | null {
  for (const peer of state.membership.peers.values()) {
    const stays = config.nodes.some(({ name }) => name === peer.node);
    if (stays && isAlive(peer) && peer.heartbeat !== null) {
      const { configHash, fileHash, findings } = peer.heartbeat;
      if (configHash !== config.hash && fileHash !== config.hash) {
        const [unit] = findings?.find(({ code, name }) =>
          code === "witness-lacks-access" && name === "configuration"
        )?.values ?? [];
        if (unit !== undefined) {
          return `the account of the witness ${peer.node} may not read its configuration file. ` +
            `Run "${shellLine("systemctl", "reload", unit)}" on ${peer.node}, and push again`;
        }
        return `${peer.node} does not have this configuration. Copy the configuration file to ` +
          `${peer.node}; its agent checks for changes every second. If the file is already ` +
          `there, run "bascule check" on ${peer.node}, because an older version may reject it`;
      }
    }
  }
  return null;
}

/** Whether every reachable node runs the same configuration as this node. */
export function isRunByAll({ membership, pushed }: ReadonlyState): boolean {
  return [...membership.peers.values()].every((peer) =>
    !isAlive(peer) || !pushed.nodes.some(sameName(peer.node)) ||
    peer.heartbeat?.configHash === pushed.hash
  );
}

/** Returns the reason why a configuration cannot be pushed, with the remedy, or null if it can. */
export function pushRefusal(state: ReadonlyState, config: Config): string | null {
  for (const peer of state.membership.peers.values()) {
    if (!config.nodes.some(({ name }) => name === peer.node)) {
      const used = removalRefusal(state, peer);
      if (used !== null) return used;
    }
  }
  return config.nodes.some(({ name }) => name === state.self.node)
    ? timingRefusal(state, config) ?? renameRefusal(state, config)
    : `${state.self.node} is not in the new configuration. Run "bascule config push" on a node ` +
      "that remains in the cluster";
}

/** A stop is recorded under the name of the group, so the group would start under another name. */
export function renameRefusal(state: ReadonlyState, config: Config): string | null {
  // A node that has missed the push must be able to follow it.
  if (knownCluster(state)?.config === config.hash) return null;
  const added = config.groups.filter(({ name }) => !state.groups.has(name));
  for (const [name, group] of state.groups) {
    if (!knownGroup(state, group)?.stopped || config.groups.some((it) => it.name === name)) {
      continue;
    }
    const own = group.config.resources.map(identityOf);
    const heir = added.find(({ resources }) =>
      resources.some((it) => own.includes(identityOf(it)))
    );
    if (heir === undefined) continue;
    const [before, after] = [writtenName(name), writtenName(heir.name)];
    // Instances come and go with their nodes.
    if (before === after) continue;
    return `group ${before} is stopped, and its resources would start in the new group ${after}. ` +
      `Run "bascule start ${before}" first, or remove ${before} now and add ${after} when it may start`;
  }
  return null;
}

/** A new `deadtime` or `quorum` is safe only if every node has shown that it adapts to its peers. */
export function timingRefusal(state: ReadonlyState, { cluster, nodes }: Config): string | null {
  const key = (["deadtime", "quorum"] as const).find((it) =>
    cluster[it] !== state.pushed.cluster[it]
  );
  const unheard = state.membership.peers.values().find(({ node, statesTiming }) =>
    !statesTiming && nodes.some(sameName(node))
  )?.node;
  if (key === undefined || unheard === undefined) return null;
  return `cluster.${key} cannot change until ${unheard} has reported its heartbeat times to ` +
    `${state.self.node}. Start or upgrade the agent on ${unheard} first`;
}

/**
 * Returns the reason why a node cannot be removed yet (it runs a group or has an in-sync replica),
 * or null.
 */
function removalRefusal(state: ReadonlyState, peer: ReadonlyPeer): string | null {
  for (const group of state.groups.values()) {
    const record = knownGroup(state, group);
    // No node takes over a group from its only candidate, so the record would name it for ever.
    const isOrphan = !isAlive(peer) && isPinned(group);
    if (record?.owner?.node === peer.node && !isOrphan) {
      return `${peer.node} is running group ${group.config.name}. Run "bascule standby ` +
        `${peer.node}" first`;
    }
    for (const [volume, { upToDate }] of Object.entries(record?.volumes ?? {})) {
      const id = peer.heartbeat?.replicas[volume]?.replicaId;
      if (id !== undefined && upToDate.includes(id)) {
        return `${peer.node} has an up-to-date replica of volume ${volume}. Stop the agent on ` +
          `${peer.node} first; its replica then leaves the in-sync set automatically`;
      }
    }
  }
  return null;
}

/**
 * Describes what an unfinished push is waiting for. Apart from the stop of remnants, this is known
 * only to a node that runs or prepares the pushed configuration.
 */
export function pushUnderWay(state: ReadonlyState): string | null {
  const record = knownCluster(state);
  const waitsFor = record === null || record.config !== state.pushed.hash
    ? state.transition.waitsFor
    : pushWaitsFor(state, record);
  const remnants = state.remnants.find((it) => it.remnant === "stuck" && isReported(state, it)) ??
    stoppingRemnants(state)[0];
  return waitsFor ?? (remnants ? awaitedStop(state, remnants) : null);
}

/**
 * Describes how the voters differ from the nodes in a configuration that was loaded at startup but
 * never pushed, since only a push changes the voters. Returns null if they match or a push is in
 * progress.
 */
export function votersToPush(state: ReadonlyState): string | null {
  const record = knownCluster(state);
  const { pushed: { hash, nodes }, file } = state;
  if (record === null || record.config === hash || file !== null) return null;
  const { voters, dropped = [] } = record;
  const absent = nodes.map(({ name }) => name).filter((name) =>
    !dropped.includes(name) && !voters.some(({ node }) => node === name)
  );
  if (absent.length > 0) return `${absent.join(", ")} has no vote yet`;
  const extra = voters.map(({ node }) => node).filter((node) => !nodes.some(sameName(node)));
  return extra.length > 0 ? `${extra.join(", ")} still counts as a voter` : null;
}

/** Describes what a push is waiting for, or returns null if the voters match the configuration. */
export function pushWaitsFor(state: ReadonlyState, record: ClusterRecord): string | null {
  const wanted = state.pushed.nodes.map(({ name }) => name);
  const absent = wanted.filter((name) => !record.voters.some(({ node }) => node === name));
  const stale = absent.find((name) => {
    const isSelf = name === state.self.node;
    const heartbeat = state.membership.peers.get(name)?.heartbeat;
    // A voter of a past era discards its votes automatically when it is readmitted.
    if ((isSelf ? ownEra(state) : heartbeat?.era ?? 0) < (record.era ?? 0)) return false;
    return isSelf
      ? [...state.acceptor.accepted.keys()].some((register) => register !== "cluster")
      : (heartbeat?.holds ?? 0) > 0;
  });
  if (stale !== undefined) {
    return `${stale}, a former voter, to be reset. On ${stale}, stop the agent, move ` +
      "voter.log and voter.mark out of the state directory, and start the agent again";
  }
  const partner = otherVoter(state, record);
  const names = absent.join(", ");
  if (names && partner && (!isAlive(partner) || partner.heartbeat?.configHash !== record.config)) {
    return `${partner.node} to run the pushed configuration, so that ${names} can join the voters`;
  }
  if (names) {
    return `${names} to come online and join the voters. Start the agent on ${names} if it is ` +
      "not running";
  }
  const extra = record.voters.filter(({ node }) => !wanted.includes(node)).map(({ node }) => node);
  return extra.length > 0 ? `${extra.join(", ")} to leave the voters` : null;
}

/** Stores the content of the configuration file, or null if it is the running configuration. */
export function handleFile(state: ClusterState, file: ClusterState["file"]): void {
  state.file = file;
  requestHeartbeat(state);
}

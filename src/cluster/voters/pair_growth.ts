/**
 * The change from a two-node cluster to mode `majority`. The list of voters decides which rules
 * apply, so the pair keeps its mode, and its ability to fail over, until a third voter has joined.
 *
 * The record that adds this voter names the pair as `former` (see `register/voter_swap.ts`), so the
 * new voter receives it only after both nodes have accepted it. A node that has accepted it no longer
 * decides alone. The new list therefore never competes with a node that decides alone.
 */
import type { Config, QuorumMode } from "../../config/types.ts";
import type { FileMemory } from "../../protocol/config_hints.ts";
import type { ClusterRecord } from "../../protocol/messages.ts";
import { decidesAlone, otherVoter } from "../register/pair_quorum.ts";
import { awaitsThirdVoter, type ReadonlyState } from "../state/cluster_state.ts";
import { needsMajority } from "../state/quorum_policy.ts";

type VoterList = Pick<ClusterRecord, "voters" | "solo" | "dropped">;

/** Returns the mode that applies with this file and these voters, if `previous` applied until now. */
export function effectiveMode(
  file: Config,
  { voters, solo, dropped }: VoterList,
  previous: QuorumMode,
): QuorumMode {
  if (voters.length > 2) return "majority";
  if (!needsMajority(file) || voters.length < 2) return file.cluster.quorum;
  if (solo !== undefined) return "fencing";
  // A forced quorum has ended the pair, and its nodes rejoin under the mode of the file.
  return dropped === undefined ? previous : "majority";
}

/**
 * Returns the configuration to run. A pair that waits for its third voter keeps the settings of its
 * mode from `previous`, and its two nodes come first, because their positions determine their epochs.
 */
export function withEffectiveMode(file: Config, list: VoterList | null, previous: Config): Config {
  if (list === null) return file;
  const quorum = effectiveMode(file, list, previous.cluster.quorum);
  if (quorum === file.cluster.quorum) return file;
  const { fenceDelay, bootAlone } = previous.cluster;
  const isNew = (name: string) => Number(list.voters.every(({ node }) => node !== name));
  const nodes = file.nodes.map((node) => {
    const { fence } = previous.nodes.find(({ name }) => name === node.name) ?? node;
    return node.fence.length > 0 ? node : { ...node, fence };
  }).sort((one, other) => isNew(one.name) - isNew(other.name));
  return { ...file, nodes, cluster: { ...file.cluster, quorum, fenceDelay, bootAlone } };
}

/** Returns the configuration with which an agent starts, given what its previous process stored. */
export function startingConfig(
  file: Config,
  accepted: ClusterRecord | null,
  { quorum = file.cluster.quorum, pair }: Partial<FileMemory> = {},
): Config {
  // An accepted change of the voters may not have been chosen.
  const list = accepted && { ...accepted, voters: accepted.former ?? accepted.voters };
  const { fenceDelay, bootAlone } = pair ?? file.cluster;
  const cluster = { ...file.cluster, quorum, fenceDelay, bootAlone };
  const nodes = file.nodes.map((node) => ({ ...node, fence: pair?.fences[node.name] ?? [] }));
  return withEffectiveMode(file, list, { ...file, cluster, nodes });
}

/**
 * Whether both nodes of a pair run the pushed configuration and hold the same records. A record that
 * one node has decided alone could be missed by a majority of three.
 */
export function isPairReady(state: ReadonlyState, record: ClusterRecord): boolean {
  const peer = otherVoter(state, record);
  if (!peer?.heartbeat || decidesAlone(state)) return false;
  const { configHash, known } = peer.heartbeat;
  return configHash === record.config && state.now - peer.answeredAt < state.timing.warntime &&
    state.groups.values().every(({ register }) => {
      const version = state.registers.get(register)!.known?.record?.version;
      return known[register]?.version === version;
    });
}

/** Returns the running file, with the settings that a pair keeps until its third voter has joined. */
export function effectiveSettings(state: ReadonlyState): Config {
  return awaitsThirdVoter(state) ? state.config : state.pushed;
}

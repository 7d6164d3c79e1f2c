/**
 * Builds the initial state of the cluster core from the files that previous agent processes left in
 * the state directory.
 *
 * @module
 */
import { type ClusterState, countRun, createCluster } from "../../cluster/cluster.ts";
import { votedLog } from "../../cluster/queries.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import type { Config, NodeConfig } from "../../config/types.ts";
import { boottimeMs } from "../../os/clock.ts";
import { inDirectory } from "../agent_error.ts";
import { raiseIncarnation } from "./incarnation.ts";
import { KnownFiles } from "./known_files.ts";
import { recoverHold } from "./hold_file.ts";
import type { CrashRecord } from "./crash_record.ts";
import type { SeenVotesFile } from "./seen_votes_file.ts";
import { freshVoterId, type VoterStoreOpening } from "./voter_store.ts";

/** The inputs from which the core's initial state is built. */
export interface RecoveryInit {
  readonly config: Config;
  readonly node: NodeConfig;
  readonly voter: VoterStoreOpening;
  readonly crashes: CrashRecord;
  readonly note: (note: LogEvent) => void;
}

/**
 * Returns the core's state at startup, and logs any loss of stored voter state.
 *
 * @throws {AgentError} if the incarnation cannot be incremented
 */
export function recoverState(
  { config, node: { name: node }, voter, crashes, note }: RecoveryInit,
  seenVotes: SeenVotesFile,
  left: Readonly<Record<string, number>> = {},
): ClusterState {
  const { store, records, lost, torn } = voter;
  if (lost) {
    const text =
      `The voter state of ${node} is unusable: ${lost.reason}. ${node} cannot vote until the ` +
      `other voters have admitted it again. The old files were kept as ${lost.kept.join(", ")}`;
    note({ level: "error", rule: "voter-state-lost", node, text, known: {} });
  }
  if (torn !== undefined) {
    note({ level: "warning", rule: "voter-log-torn", node, text: torn, known: {} });
  }
  const { state } = config.paths;
  const inState = (work: () => number) =>
    inDirectory(state, "the agent's state", "--state-dir", work);
  const cluster = createCluster({
    config,
    node,
    incarnation: inState(() => {
      const incarnation = raiseIncarnation(state, Date.now() / 1000);
      store.reserve();
      return incarnation;
    }),
    voterId: freshVoterId(),
    now: boottimeMs(),
    seed: crypto.getRandomValues(new Uint32Array(1))[0] ?? 0,
    log: votedLog(records),
    seenVotes: seenVotes.read(),
    hold: inState(() => recoverHold(state, config.cluster.deadtime)),
    left,
    files: new KnownFiles(state).read(),
  });
  crashes.begin((crashed) => countRun(cluster, crashed));
  return cluster;
}

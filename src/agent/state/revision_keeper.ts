/** Keeps the node's revisions in line with the cluster. `revisions/agreement.ts` has the rules. */
import { isAlive, knownCluster, type ReadonlyState } from "../../cluster/queries.ts";
import type { RevisionHint } from "../../protocol/config_hints.ts";
import {
  type Marks,
  RevisionIndex,
  scriptMarks,
  type Surroundings,
} from "../../revisions/agreement.ts";
import { readOwnFiles } from "../../revisions/own_files.ts";
import type { Revision } from "../../revisions/revision.ts";
import { type NodeFile, RevisionStore } from "../../revisions/store.ts";

/** The changes in one update. No heartbeat can then keep the agent writing. */
const MAX_ROUNDS = 8;

/** Before the first push, the cluster's configuration is the one that all reachable nodes run. */
export function surroundingsOf(state: ReadonlyState): Surroundings {
  const running = state.pushed.hash;
  const peers = [...state.membership.peers.values()].flatMap((peer) =>
    isAlive(peer) && peer.heartbeat
      ? { running: peer.heartbeat.configHash, hint: peer.heartbeat.revisions }
      : []
  );
  const record = state.quorumSince === null ? null : knownCluster(state);
  const isAgreed = record !== null &&
    (record.config === undefined
      ? peers.every((peer) => peer.running === running)
      : record.config === running);
  return { running, isAgreed, peers };
}

/** It holds a summary of the store, and reads the store again when a command has added to it. */
export class RevisionKeeper {
  readonly #store: RevisionStore;
  /** Undefined until the store has been read, and null if that has failed. */
  #index: RevisionIndex | null | undefined;
  #current: Pick<Revision, "hash" | "goal"> | undefined;
  #stamp: number | undefined;
  /** They are read only while they are needed, and never before the index that they accompany. */
  #scripts: Marks;
  #turn = 0;

  constructor(stateDirectory: string) {
    this.#store = new RevisionStore(stateDirectory);
  }

  /** Whether a configuration is only a stage of a run. */
  isStage(hash: string): boolean {
    return this.#current?.hash === hash && this.#current.goal !== undefined;
  }

  /** An empty digest makes the other nodes wait, because this node may have the highest number. */
  hint(peers: Surroundings["peers"]): RevisionHint | undefined {
    if (this.#index === undefined) return { digest: "" };
    return this.#index?.hint(peers, this.#scripts, this.#turn++);
  }

  /** Makes the changes that are due. Calls must not overlap. */
  async update(file: NodeFile, around: Surroundings): Promise<void> {
    try {
      for (let round = 0; round < MAX_ROUNDS; round++) {
        const index = await this.#read();
        const scripts = this.#scripts = index.comparesScripts(around.peers)
          ? scriptMarks(await readOwnFiles(file.config, file.node))
          : undefined;
        if (!index.amendment(around, scripts)) return;
        this.#stamp = undefined;
        await this.#store.amend(file, around, scripts);
      }
    } catch (error) {
      this.#index ??= null;
      throw error;
    }
  }

  async #read(): Promise<RevisionIndex> {
    const stamp = await this.#store.stamp();
    if (this.#index && stamp !== undefined && stamp === this.#stamp) return this.#index;
    const revisions = await this.#store.list();
    const index = new RevisionIndex(revisions);
    if (index.digest !== this.#index?.digest) this.#scripts = undefined;
    this.#current = revisions.find(({ isApplied }) => isApplied);
    this.#stamp = stamp;
    return this.#index = index;
  }
}

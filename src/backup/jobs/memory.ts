/** Reads and changes the cluster's memory of its destinations, through the local agent. */
import { BackupRecordFile } from "../schedule/backup_record.ts";
import type { Expectation } from "../ownership.ts";
import { withoutVolume } from "../../base/phrases.ts";
import { sleep } from "../../os/process/timers.ts";
import type { CopyKind } from "../../snapshot/names.ts";
import { type CopyMemory, placeOf, seenAt } from "../../wire/copy_memory.ts";
import type { History } from "../../wire/copy_origin.ts";
import { CommandError } from "../../base/exit.ts";
import { storeOf, type Subject, tell } from "../../api/snapshots.ts";
import type { Terminal } from "../../base/terminal.ts";

/** How often a change is tried, and the milliseconds in which a competing one reaches the status. */
const [ATTEMPTS, RETRY_MS] = [5, 200];

/** The node has nothing to compare a destination with. */
export class NoIdentityError extends CommandError {}

/** What this node knows about the configured destination. */
export interface Knowledge extends Expectation {
  readonly history: History;
  readonly memory: CopyMemory | undefined;
  /** Why the agent could not be asked for the memory. */
  readonly unasked: NoIdentityError | undefined;
}

/** Without an agent, only the record of this node's last copy is known. */
export async function recall(subject: Subject, kind: CopyKind): Promise<Knowledge> {
  const { config: { cluster: { name: cluster }, paths }, node, volume } = subject;
  const { to } = volume[kind]!;
  const record = await new BackupRecordFile(paths.state, kind, volume.name).read();
  const recorded = record.to === to ? record.newest?.lineage.split("+")[0] : undefined;
  let unasked: NoIdentityError | undefined;
  const store = await storeOf(subject).catch((error) => {
    if (!(error instanceof CommandError)) throw error;
    unasked = new NoIdentityError(error.message, error.exitCode);
    if (recorded === undefined) throw unasked;
    return undefined;
  });
  const lineage = store ? store.lineage : recorded;
  if (!lineage) throw new NoIdentityError(`the replica on ${node} has not been used yet`);
  const [memory, place] = [store?.copied?.memory?.[kind], placeOf(cluster, to)];
  return {
    cluster,
    node,
    lineage,
    place,
    memory,
    unasked,
    history: store ?? { lineage },
    seen: seenAt(memory, place),
    isShared: !to.startsWith("/"),
    hasRecord: recorded !== undefined &&
      (!store || (record.accepted ?? 0) === (memory?.accepted ?? 0)),
  };
}

/**
 * Stores the memory that `change` returns, unless that is null. If another command was faster,
 * `change` is called again. Resolves to the reason why the memory could not be stored, or to null.
 */
export async function revise(
  subject: Subject,
  kind: CopyKind,
  change: (known: Knowledge) => CopyMemory | null | Promise<CopyMemory | null>,
): Promise<string | null> {
  let known = await recall(subject, kind);
  for (let attempt = 1;; attempt++) {
    const memory = await change(known);
    if (memory === null) return null;
    if (known.unasked) return known.unasked.message;
    try {
      await tell(subject, "remember", kind, { memory });
      return null;
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      await sleep(RETRY_MS);
      // If the agent has stopped answering, a second check could not read what it remembers.
      const next = await recall(subject, kind).catch(() => null);
      if (attempt === ATTEMPTS || !next?.memory || next.memory.version === known.memory?.version) {
        return withoutVolume(subject.volume.name, error.message);
      }
      known = next;
    }
  }
}

/** A copy is valid without the memory, which the next check or update completes. */
export function warnIfUnrecorded(why: string | null, terminal: Terminal): void {
  if (why !== null) {
    terminal.printError(`warning: the cluster has not recorded the new copy yet: ${why}`);
  }
}

/** Fails an acceptance that the agents have not stored. */
export function requireRecorded(why: string | null): void {
  if (why === null) return;
  throw new CommandError(`nothing was accepted: ${why}. The volume must be active`);
}

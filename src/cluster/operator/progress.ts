/** The progress of an administrator's command. */
import type { ClusterRecord, RegisterName } from "../../protocol/messages.ts";
import { ensureReadSince } from "../register/proposer.ts";
import type { ClusterState } from "../state/cluster_state.ts";
import type { PendingCommand, Progress } from "../state/command_state.ts";
import { type Move, testTargets } from "../groups/target_tests.ts";

/**
 * Whether the register has been read since the command arrived, so that the command does not act on
 * an outdated record. Requests a read if not.
 */
export function ensureCurrent(
  state: ClusterState,
  name: RegisterName,
  { at }: PendingCommand,
): boolean {
  return ensureReadSince(state.registers.get(name)!, at);
}

/** Asks for a change of the cluster's record. */
export function clusterChange(
  purpose: string,
  record: ClusterRecord,
  changed: Partial<ClusterRecord>,
): Progress {
  const value: ClusterRecord = { ...record, ...changed, version: record.version + 1 };
  const draft = () => ({ proposal: { value }, mints: [] });
  return { register: "cluster", change: { purpose, baseVersion: record.version, draft } };
}

/** Whether the administrator has accepted an outage with `--force`. */
export function isForced({ command }: PendingCommand): boolean {
  return "force" in command && command.force === true;
}

/** Ends a command with an error. */
export function refuse(error: string): Progress {
  return { done: true, error };
}

/** Records that the command has taken effect, so that it never overrides a later command. */
export function markRecorded(pending: PendingCommand): void {
  pending.recorded = true;
}

/** Stores what the command is waiting for, which its answer reports after a timeout. */
export function explainWait(pending: PendingCommand, waitsFor: string | null): void {
  pending.waitsFor = waitsFor;
}

/** The answer to a command that has been recorded, but cannot finish yet. */
export function stillWaiting(waitsFor: string): string {
  return `the request has been recorded and is waiting for ${waitsFor}. It will continue ` +
    'automatically; run "bascule status" to follow it';
}

/**
 * Delays or refuses a command until the targets of its moves have passed their tests, and then
 * returns null. `words` are the arguments of the equivalent command line.
 */
export function awaitTargetTests(
  state: ClusterState,
  pending: PendingCommand,
  moves: readonly Move[],
  words: string,
): Progress | null {
  if (pending.proposed || isForced(pending)) return null;
  const outcome = testTargets(state, moves, pending.at);
  if (outcome === "passed") return null;
  return outcome === "testing" ? "waiting" : refuse(
    `${outcome.failure}. Nothing was moved. Fix the cause and repeat the command, or run ` +
      `"bascule ${words} --force" to risk an outage`,
  );
}

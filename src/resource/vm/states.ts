/** Classifies the domain states that `virsh domstate --reason` prints, as of libvirt 11.3. */

/**
 * - `serving`: the guest executes.
 * - `stalled`: the guest was paused without a request. The agent resumes it.
 * - `held`: an administrator, a job of libvirt or the guest itself has halted it for a while.
 * - `broken`: only a new boot helps.
 * - `unknown`: this version does not know the state.
 */
export type Condition = "serving" | "stalled" | "held" | "broken" | "unknown";

/** The agent's own name for a `paused (unknown)` that QEMU refuses to leave. */
export const INTERNAL_ERROR = "paused (internal error)";
/** A disk request has failed under the error policy `stop`. */
export const IO_ERROR = "paused (I/O error)";

/** A state without a reason stands for all reasons that have no entry of their own. */
const CONDITIONS = new Map<string, Condition>([
  ["running", "serving"],
  ["idle", "serving"],
  [IO_ERROR, "stalled"],
  // A migration has ended without a result, because the agent or the libvirt daemon was restarted.
  ["paused (migrating)", "stalled"],
  ["paused (unknown)", "stalled"],
  ["paused (api error)", "stalled"],
  ["paused (user)", "held"],
  ["paused (saving)", "held"],
  ["paused (dumping)", "held"],
  ["paused (from snapshot)", "held"],
  ["paused (creating snapshot)", "held"],
  ["paused (starting up)", "held"],
  ["paused (shutting down)", "held"],
  // Another host has a part of the memory, and an administrator can still complete the migration.
  ["paused (post-copy)", "held"],
  ["paused (post-copy failed)", "held"],
  ["running (post-copy failed)", "held"],
  ["pmsuspended", "held"],
  ["in shutdown", "held"],
  // Only the exit of QEMU proves that the guest has ended.
  ["shut off", "held"],
  ["no state", "held"],
  ["crashed", "broken"],
  ["paused (crashed)", "broken"],
  ["paused (watchdog)", "broken"],
  [INTERNAL_ERROR, "broken"],
]);

/** Classifies a state such as `running (booted)`. */
export function conditionOf(state: string): Condition {
  return CONDITIONS.get(state) ?? CONDITIONS.get(state.replace(/ \(.*/, "")) ?? "unknown";
}

/** Whether a resume has failed because QEMU cannot continue, as after a KVM internal error. */
export function needsReset({ message }: Error): boolean {
  return message.includes("Resetting the Virtual Machine is required");
}

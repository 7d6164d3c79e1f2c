/** Chooses the repair that fits the cause of a failure. */
import type { Cause } from "../../base/causes.ts";

const FREE_PORT = 'Free the port: find the program that uses it with "ss -lntup", and stop it';
const RELEASE_DISK = "Stop the other user of the disk";

/** The failures of a replica that are no fault of its disk, with their repairs. */
const NOT_THE_DISK: Partial<Record<Cause, string>> = {
  "port-taken": FREE_PORT,
  "out-of-resources": "Free memory, or raise the agent's resource limits",
  "bad-address": "Correct the address, or permit the agent to use it",
  "disk-locked": RELEASE_DISK,
  "disk-in-use": RELEASE_DISK,
  "disk-denied": "Give the agent access to the disk",
  "no-direct-io": 'Set io = "buffered" for the volume',
  "bug": 'Report this bug with the output of "bascule events"',
};

const LOST_DISK: readonly Cause[] = ["disk-io", "disk-hung", "disk-missing", "disk-unusable"];

/** Returns the repair for a group that cannot start, or undefined if the cause suggests none. */
export function startRepair(cause: Cause | undefined): string | undefined {
  return cause === "port-taken" ? FREE_PORT : undefined;
}

/** Returns the repair for a replica that cannot be opened, if its disk is known not to be at fault. */
export function replicaRepair(cause: Cause = "unknown"): string | undefined {
  return NOT_THE_DISK[cause];
}

/** Whether a cause justifies the advice to replace a disk. An unknown cause never does. */
export function isDiskLost(cause: Cause = "unknown"): boolean {
  return LOST_DISK.includes(cause);
}

/**
 * The causes of failures. The code that detects a failure sets its cause, and all other code decides
 * by that cause, never by the message. Causes are sent to other nodes, so none may be renamed.
 */
import { hasErrorCode } from "./errors.ts";

const CAUSES = [
  "unknown",
  // The disk of a replica has failed, or does not hold the replica.
  "disk-io",
  "disk-hung",
  "disk-missing",
  "disk-unusable",
  "wrong-disk",
  // A replica cannot be opened, although its data may be intact.
  "disk-locked",
  "disk-in-use",
  "disk-denied",
  "no-direct-io",
  "port-taken",
  "bad-address",
  "out-of-resources",
  "bug",
  // The backing file of an open replica, its snapshot store and its link.
  "file-deleted",
  "file-replaced",
  "store-not-created",
  "store-damaged",
  "store-bypassed",
  "store-full",
  "locked-after-exit",
  "dial-failed",
  "discarded",
  // The state directory.
  "state-deleted",
  "state-full",
  "state-unwritable",
  // Groups and their resources.
  "start-timeout",
  "hard-error",
  "unclean-stop",
  "attachment-lost",
  "guest-disks-differ",
  "firmware-blank",
  "firmware-unsaved",
  // The prerequisites of a group have never been tested to the end.
  "unanswered",
  // The agent has found that one of them is missing, and its text quotes no program.
  "diagnosed",
] as const;

/** Why something has failed. */
export type Cause = typeof CAUSES[number];

/** A cause together with its message for people. */
export interface Fault {
  readonly cause: Cause;
  readonly text: string;
}

interface FaultOptions extends ErrorOptions {
  readonly fault?: Cause;
  readonly isPublic?: boolean;
}

/**
 * The options of an error whose message the status port may show. It must consist of the agent's words,
 * names and paths, and must quote neither a program, nor its arguments, nor another error.
 */
export const PUBLIC: FaultOptions = { isPublic: true };

/** An error that may know its cause. `Error.cause` is the underlying error instead. */
export class FaultError extends Error {
  readonly fault: Cause;
  readonly isPublic: boolean;

  constructor(message: string, options: FaultOptions = {}) {
    super(message, options);
    this.fault = options.fault ?? "unknown";
    this.isPublic = options.isPublic ?? false;
  }
}

/** Whether an error was created with {@linkcode PUBLIC}. */
export function isPublicError(error: unknown): boolean {
  return error instanceof FaultError && error.isPublic;
}

/** Accepts a cause from another agent, which may be newer than this one. */
export function knownCause(code: unknown): Cause {
  return CAUSES.find((each) => each === code) ?? "unknown";
}

/** Returns the cause that an error states, or that its error number implies for any operation. */
export function causeOf(error: unknown): Cause {
  if (error instanceof FaultError) {
    return error.fault === "unknown" ? causeOf(error.cause) : error.fault;
  }
  if (hasErrorCode(error, "EADDRINUSE")) return "port-taken";
  const isShortage = hasErrorCode(error, "EMFILE", "ENFILE", "ENOMEM", "ENOBUFS");
  return isShortage ? "out-of-resources" : "unknown";
}

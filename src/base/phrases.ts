/**
 * The parts of messages that other code recognizes. Heartbeats, replies and the event log carry some
 * facts only as text, and released versions match that text, so this wording must not change. Both the
 * writer and the reader of such a message take it from here. Use a typed field for any new fact.
 */

/** The phrases contain no characters that are special in a regular expression. */
export const PHRASE = {
  // The health report chooses its remedies by these phrases.
  lockedAfterExit: "is locked by process",
  diskLocked: "is in use by another process",
  diskInUse: "is in use",
  diskDenied: "permission to open",
  directIo: "direct I/O",
  threadCrashed: "the I/O thread crashed",
  portTaken: "is already in use",
  fileReplaced: "was replaced",
  resumeAdvice: "To resume",
  stateDeleted: "was DELETED",
  stateDeletedAdvice: "While all",
  stateFull: "IS FULL",
  stateFullEffect: "Events are",
  stateUnwritableEffect: "The agent may",
  adoptAdvice: "To continue with the data on",
  failsCheck: "fails the required check",
  promoteCommand: "bascule volume promote",
  guestDisk: "disk",
  blankFirmware: "blank firmware state",
  // The cluster core looks for these in the reason of a group's failure.
  startFailed: "did not start",
  timedOut: "timed out",
  // The sender of an off-site copy recognizes an older receiver by this reply.
  unknownRequest: "is not supported",
} as const;

/** Prefixes a message with the volume that it concerns. */
export function aboutVolume(volume: string, message: string): string {
  return `volume ${volume}: ${message}`;
}

/** Removes the prefix of {@link aboutVolume}, for a message that is embedded in another one. */
export function withoutVolume(volume: string, message: string): string {
  return message.replace(aboutVolume(volume, ""), "");
}

/** Appends the duration of an operation to its entry in the event log. Older versions parse it. */
export function withElapsed(text: string, milliseconds: number): string {
  return `${text} in ${(milliseconds / 1000).toFixed(1)} s`;
}

/**
 * Chooses the repair that fits the message of a failure. The message is all that heartbeats carry,
 * also those of older agents.
 */
import { PHRASE } from "../../base/phrases.ts";

const PORT_TAKEN = new RegExp(`EADDRINUSE|port \\d+ on \\S+ ${PHRASE.portTaken}`);
const FREE_PORT = 'Free the port: find the program that uses it with "ss -lntup", and stop it';

/** The failures of a replica that are no fault of its disk, with their repairs. */
const NOT_THE_DISK: readonly (readonly [RegExp, string])[] = [
  [PORT_TAKEN, FREE_PORT],
  [/\b(EMFILE|ENFILE|ENOMEM|ENOBUFS)\b/, "Free memory, or raise the agent's resource limits"],
  [/^(socket|setsockopt|bind|listen)\b/, "Correct the address, or permit the agent to use it"],
  [new RegExp(` ${PHRASE.diskInUse}\\b`), "Stop the other user of the disk"],
  [new RegExp(`^${PHRASE.diskDenied} `), "Give the agent access to the disk"],
  [new RegExp(` ${PHRASE.directIo}\\b`), 'Set io = "buffered" for the volume'],
  [
    new RegExp(`^${PHRASE.threadCrashed}|\n +at `),
    'Report this bug with the output of "bascule events"',
  ],
];

/** Whether a failure was caused by a port that another program is using. */
export function isPortTaken(message: string): boolean {
  return PORT_TAKEN.test(message);
}

/** Returns the repair for a group that cannot start, or undefined if the message suggests none. */
export function startRepair(message: string): string | undefined {
  return isPortTaken(message) ? FREE_PORT : undefined;
}

/** Returns the repair for a replica that cannot be opened, or undefined if its disk is at fault. */
export function replicaRepair(message: string): string | undefined {
  return NOT_THE_DISK.find(([pattern]) => pattern.test(message))?.[1];
}

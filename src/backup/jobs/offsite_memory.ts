/** Keeps an off-site copy that has vanished from being created again unnoticed. */
import type { OffsiteSender } from "../offsite/update.ts";
import { BackupError, NoLocationError } from "../patch.ts";
import { withAcceptance, withSighting } from "../../wire/copy_memory.ts";
import type { Subject } from "../../api/snapshots.ts";
import type { Terminal } from "../../base/terminal.ts";
import { type Knowledge, requireRecorded, revise, warnIfUnrecorded } from "./memory.ts";

/** Throws if the cluster has made a copy that no longer exists, and records that for the agents. */
export async function requirePresent(subject: Subject, sender: OffsiteSender): Promise<Knowledge> {
  const { node, volume: { name } } = subject;
  let last!: { known: Knowledge; isMissing: boolean };
  await revise(subject, "offsite", async (known) => {
    const { memory, place, seen, hasRecord } = known;
    last = { known, isMissing: false };
    if (seen.length === 0 && !hasRecord) return null;
    last.isMissing = null === await sender.state(name).catch((error) => {
      if (error instanceof NoLocationError) return null;
      throw error;
    });
    return withSighting(memory, { place, ...(last.isMissing && { problem: "missing" }) });
  });
  if (!last.isMissing) return last.known;
  throw new BackupError(
    "the copy is missing, so it is not updated. Mount or recover its directory. To start a new " +
      `copy, run "bascule offsite accept ${name}" on ${node}`,
  );
}

/** Records that the configured destination has a complete copy. */
export async function rememberCopy(subject: Subject, terminal: Terminal): Promise<void> {
  warnIfUnrecorded(
    await revise(subject, "offsite", ({ memory, place }) => withSighting(memory, { place })),
    terminal,
  );
}

/** Lets the next update start a new copy. */
export async function acceptLoss(subject: Subject): Promise<void> {
  requireRecorded(
    await revise(subject, "offsite", ({ memory, place }) => withAcceptance(memory, place, [])),
  );
}

/** Notices that a run of `bascule apply` has ended before it has verified its revision. */
import { dirname } from "node:path";
import { statePath } from "../../base/state_entries.ts";
import type { Config } from "../../config/types.ts";
import { readStateInBackground } from "../../os/disk/read_state.ts";
import { lockHolders, LOCKS } from "../../os/process/lock_holders.ts";
import { runningMs } from "../../os/process/running_time.ts";
import type { Finding } from "../../protocol/config_hints.ts";
import { count, object, optional, text } from "../../wire/shape.ts";

const INTERVAL_MS = 2000;
/** The part of the run's record that the agent needs. */
const shape = object({
  hash: text(1, Infinity),
  revision: optional(count),
  previousRevision: optional(count),
}, "drop");

/** Reads in the background, because the disk may hang. */
export class UnverifiedWatch {
  findings: readonly Finding[] = [];
  #dueAt = 0;

  /** Looks again if that is due. `config` is the running configuration. */
  async observe(config: Config): Promise<void> {
    if (runningMs() < this.#dueAt) return;
    this.#dueAt = Infinity;
    // Without the list of locks, a run may still be in progress.
    this.findings = await abandonedRun(config).catch(() => []);
    this.#dueAt = runningMs() + INTERVAL_MS;
  }
}

async function abandonedRun({ hash, file, paths }: Config): Promise<Finding[]> {
  const path = statePath(paths.state, "apply-pending.json");
  const record = await readStateInBackground(path, shape);
  // Other problems report a file that has not been pushed.
  if (record?.hash !== hash) return [];
  const { ino } = await Deno.stat(dirname(file));
  if (lockHolders(ino, await Deno.readTextFile(LOCKS)).length > 0) return [];
  // The run may have removed its record and ended meanwhile.
  await Deno.stat(path);
  const values = [record.revision, record.previousRevision].map((it) => `${it ?? ""}`);
  return [{ code: "config-unverified", name: "", detail: "", values }];
}

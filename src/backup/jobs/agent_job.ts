/** The process that the agent starts for one attempt of a schedule. See `schedule/copy_command.ts`. */
import { errorMessage } from "../../base/errors.ts";
import { CommandError } from "../../base/exit.ts";
import { withoutVolume } from "../../base/phrases.ts";
import { lowerPriority, openChannel } from "../../resource/process/job_channel.ts";
import { EXIT_BUSY } from "../schedule/backup_record.ts";
import type { CopyOrder, CopyProgress, CopyResult } from "../schedule/copy_command.ts";
import { checkRepository, WrongKeyError } from "./check.ts";
import { explained, updateOffsite } from "./offsite.ts";
import type { PlaceOptions } from "./place.ts";
import { runBackup } from "./run.ts";
import { supervised } from "./scheduled.ts";
import { testBackup } from "./trial.ts";

const IF_DUE = { ifDue: true, full: false, group: false, salvage: false } as const;

const TASKS: Record<CopyOrder["task"], (options: PlaceOptions) => Promise<unknown>> = {
  backup: (options) => supervised({ ...options, ...IF_DUE }, runBackup),
  offsite: (options) =>
    supervised(
      { ...options, ...IF_DUE },
      (own) => explained(own.volume, () => updateOffsite(own), true),
    ),
  test: (options) => testBackup({ ...options, id: undefined, group: false, command: undefined }),
  check: checkRepository,
};

/** Reads the order, carries it out, and exits. */
export async function serveCopy(): Promise<never> {
  lowerPriority();
  const { order, report, finish } = await openChannel<CopyOrder, CopyResult, CopyProgress>();
  const { config, node, volume, task } = order;
  const end = (outcome: CopyResult["outcome"], lines: readonly string[]) =>
    finish({ outcome, text: lines.map((line) => withoutVolume(volume, line)).join("; ") });
  const results: string[] = [];
  try {
    await TASKS[task]({
      ...{ config: config.file, loaded: config, paths: config.paths, node, volume },
      terminal: {
        printLine(line) {
          results.push(line);
          report("working");
        },
        printError: () => report("working"),
        confirm() {
          throw new CommandError("a scheduled job cannot ask for confirmation");
        },
      },
      schedule: { verifying: () => report("verifying"), fail: (text) => end("failed", [text]) },
    });
  } catch (error) {
    return end(outcomeOf(error), errorMessage(error).split("\n"));
  }
  return end("done", results);
}

function outcomeOf(error: unknown): CopyResult["outcome"] {
  if (error instanceof WrongKeyError) return "wrong-key";
  return error instanceof CommandError && error.exitCode === EXIT_BUSY ? "busy" : "failed";
}

/** The part of `backup run` and `offsite run` that cooperates with the agent's schedule. */
import { askStatus } from "../../api/client.ts";
import { openAges, present } from "../schedule/age_file.ts";
import { registerRun } from "../schedule/backup_runs.ts";
import { intervalAfter } from "../schedule/copy_times.ts";
import { errorMessage } from "../../base/errors.ts";
import { againstExpiry } from "../../status/expiry.ts";
import { EXIT } from "../../base/exit.ts";
import type { Subject } from "../../api/snapshots.ts";
import type { Terminal } from "../../base/terminal.ts";
import type { BackupSettings } from "../../config/backup_types.ts";
import { loadConfig } from "../../config/load.ts";
import { openConfig } from "../../config/selection.ts";
import type { PlaceOptions } from "./place.ts";

/** The interval for polling the agent, in milliseconds, and the limit on unanswered polls. */
const WATCH = { interval: 5000, rounds: 6 } as const;

/** Runs a command that makes a copy, for as long as the agent responds. */
export async function supervised<Options extends PlaceOptions>(
  options: Options,
  work: (options: Options) => Promise<number>,
): Promise<number> {
  const loaded = openConfig(options);
  using cleanup = new DisposableStack();
  cleanup.defer(watchAgent(loaded.paths.runtime, options));
  return await work({ ...options, loaded });
}

/** Lets `backup cancel` for any of these volumes end this process. */
export function allowCancel(
  { config, volume: { name } }: Subject,
  volumes: readonly string[],
  options: PlaceOptions,
): void {
  try {
    const cancelled = () => exitWith(`volume ${name}: the backup was cancelled`, options);
    registerRun(config.paths.runtime, volumes, cancelled);
  } catch (error) {
    // A missing runtime directory means that no agent is running. The backup reports that later.
    if (error instanceof Deno.errors.NotFound) return;
    options.terminal.printError(
      `warning: "bascule backup cancel" cannot end this backup: ${errorMessage(error)}`,
    );
  }
}

/**
 * Exits the process if the agent stops responding, so that the destination's lock is released for
 * the other node. Returns a function that stops watching.
 */
function watchAgent(runtime: string, options: PlaceOptions): () => void {
  let silentRounds = 0;
  const timer = setInterval(() => {
    if (silentRounds++ === WATCH.rounds) {
      const text = "the copy was abandoned, because the agent does not respond";
      exitWith(`volume ${options.volume}: ${text}`, options);
    }
    askStatus(runtime).then(() => silentRounds = 0, () => {});
  }, WATCH.interval);
  return () => clearInterval(timer);
}

function exitWith(text: string, { schedule, terminal }: PlaceOptions): never {
  schedule?.fail(text);
  terminal.printError(text);
  Deno.exit(EXIT.failed);
}

/** Whether the copy made from this snapshot is recent enough that no new copy is due. */
export function isRecent(
  { config, volume }: Subject,
  { at }: { readonly at: number },
  settings: { readonly every?: number; readonly at?: string },
): boolean {
  const age = openAges(config.paths.state, volume.name, "read").of(at, present());
  return age < intervalAfter(at, settings);
}

/**
 * The backup settings in the file, if it has the hash of the running configuration. Adding or
 * removing `verify = "never"` keeps the hash, so the agent does not reload the file for that.
 */
export function settingsInFile({ config, volume }: Subject): BackupSettings | undefined {
  const found = loadConfig(config.file, config.paths).config;
  if (found?.hash !== config.hash) return undefined;
  return found.volumes.find(({ name }) => name === volume.name)?.backup;
}

/** Whether this run may delete expired backups. If not, it prints the reason. */
export async function mayExpire({ config, volume }: Subject, terminal: Terminal): Promise<boolean> {
  const status = await askStatus(config.paths.runtime);
  const why = againstExpiry(status, config.hash);
  if (why !== null) {
    terminal.printLine(`volume ${volume.name}: no backups were deleted, because ${why}`);
  }
  return why === null;
}

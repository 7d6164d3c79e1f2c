/** Each `backup run` leaves a file in the runtime directory, so that the agent can cancel it. */
import { boottimeMs } from "../../os/clock.ts";
import {
  identityOf,
  isRunning,
  killProcess,
  type ProcessIdentity,
} from "../../os/process/process.ts";
import { sleep } from "../../os/process/timers.ts";

const SIGUSR2 = 12;
/**
 * How often to check whether a command has exited after a signal, and the interval in milliseconds.
 */
const [CHECKS, INTERVAL] = [60, 50];

/** A running command. `since` is the time since boot. */
export interface BackupRun extends ProcessIdentity {
  readonly volumes: readonly string[];
  readonly since: number;
}

/** Registers this process until it exits. `cancelled` must end the process. */
export function registerRun(
  runtime: string,
  volumes: readonly string[],
  cancelled: () => never,
): void {
  Deno.addSignalListener("SIGUSR2", cancelled);
  // This removes the files of earlier runs.
  runsIn(runtime);
  const run: BackupRun = { ...identityOf(Deno.pid)!, volumes, since: boottimeMs() };
  // A symbolic link appears together with its content, and needs no free block.
  Deno.symlinkSync(JSON.stringify(run), `${runtime}/backup-run@${run.pid}`);
}

/** The runs on this node. */
export function runsIn(runtime: string): BackupRun[] {
  return [...Deno.readDirSync(runtime)].flatMap(({ name }) => {
    if (!/^backup-run@\d+$/.test(name)) return [];
    try {
      const run: BackupRun = JSON.parse(Deno.readLinkSync(`${runtime}/${name}`));
      if (isRunning(run)) return [run];
      Deno.removeSync(`${runtime}/${name}`);
    } catch {
      // Another process has just removed the file.
    }
    return [];
  });
}

/** Resolves to false if the process remains, because it waits in the kernel. */
export async function endRun(run: BackupRun): Promise<boolean> {
  for (const signal of [SIGUSR2, "SIGKILL"] as const) {
    killProcess(run, signal);
    for (let check = 0; check < CHECKS && isRunning(run); check++) await sleep(INTERVAL);
  }
  return !isRunning(run);
}

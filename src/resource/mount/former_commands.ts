/** The commands of a mount that have outlived the agent process that started them. */
import { pause } from "../../os/process/timers.ts";
import type { ResourceContext } from "../kind.ts";
import { killMarked, markedProcesses } from "../process/marked.ts";

const POLL_MS = 100;

/**
 * Resolves when those commands can no longer mount the file system after its stop. Unless `forced`,
 * they may finish, because a check should not be killed while it repairs. The wait also ends with the
 * mount, whose FUSE daemon would look like such a command.
 */
export async function endFormerCommands(
  id: string,
  { instance }: Pick<ResourceContext, "instance">,
  isMounted: () => Promise<boolean>,
  signal: AbortSignal,
  forced: boolean,
): Promise<void> {
  if (instance === undefined) return;
  while ((await markedProcesses(id, instance)).length > 0 && !await isMounted()) {
    // A command that survives is blocked on the device, which the rest of the stop notices.
    if (forced) return void await killMarked(id, instance).catch(() => {});
    if (signal.aborted) throw new Error("a command of the previous agent process is still running");
    await pause(POLL_MS, signal);
  }
}

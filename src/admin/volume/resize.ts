/** Grows a volume to its configured size while the volume stays in use. */
import { askAgent, askStatus } from "../../api/client.ts";
import { runtimeDirectory } from "../../api/runtime_directory.ts";
import { waitFor } from "../../api/wait.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import type { Interactive } from "../../base/terminal.ts";
import { type ConfigSelection, findVolume, openConfig } from "../../config/selection.ts";
import { formatSize } from "../../config/syntax/units.ts";
import type { ConfigStatus } from "../../status/types.ts";
import { differenceLines } from "../config_differences.ts";
import { planGrowth } from "./file_system.ts";

/** The polling interval and the timeout, in milliseconds. */
const INTERVAL = 100;
const TIMEOUT_MS = 60_000;
/**
 * An obstacle is reported only after this long, because other nodes may still be applying the
 * configuration.
 */
const PROBLEM_GRACE_MS = 3000;

/**
 * Returns exit code 0 once the local replica has the new size, and otherwise throws a {@link
 * CommandError}.
 */
export async function runVolumeResize(
  options: ConfigSelection & Interactive & {
    readonly volume: string;
    readonly filesystem?: boolean | undefined;
  },
): Promise<number> {
  const { terminal } = options;
  const config = openConfig(options);
  const { name, size } = findVolume(config, options.volume);
  const directory = runtimeDirectory(options);
  const growFileSystem = options.filesystem ? await planGrowth(config, name, terminal) : null;
  const before = await askAgent(directory, "GET", "/v1/config") as ConfigStatus;
  if (before.file !== null) {
    for (const line of differenceLines(before)) terminal.printLine(line);
    await askAgent(directory, "POST", "/v1/command", { type: "push", hash: config.hash });
  }
  const command = { type: "volume", volume: name, what: "resize" };
  await askAgent(directory, "POST", "/v1/command", command);
  let blockedMs = 0;
  return await waitFor(INTERVAL, async (waited) => {
    const { volumes } = await askStatus(directory);
    const found = volumes.find((volume) => volume.name === name);
    // The status of a replica that is not open shows the configured size.
    const isClosed = found?.disk === "Diskless" && found.role !== "Primary";
    if (found?.size === size && !isClosed) {
      terminal.printLine(
        `volume ${name}: the size is now ${formatSize(size)}. The added space reads as ` +
          "zeroes. Clients of the export see the new size when they reconnect",
      );
      await growFileSystem?.();
      return EXIT.done;
    }
    const problem = isClosed
      ? 'the disk on this node is not in use. Check "bascule status"'
      : found?.growth === undefined
      ? 'the agent on this node has not applied the new configuration yet. Check "bascule status"'
      : found.growth.problem;
    blockedMs = problem === null ? 0 : blockedMs + INTERVAL;
    if (blockedMs > PROBLEM_GRACE_MS) throw new CommandError(`volume ${name}: ${problem}`);
    if (waited < TIMEOUT_MS) return undefined;
    throw new CommandError(
      `volume ${name}: the resize has not finished after ${TIMEOUT_MS / 1000} s and continues in ` +
        `the background. Run "bascule volume status ${name}" on the active node to see its ` +
        "progress and the reason for any delay",
    );
  });
}

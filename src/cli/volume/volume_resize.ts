/**
 * The command `bascule volume resize`, which grows a volume to its configured size while the volume
 * stays in use.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { optional } from "@optique/core/modifiers";
import { argument, option } from "@optique/core/primitives";
import { formatSize } from "../../config/syntax/units.ts";
import { sleep } from "../../os/process/timers.ts";
import type { ConfigStatus, StatusDocument } from "../../status/types.ts";
import { askAgent, runtimeDirectory } from "../../api/runtime_directory.ts";
import { defineCommand } from "../base/command.ts";
import { differenceLines } from "../config/config_push.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { volumeName } from "../base/names.ts";
import { type GlobalOptions, openConfig } from "../base/options.ts";
import { printLine } from "../base/output.ts";
import { findVolume } from "./volume.ts";
import { planGrowth } from "./volume_file_system.ts";

/** The polling interval and the timeout, in milliseconds. */
const INTERVAL = 100;
const TIMEOUT_MS = 60_000;
/**
 * An obstacle is reported only after this long, because other nodes may still be applying the
 * configuration.
 */
const PROBLEM_GRACE_MS = 3000;

export const volumeResizeCommand = defineCommand(
  "resize",
  message`Grow a volume on all its nodes to the size in the configuration file, while it stays in use. Copy the configuration file to every node first; this command applies it as "bascule config push" does. NBD clients see the new size when they reconnect.`,
  object({
    volume: argument(volumeName, {
      description: message`The name of a volume in the configuration file.`,
    }),
    filesystem: optional(option("--filesystem", {
      description:
        message`Also grow the ext4, xfs, btrfs or ocfs2 file system. Run this on the node where it is mounted.`,
    })),
  }),
  runVolumeResize,
);

/**
 * Returns exit code 0 once the local replica has the new size, and otherwise throws a {@link
 * CommandError}.
 */
export async function runVolumeResize(
  options: GlobalOptions & { readonly volume: string; readonly filesystem?: boolean | undefined },
): Promise<number> {
  const config = openConfig(options);
  const { name, size } = findVolume(config, options.volume);
  const directory = runtimeDirectory(options);
  const growFileSystem = options.filesystem === true ? await planGrowth(config, name) : null;
  const before = await askAgent(directory, "GET", "/v1/config") as ConfigStatus;
  if (before.file !== null) {
    for (const line of differenceLines(before)) printLine(line);
    await askAgent(directory, "POST", "/v1/command", { type: "push", hash: config.hash });
  }
  const command = { type: "volume", volume: name, what: "resize" };
  await askAgent(directory, "POST", "/v1/command", command);
  for (let waited = 0, blockedMs = 0; waited < TIMEOUT_MS; waited += INTERVAL) {
    const { volumes } = await askAgent(directory, "GET", "/v1/status") as StatusDocument;
    const found = volumes.find((volume) => volume.name === name);
    // The status of a replica that is not open shows the configured size.
    const isClosed = found?.disk === "Diskless" && found.role !== "Primary";
    if (found?.size === size && !isClosed) {
      printLine(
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
    await sleep(INTERVAL);
  }
  throw new CommandError(
    `volume ${name}: the resize has not finished after ${TIMEOUT_MS / 1000} s and continues in ` +
      `the background. Run "bascule volume status ${name}" on the active node to see its ` +
      "progress and the reason for any delay",
  );
}

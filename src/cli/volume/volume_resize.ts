/**
 * `bascule volume resize`: a volume gets the size that the configuration says, while clients go on.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { optional } from "@optique/core/modifiers";
import { argument, option } from "@optique/core/primitives";
import { formatSize } from "../../config/syntax/units.ts";
import type { ConfigStatus, StatusDocument } from "../../status/types.ts";
import { askAgent, runtimeDirectory } from "../base/ask_agent.ts";
import { defineCommand } from "../base/command.ts";
import { differenceLines } from "../config/config_push.ts";
import { CommandError, EXIT } from "../base/exit.ts";
import { volumeName } from "../base/names.ts";
import { type GlobalOptions, openConfig } from "../base/options.ts";
import { printLine } from "../base/output.ts";
import { findVolume } from "./volume.ts";
import { planGrowth } from "./volume_file_system.ts";

/** How often the agent is asked, and for how long, milliseconds. */
const INTERVAL = 100;
const PATIENCE = 60_000;
/** What stands against it for so long is told, milliseconds: other nodes may still take the file over. */
const PERSISTS = 3000;

/** The command `volume resize`. */
export const volumeResizeCommand = defineCommand(
  "resize",
  message`Grow a volume to the size in the configuration, on all its nodes, while clients go on. The file must be on every node; it is brought into force as by config push. Clients see the new size when they connect anew.`,
  object({
    volume: argument(volumeName, {
      description: message`A volume of the configuration.`,
    }),
    filesystem: optional(option("--filesystem", {
      description: message`Grow its ext4, xfs or btrfs, too; on the node that has it mounted.`,
    })),
  }),
  runVolumeResize,
);

/** Exit code 0 when the replica here has the size; otherwise throws a {@link CommandError}. */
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
  for (let waited = 0, against = 0; waited < PATIENCE; waited += INTERVAL) {
    const { volumes } = await askAgent(directory, "GET", "/v1/status") as StatusDocument;
    const found = volumes.find((volume) => volume.name === name);
    if (found?.size === size) {
      printLine(
        `volume ${name}: ${
          formatSize(size)
        }; clients of its export see it when they connect anew, and what is ` +
          "new reads as zeroes",
      );
      await growFileSystem?.();
      return EXIT.done;
    }
    const problem = found?.growth === undefined
      ? "the agent here runs another configuration still: see bascule status"
      : found.growth.problem;
    against = problem === null ? 0 : against + INTERVAL;
    if (against > PERSISTS) throw new CommandError(`volume ${name}: ${problem}`);
    await new Promise((resolve) => setTimeout(resolve, INTERVAL));
  }
  throw new CommandError(
    `volume ${name}: it is still growing after ${PATIENCE / 1000} s and goes on by itself; ` +
      "bascule volume status shows when it has its size, and on the Primary's node what it waits for",
  );
}

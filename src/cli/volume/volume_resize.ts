/** The command `bascule volume resize`. */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { optional } from "@optique/core/modifiers";
import { argument, option } from "@optique/core/primitives";
import { runVolumeResize } from "../../admin/volume/resize.ts";
import { defineCommand } from "../base/command.ts";
import { volumeName } from "../base/names.ts";

export const volumeResizeCommand = defineCommand(
  "resize",
  message`Grow a volume on all its nodes to the size in the configuration file, while it stays in use. "bascule apply" includes this step. Without SSH, copy the configuration file to every node and run this command, which also pushes the file. NBD clients see the new size when they reconnect.`,
  object({
    volume: argument(volumeName, {
      description: message`The name of the volume.`,
    }),
    filesystem: optional(option("--filesystem", {
      description:
        message`Also grow the ext4, xfs, btrfs, ocfs2 or gfs2 file system. Run this on the node where it is mounted.`,
    })),
  }),
  runVolumeResize,
);

/** The commands `bascule volume format` and `bascule volume fsck`. */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { multiple, optional } from "@optique/core/modifiers";
import { argument, option } from "@optique/core/primitives";
import { choice, string } from "@optique/core/valueparser";
import { FILE_SYSTEMS } from "../../resource/mount/file_systems.ts";
import { defineCommand } from "../base/command.ts";
import { volumeName } from "../base/names.ts";
import { runVolumeFormat, runVolumeFsck } from "../../admin/volume/file_system.ts";

const volumeArgument = argument(volumeName, {
  description: message`The name of the volume.`,
});

export const volumeFormatCommand = defineCommand(
  "format",
  message`Create a file system on a new volume. Run this once, on one node, while the agents are running.`,
  object({
    volume: volumeArgument,
    type: optional(option("--type", choice(FILE_SYSTEMS), {
      description:
        message`The file system type: ext4, xfs, btrfs, ocfs2 or gfs2. The default is the type of the volume's mount, or else ext4.`,
    })),
    force: optional(option("--force", {
      description:
        message`Format the volume even if it holds data, unless it is mounted. The data is lost on all replicas.`,
    })),
    yes: optional(option("--yes", { description: message`Do not ask for confirmation.` })),
  }),
  runVolumeFormat,
);

export const volumeFsckCommand = defineCommand(
  "fsck",
  message`Check and repair the file system of a volume, for example when damage prevents its group from starting.`,
  object({
    volume: volumeArgument,
    yes: optional(
      option("--yes", {
        description: message`Answer yes to every question from e2fsck, fsck.ocfs2 or fsck.gfs2.`,
      }),
    ),
    program: multiple(argument(string({ metavar: "PROGRAM" }), {
      description:
        message`A repair program to run instead of the default, given after --. The device is appended as its last argument.`,
    })),
  }),
  runVolumeFsck,
);

/** The command `bascule config copy`. */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { multiple, optional } from "@optique/core/modifiers";
import { argument, option } from "@optique/core/primitives";
import { string } from "@optique/core/valueparser";
import { runCopyGroup } from "../../admin/apply/group_copy.ts";
import { runCopyFiles } from "../../admin/remote/service_copy.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { defineCommand } from "../base/command.ts";
import { groupName, nodeName } from "../base/names.ts";
import { sshOptions, yesOption } from "../base/options.ts";

export const configCopyCommand = defineCommand(
  "copy",
  {
    brief: message`Copy configuration files of services from this node to other nodes over ssh.`,
    description: `Each file keeps its owner, group, mode and modification time. A symbolic link is
      copied together with its target. A directory is copied with everything in it, and the other
      nodes keep their further files. The command asks before it replaces a newer file. Each node
      keeps its previous files in the directory "replaced" beside the cluster's configuration file.
      systemd rereads copied units, but no service is reloaded.

      With --group, the command shows how the group's other nodes differ from this one, and then
      makes the group's files, accounts and passwords equal. Run it on the active node, because
      only that node can see who owns the data. It deletes no account and installs no package. To
      replace a newer file or password, or to set aside a file that this node lacks, you must
      confirm on a terminal, even with --yes.`,
  },
  object({
    files: multiple(
      argument(string({ metavar: "PATH" }), {
        description: message`A file or a directory on this node.`,
      }),
    ),
    group: optional(option("--group", groupName, {
      description: message`Copy the files and accounts of this group, instead of paths.`,
    })),
    to: multiple(option("--to", nodeName, {
      description:
        message`Copy to this node. The default is all other data nodes, or those of the group.`,
    })),
    yes: yesOption,
    ...sshOptions,
  }),
  ({ group, ...options }) => {
    if ((group === undefined) === (options.files.length === 0)) {
      throw new CommandError("specify either paths or --group", EXIT.usage);
    }
    return group === undefined ? runCopyFiles(options) : runCopyGroup(group, options);
  },
);

/**
 * `bascule import`: converts the configuration of another cluster system to a `bascule.toml`.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { type Message, message } from "@optique/core/message";
import { multiple, optional } from "@optique/core/modifiers";
import { argument, option } from "@optique/core/primitives";
import { type NonEmptyString, string } from "@optique/core/valueparser";
import { path } from "@optique/run/valueparser";
import { defineCommand } from "../base/command.ts";
import { fenceAgentOption } from "../init/fence_option.ts";

const text = (name: `--${string}`, metavar: NonEmptyString, description: Message) =>
  option(name, string({ metavar }), { description });

export const importCommand = defineCommand(
  "import",
  {
    brief: message`Convert a Heartbeat, DRBD, keepalived or Pacemaker configuration.`,
    description:
      `The command reads ha.cf, haresources, drbd.conf, keepalived.conf (one from each node),
      drbd-reactor.toml and its snippets,
      corosync.conf and the output of "cibadmin --query", "crm configure show" or "pcs config", and
      writes a bascule.toml. Specify all files in one command. On a terminal, it asks for the values
      that the files lack, unless you give them as options. The first line of the result and of
      standard error states whether bascule can replace the cluster. The remaining steps follow. If
      no resource can be imported, the command writes nothing and exits with status 1.`,
  },
  object({
    files: multiple(
      argument(path({ metavar: "FILE" }), {
        description: message`The configuration files to convert.`,
      }),
      { min: 1 },
    ),
    output: optional(option("-o", "--output", path({ metavar: "FILE" }), {
      description: message`The file to create. It must not exist yet. Default: standard output.`,
    })),
    servers: multiple(text(
      "--server",
      "NAME=IP,IP",
      message`A server's host name and its address on each network, if the old files lack them. May be repeated.`,
    )),
    witness: optional(text(
      "--witness-node",
      "NAME=IP,IP",
      message`The host name and addresses of the witness, a node that only votes.`,
    )),
    fenceAgents: fenceAgentOption,
    fence: optional(text(
      "--fence",
      "PROGRAM",
      message`For a two-node cluster: the fencing (STONITH) program. It must power off the node named in its argument.`,
    )),
    survivor: option("--survivor", {
      description:
        message`For a two-node cluster without fencing: accept split brain. In a network partition, both nodes run the services, and the writes of one node are lost.`,
    }),
    sizes: multiple(text(
      "--size",
      "VOLUME=SIZE",
      message`The size of a volume, in bytes or with a unit. It must be the size of the DRBD device. May be repeated.`,
    )),
    verbose: option("--verbose", {
      description:
        message`Also list the differences that require no action, and the settings that are not needed.`,
    }),
  }),
  // The readers and the XML parser are loaded only when they are needed.
  async (options) => (await import("./run.ts")).runImport(options),
);

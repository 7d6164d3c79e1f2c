/**
 * `bascule init`: creates the configuration file and the key file of a new cluster, from questions
 * or from options. It does not overwrite files, write to backing disks or start anything. It prints
 * the commands for those steps instead.
 *
 * @module
 */
import { resolve } from "node:path";
import { object } from "@optique/core/constructs";
import { type Message, message } from "@optique/core/message";
import { multiple, optional } from "@optique/core/modifiers";
import { option } from "@optique/core/primitives";
import { integer, type NonEmptyString, string } from "@optique/core/valueparser";
import { parseConfig } from "../../config/parse.ts";
import { formatProblem } from "../../config/syntax/problem.ts";
import { defineCommand } from "../base/command.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { type GlobalOptions, sshOptions } from "../base/options.ts";
import { printError, printLine } from "../base/output.ts";
import type { SshOptions } from "../../os/process/ssh.ts";
import {
  answerErrors,
  type Answers,
  combinationErrors,
  configurationOf,
  DEFAULT_NAME,
} from "./answers.ts";
import { endpointFor, healthOffers, probeServices, withObservedHealth } from "./endpoint.ts";
import { fenceAgentOption } from "./fence_option.ts";
import { interview } from "./interview.ts";
import { monitoringNotes } from "./monitoring.ts";
import { nextSteps } from "./next_steps.ts";
import { neededMetaDisk, sizeThatFits } from "./own_disk.ts";
import { checkCanCreate, reportMissingPrerequisites, writeFiles } from "./this_machine.ts";
import { withServices } from "./services.ts";
import { type DirectoryOptions, directoryOptions } from "../add/proposal.ts";
import { becomeWitness } from "./witness.ts";
import { gatewayOf } from "../../admin/host_checks/gateway.ts";
import { identifyLocalNode } from "../../admin/own_addresses.ts";
import { DEFAULT_PORT } from "../../config/sections/udp_link.ts";

const text = (name: `--${NonEmptyString}`, metavar: NonEmptyString, description: Message) =>
  option(name, string({ metavar }), { description });

const answerOptions = object({
  cluster: optional(
    text(
      "--cluster",
      "NAME",
      message`The name of the cluster and of its group. Default: ${DEFAULT_NAME}.`,
    ),
  ),
  servers: multiple(
    text(
      "--server",
      "NAME=IP,IP",
      message`A server's host name and its address on each network. Specify two or three servers.`,
    ),
  ),
  witnessNode: optional(
    text(
      "--witness-node",
      "NAME=IP,IP",
      message`The host name and addresses of the witness, a node that only votes.`,
    ),
  ),
  fenceAgents: fenceAgentOption,
  fence: optional(
    text(
      "--fence",
      "PROGRAM",
      message`For a two-node cluster: the fencing (STONITH) program. It must power off the node named in its argument.`,
    ),
  ),
  survivor: option("--survivor", {
    description:
      message`For a two-node cluster without fencing: accept split brain. In a network partition, both nodes run the services, and the writes of one node are lost.`,
  }),
  port: optional(option("--port", integer({ metavar: "PORT", min: 1, max: 65534 }), {
    description: message`The heartbeat port. Replication uses the next port number. Default: ${
      String(DEFAULT_PORT)
    }.`,
  })),
  disks: multiple(
    text(
      "--disk",
      "PATH",
      message`The backing device or file of a volume on the first two servers. Specify it twice if the paths differ.`,
    ),
  ),
  size: optional(
    text(
      "--size",
      "SIZE",
      message`The size of the volume. Default: the largest size that fits, if the local device is empty, or the size of its file system.`,
    ),
  ),
  metaDisk: optional(
    text(
      "--meta-disk",
      "PATH",
      message`A separate file or device for the metadata of the volume. Default: a file in the state directory, if a file system fills the local device.`,
    ),
  ),
  mount: optional(
    text(
      "--mount",
      "DIR",
      message`The mount point of the volume. Without it, each data directory of the services gets a bind mount.`,
    ),
  ),
  services: multiple(
    text(
      "--service",
      "NAME",
      message`A systemd unit, or a resource such as lsb:apache2. Repeat the option for several services, in start order. The units of this machine are examined as by "bascule add".`,
    ),
  ),
  addresses: multiple(
    text(
      "--address",
      "IP/PREFIX",
      message`A virtual IP address (VIP) for clients. May be repeated.`,
    ),
  ),
  ping: multiple(
    text(
      "--ping",
      "IP",
      message`A ping target, such as the gateway. The group runs on a server that reaches it. May be repeated.`,
    ),
  ),
  endpoint: optional(
    text(
      "--endpoint",
      "URL",
      message`What the other nodes request to test the service: tcp://ADDRESS:PORT, a URL such as http://ADDRESS/ or smtp://ADDRESS, or "none". A URL also becomes the health check of the last service. Default: the URL at which the last service answers on this machine. If it is stopped, the port in its configuration, if it is nginx, Apache, HAProxy, Redis or Debian's PostgreSQL.`,
    ),
  ),
  dashboard: multiple(
    text(
      "--dashboard",
      "NETWORK",
      message`Serve the read-only dashboard to this network, on the TCP port with the number of the heartbeat port. May be repeated.`,
    ),
  ),
  notify: multiple(
    text(
      "--notify",
      "DESTINATION",
      message`Where to report problems: a mail address, KIND=URL, or KIND=@FILE for a file on every node that contains the URL. KIND is slack, ntfy, alertmanager or webhook. May be repeated.`,
    ),
  ),
});

export const initCommand = defineCommand(
  "init",
  {
    brief: message`Create the configuration file and the key file of a new cluster.`,
    description:
      `The command asks questions on the terminal, unless you give the answers as options. It
      then writes both files, checks the local machine, and prints the commands to run on each node.
      It does not overwrite files, write to backing disks or start anything.`,
  },
  object({
    given: answerOptions,
    ...directoryOptions,
    witness: option("--witness", {
      description:
        message`Set up this machine as the witness of a cluster that is already configured.`,
    }),
    from: optional(
      text(
        "--from",
        "HOST",
        message`With --witness: the server from which to fetch the configuration file and the key file over ssh.`,
      ),
    ),
    ...sshOptions,
  }),
  (options) => runInit({ ...options, config: resolve(options.config) }),
);

interface InitOptions extends GlobalOptions, SshOptions, DirectoryOptions {
  readonly given: Omit<Answers, "file" | "paths" | "health" | "origin" | "found" | "copied">;
  readonly witness: boolean;
  readonly from: string | undefined;
}

/** Returns exit code 0 once the files are written, even if prerequisites are still missing. */
async function runInit(options: InitOptions): Promise<number> {
  const { config: file, paths, given } = options;
  const hasAnswers = Object.values(given).flat().some(Boolean);
  if (options.witness) {
    if (hasAnswers) {
      refuse([
        "--witness uses the servers' existing configuration file. For a new cluster, use --witness-node",
      ]);
    }
    return await becomeWitness(options);
  }
  if (options.from || options.sshConfig || options.sudo) {
    refuse(["--from, --ssh-config and --sudo require --witness"]);
  }
  checkCanCreate(file);
  const unasked = { ...given, file, paths };
  const asks = Deno.stdin.isTerminal() && !hasAnswers;
  const sized = asks
    ? await interview(unasked)
    : { ...unasked, size: given.size ?? sizeThatFits(unasked) };
  const typed = { ...sized, metaDisk: sized.metaDisk ?? neededMetaDisk(sized) };
  refuse(combinationErrors(typed));
  refuseErrors(typed);
  const examined = await withServices(typed, options);
  const observed = await probeServices(examined);
  const isProposed = !examined.found?.endpoints.length;
  const answers = withObservedHealth({
    ...examined,
    endpoint: examined.endpoint ?? (isProposed ? endpointFor(examined, observed) : undefined),
  }, observed);
  refuseErrors(answers);
  const written = configurationOf(answers);
  const { config, problems } = parseConfig(written, file);
  const remarks = problems.map((problem) => formatProblem(file, problem));
  if (config === undefined) throw new CommandError(remarks.join("\n"), EXIT.usage);
  const here = identifyLocalNode(config, options);
  writeFiles(config, written);
  for (const remark of remarks) printError(remark);
  await reportMissingPrerequisites(config, here);
  const notes = [
    ...asks ? [] : offers(answers),
    ...healthOffers(config),
    ...monitoringNotes(config),
  ];
  for (const line of [...notes, ...nextSteps(config, here)]) printLine(line);
  return EXIT.done;
}

/** Names the protections that the questions would have offered. */
function offers({ addresses, ping, endpoint, found, dashboard, notify }: Answers): string[] {
  const gateway = ping?.length ? undefined : gatewayOf(addresses);
  return [
    gateway !== undefined &&
    `To fail over when a server loses its gateway, add ping = ["${gateway}"] to the group.`,
    endpoint === undefined && !found?.endpoints.length && addresses.length > 0 &&
    'To test that clients are served, add endpoint = "tcp://ADDRESS:PORT" to the group (--endpoint).',
    !dashboard?.length && "To get a dashboard, add a [status] table (--dashboard).",
    !notify?.length && "To be notified of problems, add a [notify.channels.NAME] table (--notify).",
  ].filter((offer) => offer !== false);
}

function refuseErrors(answers: Answers): void {
  refuse(answerErrors(answers).map(([why, option]) => option ? `${option}: ${why}` : why));
}

function refuse(reasons: readonly string[]): void {
  if (reasons.length === 0) return;
  throw new CommandError(reasons.map((why) => `init: ${why}`).join("\n"), EXIT.usage);
}

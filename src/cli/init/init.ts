/**
 * `bascule init`: file and key of a new cluster, from questions or from options. It replaces no file,
 * writes to no disk and starts nothing: that is in the commands which it prints.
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
import { CommandError, EXIT } from "../base/exit.ts";
import type { GlobalOptions } from "../base/options.ts";
import { printError, printLine } from "../base/output.ts";
import { type SshOptions, sshOptions } from "../base/ssh.ts";
import {
  type Answers,
  configurationOf,
  DEFAULT_NAME,
  DEFAULT_PORT,
  gapsIn,
  mistakesIn,
} from "./answers.ts";
import { interview } from "./interview.ts";
import { nextSteps } from "./next_steps.ts";
import { sizeThatFits } from "./own_disk.ts";
import { checkRoom, nodeHere, reportLacks, writeFiles } from "./this_machine.ts";
import { becomeWitness } from "./witness.ts";

const text = (name: `--${NonEmptyString}`, metavar: NonEmptyString, description: Message) =>
  option(name, string({ metavar }), { description });

const answerOptions = object({
  cluster: optional(
    text("--cluster", "NAME", message`Of the cluster and its group; default: ${DEFAULT_NAME}.`),
  ),
  servers: multiple(
    text(
      "--server",
      "NAME=IP,IP",
      message`Host name, and address on each network; two or three times.`,
    ),
  ),
  witnessNode: optional(
    text("--witness-node", "NAME=IP,IP", message`The machine that only votes.`),
  ),
  fence: optional(
    text(
      "--fence",
      "PROGRAM",
      message`For two alone: it switches off the node that its argument names.`,
    ),
  ),
  survivor: option("--survivor", {
    description:
      message`For two alone: after a cut both serve, and the writes of one side are lost.`,
  }),
  port: optional(option("--port", integer({ metavar: "PORT", min: 1, max: 65534 }), {
    description: message`Of heartbeats, and the next one of replication; default: ${
      String(DEFAULT_PORT)
    }.`,
  })),
  disks: multiple(
    text(
      "--disk",
      "PATH",
      message`Device or file of a volume on the first two servers; twice if they differ.`,
    ),
  ),
  size: optional(
    text("--size", "SIZE", message`Of the volume; default: what an empty device holds.`),
  ),
  mount: optional(text("--mount", "DIR", message`Where the volume is mounted.`)),
  services: multiple(
    text(
      "--service",
      "NAME",
      message`A unit of systemd, or a resource such as lsb:apache2; several in the order of their start.`,
    ),
  ),
  addresses: multiple(text("--address", "IP/PREFIX", message`An address that clients use.`)),
});

/** The command `init`. */
export const initCommand = defineCommand(
  "init",
  message`Set a cluster up: ask for its nodes, write file and key, look at this machine, and say what to type on each. With answers as options nothing is asked.`,
  object({
    given: answerOptions,
    witness: option("--witness", {
      description: message`Make this machine the witness of a cluster that has its file already.`,
    }),
    from: optional(
      text(
        "--from",
        "HOST",
        message`With --witness: the server from which ssh fetches file and key.`,
      ),
    ),
    ...sshOptions,
  }),
  (options) => runInit({ ...options, config: resolve(options.config) }),
);

interface InitOptions extends GlobalOptions, SshOptions {
  readonly given: Omit<Answers, "file" | "paths">;
  readonly witness: boolean;
  readonly from: string | undefined;
}

/** Exit code 0 when the files are written, whatever this machine still lacks. */
async function runInit(options: InitOptions): Promise<number> {
  const { config: file, paths, given } = options;
  const hasAnswers = Object.values(given).flat().some(Boolean);
  if (options.witness) {
    if (hasAnswers) {
      refuse(["--witness takes all from the servers' file; for a new one say --witness-node"]);
    }
    return await becomeWitness(options);
  }
  if (options.from || options.sshConfig || options.sudo) {
    refuse(["--from, --ssh-config and --sudo fetch the files of a witness; add --witness"]);
  }
  checkRoom(file);
  const unasked = { ...given, file, paths };
  const asks = Deno.stdin.isTerminal() && !hasAnswers;
  const answers = asks
    ? interview(unasked)
    : { ...unasked, size: given.size ?? sizeThatFits(unasked) };
  refuse(gapsIn(answers));
  refuse(mistakesIn(answers).map(([why, option]) => option ? `${option}: ${why}` : why));
  const written = configurationOf(answers);
  const { config, problems } = parseConfig(written, file);
  const remarks = problems.map((problem) => formatProblem(file, problem));
  if (config === undefined) throw new CommandError(remarks.join("\n"), EXIT.usage);
  const here = nodeHere(config, options);
  writeFiles(config, written);
  for (const remark of remarks) printError(remark);
  await reportLacks(config, here);
  for (const line of nextSteps(config, here)) printLine(line);
  return EXIT.done;
}

function refuse(reasons: readonly string[]): void {
  if (reasons.length === 0) return;
  throw new CommandError(reasons.map((why) => `init: ${why}`).join("\n"), EXIT.usage);
}

/** `bascule add`: appends a group for services that run on this machine to a configuration file. */
import { object } from "@optique/core/constructs";
import { type Message, message } from "@optique/core/message";
import { multiple, optional } from "@optique/core/modifiers";
import { argument, option } from "@optique/core/primitives";
import { type NonEmptyString, string } from "@optique/core/valueparser";
import { resolve } from "node:path";
import { boundAddressesOf, identifyLocalNode } from "../../admin/own_addresses.ts";
import { lockFolderOf, Replacement } from "../../admin/remote/replacement.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { shellLine } from "../../base/quote.ts";
import { DEFAULT_CONFIG_FILE } from "../../config/file.ts";
import { loadText } from "../../config/load.ts";
import { localNode, openText, refuseFile } from "../../config/selection.ts";
import { formatProblem, withoutLineReference } from "../../config/syntax/problem.ts";
import type { Config } from "../../config/types.ts";
import { hasSystemd } from "../../resource/systemd/systemctl.ts";
import { defineCommand } from "../base/command.ts";
import type { GlobalOptions } from "../base/options.ts";
import { printError, printLine } from "../base/output.ts";
import { type GroupDraft, groupTables } from "./group_tables.ts";
import { inspectLocalDisk, largestVolumeOn } from "./local_disk.ts";
import { replicasFor } from "./placement.ts";
import {
  dataOf,
  type DirectoryOptions,
  directoryOptions,
  loginAdvice,
  propose,
  requireOutside,
  showProposal,
} from "./proposal.ts";

const text = (name: `--${NonEmptyString}`, metavar: NonEmptyString, description: Message) =>
  option(name, string({ metavar }), { description });

const addOptions = object({
  services: multiple(
    argument(string({ metavar: "SERVICE" }), {
      description:
        message`A systemd unit, or a package, which stands for its running services. Specify them in start order.`,
    }),
    { min: 1 },
  ),
  addresses: multiple(
    text("--address", "IP/PREFIX", message`A virtual IP address for clients. May be repeated.`),
  ),
  disks: multiple(text(
    "--disk",
    "PATH",
    message`The empty device or file for the volume. If the other node has another path, specify that one second.`,
  )),
  size: optional(
    text("--size", "SIZE", message`The size of the volume. Default: all that fits on the device.`),
  ),
  store: optional(text(
    "--store",
    "PATH",
    message`A device or file for snapshots on both nodes, which rehearsals and backups need.`,
  )),
  ...directoryOptions,
  name: optional(text(
    "--name",
    "NAME",
    message`The name of the group and of its volume. Default: that of the first service.`,
  )),
  peer: optional(text(
    "--peer",
    "NODE",
    message`The node for the second replica. It is required if there are three data nodes.`,
  )),
  draft: optional(
    text("--draft", "FILE", message`Change this draft instead of the configuration file.`),
  ),
  dryRun: option("--dry-run", { description: message`Print the new tables, and write nothing.` }),
});

export const addCommand = defineCommand(
  "add",
  {
    brief: message`Add a group for running services to the configuration file.`,
    description:
      `The command observes the services, and appends a group with a volume for their data, health
      checks and a virtual IP address. It shows why it has chosen each directory, and what will not
      work on another node. It changes only the file: "bascule apply" then prepares the other node
      and moves the data.`,
  },
  addOptions,
  runAdd,
);

interface AddOptions extends GlobalOptions, DirectoryOptions {
  readonly services: readonly string[];
  readonly addresses: readonly string[];
  readonly disks: readonly string[];
  readonly size: string | undefined;
  readonly store: string | undefined;
  readonly name: string | undefined;
  readonly peer: string | undefined;
  readonly draft: string | undefined;
  readonly dryRun: boolean;
}

async function runAdd(options: AddOptions): Promise<number> {
  const { draft, addresses, dryRun } = options;
  const file = draft ?? options.config;
  const before = openText(file);
  const { config, problems } = loadText(before, options.config, options.paths);
  const plain = plainDraft(config ?? refuseFile(file, problems), options);
  // A mistake in the options is reported before any question is asked.
  withGroup(before, plain, options);
  const hosts = config!.nodes.flatMap((node) => [node.name, ...boundAddressesOf(node)]);
  const inquiry = { services: plain.services, addresses, hosts, groups: config!.groups };
  const found = await propose({ ...inquiry, hasVolume: plain.volume !== undefined }, options, true);
  showProposal(found, dryRun ? printError : printLine);
  if (dataOf(found).length > 0 && plain.volume === undefined) {
    refuse("the data need a volume. Specify an empty device with --disk");
  }
  if (dataOf(found).length === 0 && plain.volume !== undefined) {
    refuse("no data were found. Specify their directory with --data, or omit --disk");
  }
  requireOutside(found, [...options.disks, options.store ?? "", resolve(file)]);
  const { services, copied } = found;
  const after = withGroup(before, { ...plain, services, copied, found }, options);
  const known = problems.map(({ message }) => message);
  for (const each of loadText(after, options.config, options.paths).problems) {
    if (!known.includes(each.message)) printError(formatProblem(file, each));
  }
  for (const line of loginAdvice(found)) (dryRun ? printError : printLine)(line);
  if (dryRun) {
    printLine(after.slice(before.length).trim());
    return EXIT.done;
  }
  replace(file, before, after);
  const other = resolve(options.config) === DEFAULT_CONFIG_FILE ? [] : ["-c", options.config];
  printLine(`${file}: added the group ${plain.name}. To see the plan and carry it out, run:`);
  printLine(`  ${shellLine("bascule", "apply", ...draft === undefined ? [] : [draft], ...other)}`);
  return EXIT.done;
}

/** The part of the group that follows from the options alone. */
function plainDraft(config: Config, options: AddOptions): GroupDraft {
  const { addresses, disks, store } = options;
  if (Deno.uid() !== 0) refuse("only root can observe a service. Run this command as root");
  if (!hasSystemd()) refuse("systemd is not running. Write the group yourself");
  const here = identifyLocalNode(config, options) ?? localNode(config, options);
  if (here.witness) refuse(`${here.name} is a witness. Run this command where the services run`);
  const services = options.services.map((name) => name.replace(/^systemd:/, ""));
  const name = options.name ?? services[0]!.replace(/\.\w+$|@.*/, "").replace(/[^\w-]/g, "-");
  if ([...config.groups, ...config.volumes].some((each) => each.name === name)) {
    refuse(`a group or volume named ${name} already exists. Specify another name with --name`);
  }
  const group = { name, origin: here.name, services, addresses, ping: [] };
  if (disks.length === 0) {
    if ((options.size ?? store) !== undefined) refuse("--size and --store require --disk");
    const others = config.nodes.filter((node) => node !== here && !node.witness);
    return { ...group, prefer: [here, ...others].map((node) => node.name) };
  }
  if (disks.length > 2) refuse("--disk: specify one path for both nodes, or one for each");
  const disk = inspectLocalDisk(disks[0]!);
  if (disk?.content) {
    refuse(`${disk.path} holds ${disk.content}. Specify an empty device or a new file with --disk`);
  }
  const size = options.size ?? largestVolumeOn(disk) ??
    refuse(`${disks[0]} is not a block device. Correct --disk, or specify the --size of a file`);
  const replicas = replicasFor(config, here, options.peer, addresses)
    .map((each, index) => ({ ...each, disk: disks[index] ?? disks[0]!, store }));
  return { ...group, prefer: replicas.map(({ node }) => node), volume: { name, size, replicas } };
}

/** Returns the text with the new tables at its end, which leaves everything else as it is. */
function withGroup(before: string, group: GroupDraft, { config, paths }: AddOptions): string {
  const lines = groupTables(group);
  const [start, end] = [before.replace(/[^\n]$/, "$&\n"), before.includes("\r\n") ? "\r\n" : "\n"];
  const after = start + lines.map(([line]) => line + end).join("");
  const first = start.split("\n").length;
  const errors = loadText(after, config, paths).problems.filter((it) => it.severity === "error")
    .map(({ line, message }) => {
      const option = /^--(address|disk|size|name|data)$/.exec(lines[line - first]?.[1] ?? "");
      return `${option ? `${option[0]}: ` : ""}${withoutLineReference(message)}`;
    });
  return errors.length === 0 ? after : refuse(...new Set(errors));
}

/** Keeps the owner and the mode of the file, and any symbolic link to it. */
function replace(path: string, before: string, after: string): void {
  using _lock = lockFolderOf(path);
  if (openText(path) !== before) refuse(`${path} has changed meanwhile. Run this command again`);
  const replacement = new Replacement();
  const [base64, mode] = [new TextEncoder().encode(after).toBase64(), Deno.statSync(path).mode!];
  try {
    replacement.stage({
      path,
      base64,
      kind: "configuration",
      mode: mode & 0o777,
      folderMode: 0o755,
    });
    replacement.replace();
    replacement.commit();
  } finally {
    replacement.undo();
  }
}

function refuse(...reasons: string[]): never {
  throw new CommandError(reasons.map((why) => `add: ${why}`).join("\n"), EXIT.usage);
}

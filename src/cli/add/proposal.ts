/** Shows what was found out about some services, and obtains the decisions that the clues leave open. */
import { relative, resolve } from "node:path";
import { message } from "@optique/core/message";
import { multiple } from "@optique/core/modifiers";
import { option } from "@optique/core/primitives";
import { string } from "@optique/core/valueparser";
import {
  administratorsIn,
  type Choices,
  type Directory,
  whyUnmovable,
} from "../../admin/discovery/directories.ts";
import {
  type Decisions,
  discover,
  type Discovery,
  type Inquiry,
} from "../../admin/discovery/discovery.ts";
import type { PrivateFile } from "../../admin/discovery/private_files.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { listed } from "../../base/format.ts";
import { shellLine, tomlArray, tomlString } from "../../base/quote.ts";
import { statIfExists } from "../../os/disk/file_errors.ts";
import { isWithin } from "../../os/disk/mount_table.ts";
import {
  isCommonFolder,
  isMachineFile,
  isMaintained,
} from "../../resource/comparison/exclusions.ts";
import { askLine, printError, printLine } from "../base/output.ts";

/** The reasons that are shown for one directory. */
const SHOWN_REASONS = 3;
const SHOWN_PATHS = 8;
const ATTEMPTS = 5;

/** The values of {@linkcode directoryOptions}. */
export interface DirectoryOptions extends Decisions {
  readonly ignoreHostName: boolean;
}

/** The options that answer the questions about directories and files. */
export const directoryOptions = {
  data: multiple(option("--data", string({ metavar: "DIR" }), {
    description: message`A further directory to keep on the volume. May be repeated.`,
  })),
  copy: multiple(option("--copy", string({ metavar: "PATH" }), {
    description:
      message`A further file or directory in /etc that the other nodes need. May be repeated.`,
  })),
  local: multiple(option("--local", string({ metavar: "PATH" }), {
    description:
      message`A directory or file that stays on each node, although a service uses it. May be repeated.`,
  })),
  ignoreHostName: option("--ignore-host-name", {
    description:
      message`Continue although the data or a copied file contain the name of this host.`,
  }),
};

/**
 * Examines the services. With `moves`, their data will move to a volume, so that every open question
 * needs an answer, and no other service may write there.
 */
export async function propose(
  inquiry: Omit<Inquiry, "choices" | "decide">,
  given: DirectoryOptions,
  moves: boolean,
): Promise<Discovery> {
  const choices = {
    data: given.data.map(movable),
    copy: given.copy.map(copyable),
    local: given.local.map(realPath),
  };
  const found = await discover({
    ...inquiry,
    choices,
    decide: (directories, files) =>
      moves
        ? decide(choices, [...questionsAbout(directories), ...questionsAboutFiles(files, choices)])
        : choices,
  });
  if (!moves) return found;
  refuse(conflictsOf(found, choices, given.data.map((path) => resolve(path))));
  if (!given.ignoreHostName) confirmHostName(found);
  return found;
}

function confirmHostName({ namedAfterHost: paths }: Discovery): void {
  if (paths.length === 0) return;
  const problem =
    `The host name ${Deno.hostname()} is part of ${some(paths)}. On another node, the ` +
    "service may look for its data under that node's host name, and start empty. Configure a " +
    "fixed name in the service, and move its data to that name";
  if (!Deno.stdin.isTerminal()) {
    refuse([`${problem}. If the service does not depend on the host name, add --ignore-host-name`]);
  }
  printError(`${problem}.`);
  if (!askYesOrNo("Does the service find its data under any host name?")) stop();
}

/** `typed` are the values of `--data`, before their symbolic links were followed. */
function conflictsOf(found: Discovery, { local }: Choices, typed: readonly string[]): string[] {
  const data = dataOf(found);
  const narrow = (path: string) =>
    `${shellLine("--local", path)}, and --data for each part that belongs on the volume`;
  return [
    ...local.flatMap((path) =>
      data.filter((outer) => isWithin(path, outer)).map((outer) =>
        `${path} cannot stay local, because it is part of ${outer}. Add ${narrow(outer)}`
      )
    ),
    ...local.filter((path) => isCopied(path, found)).map((path) =>
      `${path} cannot stay local, because the other nodes get it with the settings. Omit ` +
      `${shellLine("--local", path)}, and list the path in the group's key compare_except before ` +
      'you run "bascule apply"'
    ),
    ...[...found.sharers].map(([path, others]) =>
      `${path} is also used by ${listed(others)}, which would lose its data. Add ` +
      `${listed(others)} to the services. Or add ${narrow(path)}`
    ),
    ...data.flatMap((path) =>
      administratorsIn(path, found.administrators)
        .filter(({ home }) => statIfExists(`${home}/.ssh/authorized_keys`)).slice(0, 1)
        .map(({ name, home }) =>
          `${path} cannot move, because ${name} could not log in to a passive node without the SSH ` +
          `keys in ${home}/.ssh. Use --data only for the parts that belong on the volume`
        )
    ),
    ...found.mounts.map((mount) => {
      const path = data.find((each) => isWithin(mount, each) || isWithin(each, mount))!;
      return `${path} cannot move, because a file system is mounted on ${mount}. Add ` +
        narrow(path);
    }),
    ...found.outerLinks.filter((link) => !typed.includes(link)).map((link) =>
      `The services reach their data through the symbolic link ${link}. Without it, the other node ` +
      `would start them with other data. Create the link there with ` +
      `"${shellLine("ln", "-sT", Deno.readLinkSync(link), link)}", and add ${
        shellLine("--data", link)
      }`
    ),
  ];
}

function isCopied(path: string, { copied, settings }: Discovery): boolean {
  return copied.some((outer) => isWithin(path, outer)) ||
    settings.includes(path) && Deno.statSync(path).isFile;
}

/** Refuses files of the cluster that would themselves move to the volume. */
export function requireOutside(found: Discovery, files: readonly string[]): void {
  refuse(files.flatMap((file) =>
    dataOf(found).filter((path) => isWithin(file, path))
      .map((path) => `${file} is in ${path}, which moves to the volume. Choose another path for it`)
  ));
}

/** The directories that belong on the volume. */
export function dataOf({ directories }: Discovery): string[] {
  return directories.filter(({ place }) => place === "volume").map(({ path }) => path);
}

/** Prints why each directory was chosen or left out, and what will not work on another node. */
export function showProposal(found: Discovery, print = printLine): void {
  const { directories, warnings } = found;
  const width = Math.max(0, ...directories.map(({ path }) => path.length));
  const section = (title: string, place: Directory["place"]) => {
    const shown = directories.filter((each) => each.place === place);
    if (shown.length > 0) print(title);
    for (const each of shown) {
      const files = place === "local" ? each.written.map((it) => relative(each.path, it)) : [];
      const written = files.length === 0 ? "" : `; the services write ${some(files)}`;
      print(`  ${each.path.padEnd(width)}  ${each.remark ?? reasonsOf(each)}${written}`);
    }
  };
  section("These directories belong on the volume (to drop one, add --local DIR):", "volume");
  section("These stay on each node (to replicate one, add --data DIR):", "local");
  if (found.copied.length > 0) print(`The other nodes get a copy of ${listed(found.copied)}.`);
  if (directories.length > 0) {
    print(
      "Add any directory with --data that only the application knows, such as one for uploads.",
    );
  }
  for (const warning of warnings) printError(`warning: ${warning}`);
}

/** A request for a page or a name is served in full, but any other test ends before the login. */
export function loginAdvice({ services, health }: Discovery): string[] {
  const unit = services.findLast((name) => !name.endsWith(".timer"));
  if (unit === undefined || health.values().some((url) => /^(https?|dns):/.test(url))) return [];
  const command = tomlArray([`/usr/local/sbin/check-${unit}`]);
  return [
    "No test logs in, so a drill would pass even if the other node refused every client. Write a " +
    `script that succeeds only if it can log in, and use it in the line of ${unit}:`,
    `  { kind = "systemd", unit = ${tomlString(unit)}, health = ${command} },`,
  ];
}

/** The reasons for a directory, as one text. */
export function reasonsOf({ reasons }: Directory): string {
  return reasons.slice(0, SHOWN_REASONS).join("; ");
}

/** Lists the first paths, and counts the others. */
function some(paths: readonly string[]): string {
  const more = paths.length - SHOWN_PATHS;
  return listed(more > 1 ? [...paths.slice(0, SHOWN_PATHS), `${more} more`] : paths);
}

/** One question is about one directory, about all homes, or about the private files of one account. */
interface Question {
  readonly paths: readonly string[];
  readonly doubt: string;
  /** The option that answers yes. A directory that cannot move as a whole has none. */
  readonly option: "data" | "copy" | undefined;
}

function questionsAbout(directories: readonly Directory[]): Question[] {
  const open = directories.filter(({ place }) => place === "open");
  return [...Map.groupBy(open, (it) => it.isHome || it.path).values()].map((all) => {
    const [first, paths] = [all[0]!, all.map(({ path }) => path)];
    const parts = first.used.filter((part) => part !== first.path);
    const where = parts.length === 0 ? "" : `, in ${some(parts)}`;
    const doubt = `${some(paths)} may hold data${where}: ${
      reasonsOf(first)
    }. However, ${first.remark}`;
    return { paths, doubt, option: first.isFixed ? undefined : "data" };
  });
}

/** The files in one directory of /etc share a question, because they belong to one program. */
function questionsAboutFiles(
  files: readonly PrivateFile[],
  { copy, local }: Decisions,
): Question[] {
  const open = files.filter(({ path }) => ![...copy, ...local].some((it) => isWithin(path, it)));
  return [...Map.groupBy(open, ({ path }) => path.split("/")[2]).values()].map((all) => {
    const paths = all.map(({ path }) => path);
    const reasons = [...new Set(all.map(({ why }) => why))].join("; ");
    const doubt = `${some(paths)} may hold passwords or keys that the other nodes need: ${reasons}`;
    return { paths, doubt, option: "copy" };
  });
}

/** The question for a command without a terminal. */
function withOptions({ paths, doubt, option }: Question): string {
  const each = (option: string) => shellLine(...paths.flatMap((path) => [option, path]));
  const yes = option === "copy"
    ? `copy them, add ${each("--copy")}`
    : option === "data"
    ? `replicate the data, add ${each("--data")}, or --data for a part`
    : "replicate the data, keep them in a directory of their own, and add --data for that directory";
  return `${doubt}. To ${yes}. To leave them on this node, add ${each("--local")}`;
}

function decide(given: Decisions, questions: readonly Question[]): Decisions {
  if (!Deno.stdin.isTerminal()) refuse(questions.map(withOptions));
  const chosen = { data: [...given.data], copy: [...given.copy], local: [...given.local] };
  for (const question of questions) {
    const { option, doubt } = question;
    const paths = question.paths.filter((path) => !chosen.data.some((it) => isWithin(path, it)));
    if (paths.length === 0) continue;
    printError(`${option ? doubt : withOptions(question)}.`);
    if (!option && !askYesOrNo("Leave these data on this node?")) stop();
    const text = option === "copy"
      ? `Copy ${some(paths)} to the other nodes?`
      : `Keep ${some(paths)} on the volume?`;
    chosen[option && askYesOrNo(text) ? option : "local"].push(...paths);
  }
  return chosen;
}

/** The end of the input looks like an empty answer, so the attempts are limited. */
function askYesOrNo(question: string): boolean {
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    const answer = askLine(`${question} Type yes or no: `);
    if (/^(y(es)?|no?)$/i.test(answer)) return /^y/i.test(answer);
  }
  throw new CommandError("The question was not answered. Nothing was written", EXIT.usage);
}

function realPath(path: string): string {
  if (!statIfExists(path)) refuse([`${resolve(path)} does not exist`]);
  return Deno.realPathSync(path);
}

/** The key `compare` would override the exclusions, and so copy the identity of this machine. */
function copyable(typed: string): string {
  const path = resolve(typed);
  const isOfMachine = (it: string) =>
    isCommonFolder(it) || isMachineFile(it, []) || isMaintained(it);
  if ([path, realPath(typed)].some(isOfMachine)) {
    refuse([`${path} cannot be copied, because each machine needs its own`]);
  }
  if (!path.startsWith("/etc/")) refuse([`${path} is not in /etc. Use --data for its directory`]);
  return path;
}

function movable(typed: string): string {
  if (!statIfExists(typed)?.isDirectory) refuse([`${resolve(typed)} is not a directory`]);
  const path = realPath(typed);
  const why = whyUnmovable(path);
  refuse(why === undefined ? [] : [`${path} cannot move to the volume, because ${why}`]);
  return path;
}

function refuse(reasons: readonly string[]): void {
  if (reasons.length > 0) stop(reasons);
}

function stop(reasons: readonly string[] = []): never {
  throw new CommandError([...reasons, "Nothing was written"].join("\n"), EXIT.usage);
}

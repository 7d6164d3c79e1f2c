/** Shows what was found out about some services, and obtains the decisions that the clues leave open. */
import { resolve } from "node:path";
import { message } from "@optique/core/message";
import { multiple } from "@optique/core/modifiers";
import { option } from "@optique/core/primitives";
import { string } from "@optique/core/valueparser";
import { type Choices, type Directory, whyUnmovable } from "../../admin/discovery/directories.ts";
import { discover, type Discovery, type Inquiry } from "../../admin/discovery/discovery.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { listed } from "../../base/format.ts";
import { shellLine } from "../../base/quote.ts";
import { statIfExists } from "../../os/disk/file_errors.ts";
import { isWithin } from "../../os/disk/mount_table.ts";
import { askLine, printError, printLine } from "../base/output.ts";

/** The reasons that are shown for one directory. */
const SHOWN_REASONS = 3;
const ATTEMPTS = 5;

/** The options that add and drop directories. */
export const directoryOptions = {
  data: multiple(option("--data", string({ metavar: "DIR" }), {
    description: message`A further directory to keep on the volume. May be repeated.`,
  })),
  local: multiple(option("--local", string({ metavar: "DIR" }), {
    description:
      message`A directory that stays on each node, although a service uses it. May be repeated.`,
  })),
};

/**
 * Examines the services. With `moves`, their data will move to a volume, so that every open question
 * needs an answer, and no other service may write there.
 */
export async function propose(
  inquiry: Omit<Inquiry, "choices" | "decide">,
  given: Choices,
  moves: boolean,
): Promise<Discovery> {
  const choices = { data: given.data.map(movable), local: given.local.map(realPath) };
  const found = await discover({
    ...inquiry,
    choices,
    decide: (directoriesWith) => moves ? decide(choices, directoriesWith) : choices,
  });
  if (moves) refuse(conflictsOf(found, choices, given.data.map((path) => resolve(path))));
  return found;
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
    ...[...found.sharers].map(([path, others]) =>
      `${path} is also used by ${listed(others)}, which would lose its data. Add ` +
      `${listed(others)} to the services. Or add ${narrow(path)}`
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
export function showProposal({ directories, warnings }: Discovery, print = printLine): void {
  const width = Math.max(0, ...directories.map(({ path }) => path.length));
  const section = (title: string, place: Directory["place"]) => {
    const shown = directories.filter((each) => each.place === place);
    if (shown.length > 0) print(title);
    for (const each of shown) {
      print(`  ${each.path.padEnd(width)}  ${each.remark ?? reasonsOf(each)}`);
    }
  };
  section("These directories belong on the volume (to drop one, add --local DIR):", "volume");
  section("These stay on each node (to replicate one, add --data DIR):", "local");
  if (directories.length > 0) {
    print(
      "Add any directory with --data that only the application knows, such as one for uploads.",
    );
  }
  for (const warning of warnings) printError(`warning: ${warning}`);
}

/** The reasons for a directory, as one text. */
export function reasonsOf({ reasons }: Directory): string {
  return reasons.slice(0, SHOWN_REASONS).join("; ");
}

function decide(given: Choices, directoriesWith: (choices: Choices) => Directory[]): Choices {
  const open = directoriesWith(given).filter(({ place }) => place === "open");
  const doubt = (each: Directory) => {
    const parts = (each.used ?? []).filter((part) => part !== each.path).slice(0, SHOWN_REASONS);
    const where = parts.length === 0 ? "" : `, in ${listed(parts)}`;
    return `${each.path} may hold data${where}: ${reasonsOf(each)}. However, ${each.remark}`;
  };
  if (!Deno.stdin.isTerminal()) {
    refuse(
      open.map((each) =>
        `${doubt(each)}. To replicate it or a part of it, add ${shellLine("--data", each.path)} ` +
        `or that part. To leave it on this node, add ${shellLine("--local", each.path)}`
      ),
    );
  }
  const [data, local] = [[...given.data], [...given.local]];
  for (const each of open) {
    if (data.some((outer) => isWithin(each.path, outer))) continue;
    printError(`${doubt(each)}.`);
    (askYesOrNo(`Keep ${each.path} on the volume?`) ? data : local).push(each.path);
  }
  return { data, local };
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
  if (!statIfExists(path)?.isDirectory) refuse([`${resolve(path)} is not a directory`]);
  return Deno.realPathSync(path);
}

function movable(typed: string): string {
  const path = realPath(typed);
  const why = whyUnmovable(path);
  refuse(why === undefined ? [] : [`${path} cannot move to the volume, because ${why}`]);
  return path;
}

function refuse(reasons: readonly string[]): void {
  if (reasons.length === 0) return;
  throw new CommandError([...reasons, "Nothing was written"].join("\n"), EXIT.usage);
}

/**
 * `bascule config history`, `config show` and `config diff`: display the revisions of the local node.
 * They need no running agent and no valid configuration file.
 *
 * @module
 */
import { resolve } from "node:path";
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { multiple, optional } from "@optique/core/modifiers";
import { argument, option } from "@optique/core/primitives";
import { integer, string } from "@optique/core/valueparser";
import { path } from "@optique/run/valueparser";
import { CommandError, EXIT } from "../../base/exit.ts";
import { summaryOf } from "../../revisions/changes.ts";
import { History } from "../../revisions/history.ts";
import { draftOf } from "../../revisions/drafts.ts";
import type { Revision } from "../../revisions/revision.ts";
import { formatTime } from "../../status/logging.ts";
import { defineCommand } from "../base/command.ts";
import { printConfiguration } from "../base/draft_output.ts";
import type { GlobalOptions } from "../base/options.ts";
import { formatTable, printLine, writeText } from "../base/output.ts";

/** A row of the table names at most this many changes. */
const CHANGES_SHOWN = 3;

export const configHistoryCommand = defineCommand(
  "history",
  message`List the revisions of the configuration on the local node.`,
  object({ json: option("--json", { description: message`Print the revisions as JSON.` }) }),
  runHistory,
);

export const configShowCommand = defineCommand(
  "show",
  message`Print a revision of the configuration, for example to begin a draft.`,
  object({
    revision: optional(argument(integer({ metavar: "REVISION", min: 1 }), {
      description: message`The number of the revision. Default: the current one.`,
    })),
    script: optional(option("--script", path({ metavar: "FILE" }), {
      description: message`Print this script of the revision instead.`,
    })),
  }),
  runShow,
);

export const configDiffCommand = defineCommand(
  "diff",
  {
    brief: message`Compare two versions of the configuration and its scripts.`,
    description:
      `Without arguments, the command compares the current revision with the files on the local
      node. A single number compares that revision with those files, and a single draft is compared
      with the current revision.`,
  },
  object({
    versions: multiple(
      argument(string({ metavar: "VERSION" }), {
        description: message`The number of a revision, or the path of a draft. At most two.`,
      }),
      { max: 2 },
    ),
  }),
  runDiff,
);

async function runHistory(options: GlobalOptions & { json: boolean }): Promise<number> {
  const { revisions, current } = await History.open(options);
  const entries = revisions.map((revision, index) => ({
    number: revision.number,
    time: new Date(revision.time),
    author: revision.author ?? null,
    source: revision.source ?? null,
    hash: revision.hash,
    state: revision === current ? "current" : revision.isApplied ? "replaced" : "copied",
    changes: summaryOf(revision, revisions[index + 1]),
  })).reverse();
  const rows = entries.map(({ number, time, author, state, changes }) => {
    const more = changes.length > CHANGES_SHOWN
      ? ` and ${changes.length - CHANGES_SHOWN} more`
      : "";
    const summary = changes.slice(0, CHANGES_SHOWN).join(", ") + more;
    return [`${number}`, formatTime(time).replace(/\.\d+$/, ""), author ?? "-", state, summary];
  });
  const detailed = entries.map((it) => ({ ...it, state: jsonState(revisions, it) }));
  if (options.json) printLine(JSON.stringify({ revisions: detailed }, null, 2));
  else formatTable(["REVISION", "TIME", "AUTHOR", "STATE", "CHANGES"], rows).forEach(printLine);
  return EXIT.done;
}

/** The change log of 0.6.0 promises programs the two further states. */
export function jsonState(
  revisions: readonly Pick<Revision, "number" | "undoes" | "goal">[],
  { number, state }: { readonly number: number; readonly state: string },
): string {
  if (state === "current") return state;
  if (revisions.some(({ undoes }) => undoes === number)) return "undone";
  const isStage = revisions.some((it) => it.number === number && it.goal !== undefined);
  return state === "replaced" && isStage ? "stage" : state;
}

async function runShow(
  options: GlobalOptions & { revision: number | undefined; script: string | undefined },
): Promise<number> {
  const history = await History.open(options);
  const revision = history.find(options.revision);
  // A new draft must not begin with an intermediate configuration.
  const text = options.revision === undefined && history.revisions[0]!.goal || revision.text;
  if (options.script === undefined) printConfiguration(draftOf({ ...revision, text }));
  else {
    const scripts = revision.files.filter(({ isStored }) => isStored);
    const file = scripts.find(({ path }) => path === resolve(options.script!));
    if (file === undefined) {
      const all = scripts.map(({ path }) => path).join(", ") || "none";
      const text = `revision ${revision.number} has no script ${options.script} on this node`;
      throw new CommandError(`${text}. Its scripts are: ${all}`, EXIT.usage);
    }
    writeText(Deno.stdout, await history.script(file));
  }
  return EXIT.done;
}

async function runDiff(options: GlobalOptions & { versions: readonly string[] }): Promise<number> {
  const history = await History.open(options);
  const versions = options.versions.map((word) => /^\d+$/.test(word) ? Number(word) : word);
  if (versions.length < 2 && typeof versions[0] !== "number") {
    versions.unshift(history.find().number);
  }
  const [from, to = options.config] = versions;
  const read = async (version: number | string) => ({
    name: typeof version === "number" ? `revision ${version}` : version,
    texts: await history.texts(version),
  });
  const { unifiedDiff } = await import("../../revisions/unified_diff.ts");
  writeText(Deno.stdout, unifiedDiff(await read(from!), await read(to)));
  return EXIT.done;
}

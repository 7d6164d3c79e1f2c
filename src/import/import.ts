/**
 * Converts the configuration files of other cluster software into the text of one `bascule.toml`.
 *
 * Each format has a reader, which parses its files into trees (`tree`) and translates them into a
 * draft (`result`). The result lists the values that are still missing, and every item of the trees
 * that was not translated.
 *
 * @module
 */

import { parseConfig } from "../config/parse.ts";
import { type Problem, withoutLineReference } from "../config/syntax/problem.ts";
import { importCorosync, readCorosync } from "./corosync.ts";
import { importDrbd, readDrbd } from "./drbd/drbd.ts";
import { type Format, formatOf, FORMATS, isEmpty, signedFormat } from "./format.ts";
import { importAuthkeys, importHaCf, readHaCf } from "./heartbeat/ha_cf.ts";
import { importHaresources } from "./heartbeat/haresources.ts";
import { importKeepalived } from "./keepalived/keepalived.ts";
import { readKeepalived } from "./keepalived/lines.ts";
import { readCrm } from "./pacemaker/crm.ts";
import { importPacemaker } from "./pacemaker/pacemaker.ts";
import { readPcs } from "./pacemaker/pcs.ts";
import { readXml } from "./pacemaker/xml.ts";
import { readReactor } from "./reactor/files.ts";
import { importReactor } from "./reactor/reactor.ts";
import { type Answers, applyAnswers, realNamesOf } from "./result/answers.ts";
import { Draft, type HostFacts } from "./result/draft.ts";
import { finish, type Gap } from "./result/finish.ts";
import { reportOf } from "./result/report.ts";
import { PLACEHOLDER } from "./result/source_address.ts";
import { writeConfiguration } from "./result/write.ts";
import { type Account, accountOf } from "./tree/account.ts";
import { readWithIncludes } from "./tree/blocks.ts";
import { byName, ImportError, type Item, type SourceFile } from "./tree/item.ts";

/** The result of an import. */
export interface Imported {
  /** The configuration file. */
  readonly text: string;
  /** The verdict and the lists at the top of the file. */
  readonly summary: readonly string[];
  /** Whether no resource became part of a group, so that the file must not be used. */
  readonly hasFailed: boolean;
  readonly account: Account;
  /** The missing values that {@link Answers} can supply. */
  readonly gaps: readonly Gap[];
}

/** Translates all files of one format and returns their trees. */
type Reader = (files: readonly SourceFile[], draft: Draft) => readonly Item[];

function reader(
  read: (file: SourceFile) => Item,
  translate: (roots: readonly Item[], draft: Draft) => void,
): Reader {
  return (files, draft) => {
    const roots = files.map((file) => readWithIncludes(file, read));
    translate(roots, draft);
    return roots;
  };
}

const PACEMAKER = ["pacemaker", "corosync"];

/** The reader of each format, and the systemd units of the software that uses the format. */
const READERS: Readonly<Record<Format, readonly [Reader, readonly string[]]>> = {
  drbd: [reader(readDrbd, importDrbd), ["drbd"]],
  heartbeat: [reader(readHaCf, importHaCf), ["heartbeat"]],
  keepalived: [importKeepalived, ["keepalived"]],
  haresources: [importHaresources, ["heartbeat"]],
  cib: [reader(readXml, importPacemaker), PACEMAKER],
  crm: [reader(readCrm, importPacemaker), PACEMAKER],
  pcs: [reader(readPcs, importPacemaker), PACEMAKER],
  corosync: [reader(readCorosync, importCorosync), PACEMAKER],
  reactor: [importReactor, ["drbd-reactor"]],
  authkeys: [importAuthkeys, ["heartbeat"]],
};

/** The parsers of the formats that can include files. */
const INCLUDERS: Readonly<Partial<Record<Format, (file: SourceFile) => unknown>>> = {
  drbd: (file) => readWithIncludes(file, readDrbd),
  heartbeat: (file) => readWithIncludes(file, readHaCf),
  keepalived: readKeepalived,
  reactor: readReactor,
};

/** The given files that no other one includes. */
function mainFilesOf(files: readonly SourceFile[]): readonly SourceFile[] {
  for (const file of files.length > 1 ? files : []) {
    const format = signedFormat(file);
    try {
      if (format !== undefined) INCLUDERS[format]?.(file);
    } catch (error) {
      // An included file need not be valid on its own. A main file is parsed again later.
      if (!(error instanceof ImportError)) throw error;
    }
  }
  const included = new Set(files.flatMap((file) => withIncluded([file]).slice(1)));
  const mains = files.filter((file) => !included.has(file));
  // If all files include each other, the first one counts as the main file.
  return mains.length > 0 ? mains : files.toSorted(byName).slice(0, 1);
}

/**
 * Creates one configuration from all files.
 *
 * @param isVerbose whether the result also lists the settings that require no action
 * @throws {ImportError} if a file is malformed or an answer is invalid
 */
export function importConfiguration(
  files: readonly SourceFile[],
  surroundings: HostFacts,
  answers: Answers = {},
  isVerbose = false,
): Imported {
  const mains = mainFilesOf(files);
  let { draft, roots } = translate(mains, new Draft(surroundings));
  const realNames = realNamesOf(draft, answers);
  // Translate again with the real host names, which is simpler than replacing every placeholder.
  const given = new Map(
    answers.servers?.flatMap(({ name, addresses }) => addresses.map((ip) => [ip, name] as const)),
  );
  if (realNames.names.size > 0 || given.size > 0) {
    ({ draft, roots } = translate(mains, new Draft(surroundings, realNames.names, given)));
  }
  for (const guess of realNames.guesses) draft.notes.step.add(guess);
  applyAnswers(draft, answers);
  const gaps = finish(draft);
  const account = accountOf(roots);
  const names = withIncluded(mains.toSorted(byName)).map(({ name }) => name);
  const preliminary = writeConfiguration(draft, reportOf(draft, account, isVerbose), names);
  const hasPassword = draft.hasPassword || PASSWORD.test(preliminary);
  if (hasPassword) {
    draft.notes.step.add(
      "this file contains a password from the old files. " +
        "To keep the password from the witness and the revisions, move it to parameter_files or " +
        "environment_files before you apply this file",
    );
  }
  for (const mistake of mistakesIn(preliminary, gaps)) draft.notes.failover.add(mistake);
  const report = reportOf(draft, account, isVerbose);
  const text = writeConfiguration(draft, report, names);
  const hasFailed = draft.hasLostAllResources;
  return { text, summary: report.lines, hasFailed, account, gaps };
}

/** Passwords in command lines: `password=…`, `--password …`, `user:…@` in a URL, `mysql -p…`. */
const PASSWORD =
  /(?:passw(?:or)?d|_pwd|secret|token)=[^\s…]|--passw|sshpass[ ",]+-p|ipmitool[^\n]{0,200}[ "]-P|:\/\/[^\s/:]{1,64}:[^\s/@]{1,64}@|(?:mysql|redis-cli|curl)[^\n]{0,200}[ "](?:-p[^\s"]|-[au][ "])/i;

function translate(mains: readonly SourceFile[], draft: Draft): { draft: Draft; roots: Item[] } {
  const full = mains.filter((file) => !isEmpty(file));
  if (full.length === 0) {
    throw new ImportError(`${mains[0]?.name}: the file is empty or contains only comments`);
  }
  for (const { name } of mains.filter(isEmpty).sort(byName)) {
    draft.notes.step.add(`${name} contains no settings; check that it is the right file`);
  }
  const hasHaCf = full.some((file) => signedFormat(file) === "heartbeat");
  const byFormat = Map.groupBy(full, (file) => formatOf(file, hasHaCf));
  const [first, second] = (["cib", "crm", "pcs"] as const).flatMap((it) => byFormat.get(it) ?? []);
  if (second !== undefined) {
    throw new ImportError(
      `${first!.name} and ${second.name} are both Pacemaker configurations; specify only one`,
    );
  }
  const roots = FORMATS.flatMap((format) => {
    const [read, units] = READERS[format];
    const its = byFormat.get(format);
    if (its === undefined) return [];
    // Pacemaker can also run on top of Heartbeat.
    if (units !== PACEMAKER || !hasHaCf) { for (const unit of units) draft.oldUnits.add(unit); }
    // The order of the arguments must not change the result. Only keepalived's reader needs it,
    // because --server names the nodes of files without addresses in that order.
    return read(format === "keepalived" ? its : its.toSorted(byName), draft);
  });
  return { draft, roots };
}

function withIncluded(files: readonly SourceFile[]): SourceFile[] {
  const all = new Set(files);
  for (const { includes } of all) {
    for (const file of [...includes?.values() ?? []].flat()) all.add(file);
  }
  return [...all];
}

/** The keys that stay absent or incomplete until the user has filled the gaps. */
const KEYS_OF_GAPS = /^nodes$|\.(links|size|address)$/;

/**
 * The errors that `bascule check` will report, other than those that follow from the gaps, and its
 * warnings about resources.
 */
function mistakesIn(text: string, gaps: readonly Gap[]): string[] {
  const followsFromGap = ({ key, isOmission, message }: Problem) =>
    message.includes(PLACEHOLDER) ||
    gaps.length > 0 && isOmission && KEYS_OF_GAPS.test(key);
  const matters = (problem: Problem) =>
    problem.severity === "error" ? !followsFromGap(problem) : problem.key.includes(".resources[");
  return parseConfig(text, "").problems.filter(matters)
    .map(({ key, message }) => `${key}: ${withoutLineReference(message)}`);
}

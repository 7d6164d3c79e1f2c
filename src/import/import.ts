/**
 * Converts the configuration files of other cluster software into the text of one `bascule.toml`.
 *
 * Each old format has a file in this folder that reads it into a {@link Draft}, and `write.ts`
 * writes the draft as TOML. A setting without an equivalent becomes a comment that gives the
 * reason. The top of the result lists the information that is still missing.
 *
 * @module
 */

import { readBlocks } from "./blocks.ts";
import { parseConfig } from "../config/parse.ts";
import { importCorosync } from "./corosync.ts";
import { Draft, type SourceFile, type Surroundings } from "./draft.ts";
import { DRBD, importDrbd } from "./drbd.ts";
import { finish } from "./finish.ts";
import { type Format, formatOf, FORMATS, isEmpty } from "./format.ts";
import { importHaresources } from "./haresources.ts";
import { importHeartbeat } from "./heartbeat.ts";
import { importKeepalived, KEEPALIVED } from "./keepalived.ts";
import { importPacemaker } from "./pacemaker.ts";
import { writeConfiguration } from "./write.ts";

const each =
  (read: (file: SourceFile, draft: Draft) => void) =>
  (files: readonly SourceFile[], draft: Draft) => {
    for (const file of files) read(file, draft);
  };

const READERS: Readonly<Record<Format, (files: readonly SourceFile[], draft: Draft) => void>> = {
  drbd: importDrbd,
  corosync: each(importCorosync),
  heartbeat: each(importHeartbeat),
  keepalived: importKeepalived,
  haresources: each(importHaresources),
  pacemaker: each(importPacemaker),
  authkeys: each(({ name }, draft) => {
    draft.cluster.notes.push(
      `${name}: keys are not imported; create a new cluster key with "bascule config key"`,
    );
  }),
};

/** What runs by these files. */
const UNITS: Readonly<Record<Format, readonly string[]>> = {
  pacemaker: ["pacemaker", "corosync"],
  corosync: ["pacemaker", "corosync"],
  heartbeat: ["heartbeat"],
  haresources: ["heartbeat"],
  authkeys: ["heartbeat"],
  keepalived: ["keepalived"],
  drbd: ["drbd"],
};

/** File patterns that a file includes, relative to its folder; read them, too. */
export function includesOf(file: SourceFile): readonly string[] {
  const format = formatOf(file);
  const dialect = format === "drbd" ? DRBD : format === "keepalived" ? KEEPALIVED : undefined;
  if (dialect === undefined) return [];
  return readBlocks(file, dialect).filter(({ words: [name = ""] }) =>
    /^include[abmrw]?$/.test(name)
  )
    .flatMap(({ words }) => words.slice(1, 2));
}

/**
 * One configuration from all files.
 *
 * @throws {ImportError} when a file cannot be read
 */
export function importConfiguration(
  files: readonly SourceFile[],
  surroundings: Surroundings,
): string {
  const draft = new Draft(surroundings);
  const full = files.filter((file) => !isEmpty(file));
  for (const { name } of files.filter(isEmpty)) {
    draft.cluster.notes.push(`${name}: the file contains no settings`);
  }
  // One that is alone has to say something.
  const formats = (full.length > 0 ? full : files).map(formatOf);
  for (const format of FORMATS) {
    const its = full.filter((_, index) => formats[index] === format);
    if (its.length === 0) continue;
    READERS[format](its, draft);
    for (const unit of UNITS[format]) draft.oldUnits.add(unit);
  }
  finish(draft);
  const names = files.map(({ name }) => name);
  draft.open.push(...mistakes(writeConfiguration(draft, names)));
  return writeConfiguration(draft, names);
}

/** What a check will find beside the gaps that are named already: the old files may contradict themselves. */
function mistakes(text: string): string[] {
  const named = /^nodes$|\.links$|\.size$/;
  return parseConfig(text, "").problems
    .filter(({ severity, key }) => severity === "error" && !named.test(key))
    .map(({ key, message }) => `${key}: ${message.replace(/ \(line \d+\)/g, "")}`);
}

/** Runs the importer on texts, and builds small old configurations. */

import { parseConfig } from "../../src/config/parse.ts";
import { formatProblem } from "../../src/config/syntax/problem.ts";
import { importConfiguration } from "../../src/import/import.ts";
import type { Answers } from "../../src/import/result/answers.ts";
import type { HostFacts } from "../../src/import/result/draft.ts";
import type { SourceFile } from "../../src/import/tree/item.ts";

const SAMPLES = new URL("samples/", import.meta.url).pathname;

/** A machine that is not a node of the old cluster. */
export const NOWHERE: HostFacts = { addressesOf: () => [], sizeOf: () => undefined };

/** Files from a folder in `samples/`, with the files that the DRBD 9 sample includes. */
export function sample(folder: string, ...names: string[]): SourceFile[] {
  return names.map((name) => ({
    name,
    text: Deno.readTextFileSync(`${SAMPLES}${folder}/${name}`),
    includes: new Map(
      `${folder}/${name}` !== "drbd9/drbd.conf" ? [] : [
        ["drbd.d/global_common.conf", sample(folder, "drbd.d/global_common.conf")],
        ["drbd.d/*.res", sample(folder, "drbd.d/web.res")],
      ],
    ),
  }));
}

/** Imports texts verbosely. They are named by their numbers. Each list entry is joined into one line. */
export function importedWith(answers: Answers, ...texts: string[]): string {
  const files = texts.map((text, index) => ({ name: `${index}`, text }));
  return importConfiguration(files, NOWHERE, answers, true).text.replace(
    /\n#(?: {3}| (?=systemctl))/g,
    " ",
  );
}

/** Like `importedWith`, but without answers to the importer's questions. */
export function imported(...texts: string[]): string {
  return importedWith({}, ...texts);
}

/** Matches a report about a statement of the old files. */
export const REPORTED_STATEMENT = /^(# )?- \S+:\d+, "/m;

/** The comments at the top of a result. */
export function topOf(text: string): string {
  return text.slice(0, text.indexOf("\n[cluster]"));
}

/** The errors that `bascule check` finds in a configuration. */
export function errorsOf(text: string): string[] {
  return parseConfig(text, "bascule.toml").problems.filter(({ severity }) => severity === "error")
    .map((each) => formatProblem("bascule.toml", each));
}

/** A CIB with the nodes a and b. */
export function cib(resources: string, constraints = "", rest = ""): string {
  return `<cib><configuration><nodes><node uname="a"/><node uname="b"/></nodes>
    <resources>${resources}</resources><constraints>${constraints}</constraints>${rest}
    </configuration></cib>`;
}

/** A primitive for a systemd unit. */
export const unit = (id: string, within = "") =>
  `<primitive id="${id}" class="systemd" type="${id}">${within}</primitive>`;
/** An `nvpair`. */
export const pair = (name: string, value: string) => `<nvpair name="${name}" value="${value}"/>`;
/** A primitive for a resource agent. */
export const ocf = (id: string, type: string, parameters = "") =>
  `<primitive id="${id}" class="ocf" provider="heartbeat" type="${type}"><instance_attributes>
    ${parameters}</instance_attributes></primitive>`;
/** A DRBD resource on the nodes a and b. */
export const DRBD = `resource r0 { device /dev/drbd0; disk /dev/vg/r0; meta-disk internal;
  on a { address 10.0.0.1:7789; } on b { address 10.0.0.2:7789; } }`;

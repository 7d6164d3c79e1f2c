/** Collects the outcome of every item of the trees, for the lists in the result. */

import type { Item, Severity } from "./item.ts";

/** One item that is reported. */
export interface Entry {
  readonly item: Item;
  /** The position and the text, as in `ha.cf:12, "udpport 694"`. */
  readonly shown: string;
  readonly why: string;
}

/** The items that were not simply translated. */
export interface Account {
  /** Items that were not carried over, or only with a difference. */
  readonly lost: (Entry & { readonly severity: Severity })[];
  readonly unneeded: Entry[];
}

const UNKNOWN = "the importer has no translation for this, so it has no effect in bascule";
const SECRET =
  /pass(?:w|phrase|code|$)|secret|pwd|community|credential|_kg$|[a-z][_-]?(?:key|token)$/i;
const MAX_SHOWN = 100;

/** Whether a parameter with this name usually holds a password. */
export function isSecretName(name: string): boolean {
  return SECRET.test(name) && !/(?:file|path|script)$/i.test(name);
}

/** Walks the trees. The contents of an item that is not carried over are reported with it. */
export function accountOf(roots: readonly Item[]): Account {
  const account: Account = { lost: [], unneeded: [] };
  const report = (item: Item, reasons: Iterable<readonly [string, Severity]>): void => {
    for (const [why, severity] of reasons) {
      account.lost.push({ item, shown: shown(item), why, severity });
    }
  };
  // A section that is not needed as a whole can still name a program that requires a step.
  const reportNotes = (item: Item): void => {
    report(item, item.notes);
    item.children.forEach(reportNotes);
  };
  const visit = (item: Item): void => {
    if (!item.isClaimed) return report(item, [[UNKNOWN, "step"]]);
    if (item.losses.size > 0) return report(item, item.losses);
    const { used, unneeded = "" } = item;
    if (used === undefined) {
      account.unneeded.push({ item, shown: shown(item), why: unneeded });
      if (item.isOpaque) return reportNotes(item);
    } else {
      report(item, item.notes);
      const rest = item.args.filter((_, index) => !used.has(index));
      const words = isSecret(item) ? "a part" : quoted(rest);
      if (rest.length > 0) report(item, [[`${words} has no translation and was left out`, "step"]]);
    }
    item.children.forEach(visit);
  };
  roots.forEach(visit);
  return account;
}

/** The position and the text of an item, without passwords. */
export function shown(item: Item): string {
  const { name, place, form } = item;
  const args = isSecret(item) ? ["…"] : item.args;
  const words = form === "statement" ? [name, ...args] : [`${name}=${args.join(" ")}`];
  let owner = item.parent;
  while (owner !== undefined && owner.subject === undefined) owner = owner.parent;
  const of = owner === undefined || item.subject !== undefined ? "" : ` of ${owner.subject}`;
  return `${place.file}:${place.line}, ${quoted(words)}${of}`;
}

function isSecret(item: Item): boolean {
  return item.isSecret || item.args.length > 0 && isSecretName(item.name);
}

function quoted(words: readonly string[]): string {
  const text = words.join(" ").slice(0, 10 * MAX_SHOWN).replace(
    /(?<![\w-])([\w-]+)=\S+/g,
    (whole, name) => isSecretName(name) ? `${name}=…` : whole,
  );
  return JSON.stringify(text.length > MAX_SHOWN ? `${text.slice(0, MAX_SHOWN)}…` : text);
}

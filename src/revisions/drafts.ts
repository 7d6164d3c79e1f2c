/** The line by which a draft names its base, and the changes that an outdated draft would undo. */
import { listed } from "../base/format.ts";
import { missedKeys, undoneKeys } from "./changes.ts";
import { type Revision, shortHash, titleOf } from "./revision.ts";

/** A configuration that is not the file of a node. */
export interface Draft {
  /** The revision that it was made from. Drafts of version 0.4.0 state only the number. */
  readonly base?: { readonly number: number; readonly hash?: string } | undefined;
  /** The draft includes the revisions with this source, whatever it now specifies. */
  readonly source?: string | undefined;
}

/** Version 0.4.0 ignores what follows the full stop. */
const BASE_LINE = /^# This draft is based on revision (\d+)\.(?: Hash: ([\da-f]{12}))?.*\r?\n/m;

/** The text of a revision, with the line by which `apply` recognizes an outdated draft. */
export function draftOf({ number, hash, text }: Revision): string {
  return `# This draft is based on revision ${number}. Hash: ${shortHash(hash)}\n` +
    splitDraft(text).text;
}

/** Separates a draft from the revision that it was made from. */
export function splitDraft(draft: string): { text: string; base: Draft["base"] } {
  const [, number, hash] = BASE_LINE.exec(draft) ?? [];
  const base = number === undefined ? undefined : { number: Number(number), ...(hash && { hash }) };
  return { text: draft.replace(BASE_LINE, ""), base };
}

/**
 * Why a draft is outdated, or null. It must contain what has changed since its base. It may change a
 * key again that a draft with the same base has set, because that is usually its own earlier version.
 * Without a base, only the latest change counts.
 */
export function whyOutdated(
  text: string,
  { base, source }: Draft,
  all: readonly Revision[],
): string | null {
  const changes = all.filter((each) =>
    each.isApplied && each.undoes === undefined && each.goal === undefined &&
    !all.some(({ undoes }) => undoes === each.number)
  );
  const [latest] = changes;
  if (latest === undefined) return null;
  const last = changes.findLast((_, index) =>
    changes.slice(0, index + 1).every(({ hash }) => hash === latest.hash)
  )!;
  const origin = all.find(({ number, hash }) =>
    base?.hash ? shortHash(hash) === base.hash : number === base?.number
  );
  const own = all.find((each) => source !== undefined && each.source === source);
  const included = Math.max(origin?.number ?? 0, own?.number ?? 0);
  if (included >= last.number) return null;
  const undoing = (keys: readonly string[]) => `The draft would undo the change of ${listed(keys)}`;
  const texts = changes.map((each) => each.text);
  if (base === undefined) {
    const keys = undoneKeys(text, texts.slice(changes.indexOf(last)));
    return keys.length === 0 ? null : `${undoing(keys)} in ${titleOf(last)}`;
  }
  const count = changes.filter(({ number }) => number > included).length;
  const sibling = changes.slice(0, count).find((each) => base.hash && each.base === base.hash);
  const known = sibling ?? changes[count];
  const newer = `The draft is based on revision ${origin?.number ?? base.number}, but ` +
    `${titleOf(last)} is newer`;
  if (known === undefined) return missedKeys(text, text, latest.text).length > 0 ? newer : null;
  const keys = new Set([
    ...undoneKeys(text, texts.slice(0, count + 1), count),
    ...missedKeys(text, known.text, latest.text),
  ]);
  return keys.size === 0 ? null : `${newer}. ${undoing([...keys])}`;
}

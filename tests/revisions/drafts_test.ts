/** A draft names its base by content. */
import assert from "node:assert/strict";
import { draftOf, splitDraft, whyOutdated } from "../../src/revisions/drafts.ts";
import { digestOf, type Revision, shortHash } from "../../src/revisions/revision.ts";

const hashOf = (text: string) => digestOf(new TextEncoder().encode(text));
const BASE = "a=1\nb=1\nlist=[1]";
const base = { number: 1, hash: shortHash(hashOf(BASE)) };

/** The base and its successors, each of which replaces one part of its predecessor's text. */
function history(...edits: [from: string, to: string, more?: Partial<Revision>][]): Revision[] {
  const first = { number: 1, time: 0, hash: hashOf(BASE), text: BASE, files: [], isApplied: true };
  return edits.reduce<Revision[]>((all, [from, to, more]) => {
    const text = all[0]!.text.replace(from, to);
    return [{ ...first, number: all.length + 1, hash: hashOf(text), text, ...more }, ...all];
  }, [first]);
}

Deno.test("version 0.4.0 and this version read each other's drafts", () => {
  const draft = draftOf(history()[0]!);
  assert.deepEqual(splitDraft(draft), { text: BASE, base });
  assert.equal(draft.replace(/^# This draft is based on revision (\d+)\..*\r?\n/m, ""), BASE);
  const released = splitDraft(`# This draft is based on revision 1.\n${BASE}`);
  assert.deepEqual(released, { text: BASE, base: { number: 1 } });
  const all = history(["a=1", "a=2", { source: "host:/draft" }]);
  assert.equal(whyOutdated(BASE, { ...released, source: "host:/draft" }, all), null);
  assert.match(whyOutdated(BASE, released, all)!, /based on revision 1/);
});

// Breaks when a CI job cannot apply its draft again from another directory.
Deno.test("a draft that contains the later changes is not outdated", () => {
  const all = history(["a=1", "a=2", { base: base.hash }], ["b=1", "b=2"]);
  for (const text of ["a=2\nb=2\nlist=[1,2]", "a=3\nb=2\nlist=[1]"]) {
    assert.equal(whyOutdated(text, { base }, all), null, text);
  }
  const renumbered = { base: { ...base, number: 9 } };
  assert.equal(whyOutdated("a=5", renumbered, history()), null);
  assert.equal(
    whyOutdated(BASE, { base, source: "git" }, history(["1", "2", { source: "git" }])),
    null,
  );
});

// Breaks when an outdated draft silently reverts the work of a colleague.
Deno.test("a draft that lacks a later change is outdated", () => {
  const sibling = { base: base.hash };
  const cases: [text: string, history: Revision[], key: string][] = [
    ["a=1\nb=2\nlist=[1]", history(["a=1", "a=2", sibling]), "a"],
    ["a=2\nb=1\nlist=[1]", history(["a=1", "a=2", sibling], ["a=2", "a=3", sibling]), "a"],
    ["a=1\nb=2\nlist=[1]", history(["a=1", "a=2"], ["b=1", "b=2", sibling]), "a"],
    ["a=3\nb=1\nlist=[1]", history(["a=1", "a=2"]), "a"],
    ["a=1\nb=1\nlist=[1,3]", history(["[1]", "[1,2]", sibling]), "list"],
  ];
  for (const [text, all, key] of cases) {
    assert.ok(whyOutdated(text, { base }, all)?.endsWith(`change of ${key}`), text);
  }
  assert.ok(whyOutdated("a=7", { base }, history(["a=1", "a=2"]).slice(0, 1)), "the base is gone");
});

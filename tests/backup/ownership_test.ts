/** The judgement of a repository, given what the cluster remembers. */
import assert from "node:assert/strict";
import type { Listed } from "../../src/backup/folder.ts";
import { type Expectation, judgeRepository, sightingOf } from "../../src/backup/ownership.ts";
import { digestOf, MAX_SIGHTINGS, withSighting } from "../../src/wire/copy_memory.ts";
import { labelOf } from "./images.ts";

const place = digestOf("vault");
const NEW = {
  cluster: "web",
  node: "a",
  lineage: "one",
  place,
  seen: [],
  isShared: true,
  hasRecord: false,
};

function backup(
  id: number,
  lineage = "one",
  cluster = "web",
  snapshot = `${lineage}${id}`,
): Listed {
  const label = { ...labelOf(new Uint8Array()), id: snapshot };
  return { id, head: { cluster, lineage, snapshot: label, increments: 0 } };
}

const byPeer = sightingOf(backup(5), { place, node: "b" });
const seen = [byPeer];
const damaged = (id: number) => ({ id, head: null });

const CASES: Record<string, [Listed[], Partial<Expectation>, string?]> = {
  "a new location": [[], {}],
  "the backups of a released version": [[backup(1), backup(2, "one+x")], { hasRecord: true }],
  "the emptied repository of a released version": [[], { hasRecord: true }, "missing"],
  "an emptied repository that only the peer has seen": [[], { seen }, "missing"],
  "an older copy of the repository": [[backup(4)], { seen }, "missing"],
  "a repository that was filled again": [
    [backup(5, "one", "web", "new"), backup(6)],
    { seen },
    "missing",
  ],
  "a repository in which the remembered backup has expired": [[backup(9)], { seen }],
  "a repository whose newest manifest has decayed": [[backup(4, "old"), damaged(5)], { seen }],
  "an unknown repository without a readable manifest": [[damaged(1)], {}, "foreign"],
  "the repository of a cluster with the same name": [[backup(1, "two")], {}, "foreign"],
  "the repository of the original of a renamed clone": [
    [backup(1)],
    { cluster: "test" },
    "foreign",
  ],
  "a repository that another cluster has taken over": [
    [backup(5), backup(6, "two")],
    { seen },
    "foreign",
  ],
  "the repository after a forced promotion of a stale replica": [[backup(7)], {
    seen,
    lineage: "two",
  }],
  "a node's own new directory": [[], { seen, isShared: false }],
  "a directory whose loss the peer has found": [[], {
    seen: [{ ...byPeer, problem: "missing" }],
    isShared: false,
  }, "missing"],
};

for (const [name, [backups, known, problem]] of Object.entries(CASES)) {
  Deno.test(`${name} counts as ${problem ?? "usable"}`, () => {
    const expected = { ...NEW, ...known };
    const sighting = judgeRepository(backups, expected);
    assert.equal(sighting.problem, problem);
    // Breaks when recording a result changes the next one.
    const next = withSighting({ version: 1, seen: expected.seen }, sighting)!;
    assert.equal(
      withSighting(next, judgeRepository(backups, { ...expected, seen: next.seen })),
      null,
    );
  });
}

Deno.test("the memory of many destinations stays small enough for the superblock", () => {
  let memory;
  for (let index = 0; index < 20; index++) {
    memory = withSighting(memory, { ...byPeer, place: digestOf(`${index}`), problem: "missing" })!;
  }
  assert.equal(memory!.seen.length, MAX_SIGHTINGS);
  assert.ok(JSON.stringify(memory).length < 512);
});

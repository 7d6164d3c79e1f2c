/** The pure parts of the soak test. */
import assert from "node:assert/strict";
import { growing, type Usage } from "./checkers/agents.ts";
import { disagreement } from "./checkers/agreement.ts";
import { WAYS } from "./features/ways.ts";
import { ACTIONS, FEATURES } from "./features/table.ts";
import { dataOf, flawOf, imageAfter, offsetOf, SLOTS } from "./history.ts";
import { unplanned } from "./observation.ts";
import { drawPlan } from "./plan.ts";

Deno.test("an image must be the content of the volume at one permitted moment", () => {
  // Breaks when a stale, late or mixed image passes as a snapshot.
  const image = imageAfter(700);
  assert.equal(flawOf(image, 700, 700), undefined);
  assert.match(flawOf(image, 701, 702)!, /newest write is 700/);
  assert.match(flawOf(image, 698, 699)!, /newest write is 700/);
  image.set(dataOf(650 - SLOTS), offsetOf(650));
  assert.match(flawOf(image, 700, 700)!, /must have write 650/);
});

Deno.test("steady growth of any quantity is a leak, but peaks and a filling cache are not", () => {
  // Breaks when a quantity is not checked, or when a warming heap is reported.
  const idle: Usage = {
    memoryMiB: 0,
    descriptors: 0,
    threads: 0,
    processes: 0,
    cgroups: 0,
    files: 0,
    filesMiB: 0,
  };
  for (const key of Object.keys(idle)) {
    const judge = (value: (round: number) => number) =>
      growing(Array.from({ length: 30 }, (_, round) => ({ ...idle, [key]: value(round) })));
    assert.deepEqual(judge((round) => 5 * round), [key]);
    assert.deepEqual(judge((round) => 50 * Math.min(round, 8)), []);
    assert.deepEqual(judge((round) => round % 2 * 50 * round), []);
  }
});

Deno.test("a plan excuses one interruption of each resource that it lists", () => {
  // Breaks when a listed resource excuses the rest of its group, or may restart twice.
  const sign = (id: string) => ({ subject: id, text: "ended", causes: [id] });
  const judge = (...ids: string[]) =>
    unplanned(ids.map(sign), [{ group: "web", resources: ["process:b"] }]);
  assert.deepEqual(judge("process:b"), []);
  assert.deepEqual(judge("process:a", "process:b"), ["process:a ended"]);
  assert.deepEqual(judge("process:b", "process:b"), ["process:b ended again"]);
});

Deno.test("plans follow from the seed, use every action, and can spare the agents", () => {
  // Breaks when two features use one name for their actions, or a kept agent would be fenced.
  const ways = Object.keys(WAYS).length;
  const draw = (keepAgents: boolean) =>
    Array.from(
      { length: 100 },
      (_, round) =>
        drawPlan({ seed: 1, mode: "fencing", keepAgents, only: [], changes: 1, ways }, round),
    );
  assert.deepEqual(draw(false), draw(false));
  const used = new Set(draw(false).flatMap(({ entries }) => entries.map(({ action }) => action)));
  assert.deepEqual(
    [...used].sort(),
    FEATURES.flatMap((it) => Object.keys(it.actions ?? {})).sort(),
  );
  for (const { deliveries } of draw(false)) {
    assert.deepEqual(deliveries.map(({ way }) => way).sort(), Object.keys(WAYS).sort());
  }
  for (const { entries, cutsPower, deliveries } of draw(true)) {
    assert.ok(!deliveries.some(({ way, fault }) => way.startsWith("restart") || fault));
    const actions = entries.map(({ action }) => ACTIONS[action]!);
    assert.ok(!cutsPower && !actions.some((it) => it.endsAgent || it.partitions));
  }
});

Deno.test("histories agree if each number has one meaning, and only apply must fill their gaps", () => {
  // Each letter is the hash of the revision at that position. The last revision is the current one.
  const judge = (complete: boolean, ...nodes: string[]) =>
    disagreement(
      nodes.map((hashes) =>
        [...hashes].map((hash, number) => (
          { number, hash, state: number === hashes.length - 1 ? "current" : "replaced" }
        )).filter(({ hash }) => hash !== " ")
      ),
      "c",
      complete,
    );
  assert.equal(judge(true, "abc", "abc"), undefined);
  assert.equal(judge(false, "abc", "a c"), undefined);
  assert.match(judge(true, "abc", "a c")!, /lacks revision 1/);
  assert.match(judge(false, "abc", "axc")!, /revision 1 has two meanings/);
  assert.match(judge(false, "abc", "ac")!, /current numbers differ/);
  assert.match(judge(false, "ab", "ab")!, /differs from the files/);
});

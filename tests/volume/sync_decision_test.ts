import assert from "node:assert/strict";
import {
  HISTORY_LENGTH,
  sharedWithPeer,
  trackedFrom,
  withGeneration,
} from "../../src/volume/history/generations.ts";
import { decideSync, type SyncSide } from "../../src/volume/history/sync_decision.ts";
import type { Generations } from "../../src/wire/link_frames.ts";

const IDS = ["", "1", "2", "3", "4"] as const;
const HISTORIES: readonly (readonly string[])[] = [[], ["1"], ["2"], ["3"], ["1", "2"]];

function* sides(currents: readonly string[]): Generator<SyncSide> {
  for (const current of currents) {
    for (const bitmap of IDS) {
      for (const history of HISTORIES) {
        for (const dirtyBlocks of [0, 3]) {
          for (const inconsistent of [false, true]) {
            yield {
              generations: { current, bitmap, history },
              dirtyBlocks,
              inconsistent,
              blank: false,
            };
          }
        }
      }
    }
  }
}

Deno.test("the sync decision keeps its invariants for all combinations of generations and flags", () => {
  const targets = [...sides(["1", "2", "3"])];
  let seen = 0;
  const outcomes = new Set<string>();
  // The ids are interchangeable, so one current generation is enough for the source.
  for (const source of sides(["1"])) {
    for (const plain of targets) {
      for (const blank of [false, true]) {
        for (const bound of [false, true]) {
          const target = { ...plain, blank };
          const { outcome, reason } = decideSync(source, target, bound);
          const s = source.generations;
          const t = target.generations;
          const what = JSON.stringify({ source, target, bound, outcome });
          seen++;
          outcomes.add(outcome);
          assert.ok(reason.length > 0);
          if (source.inconsistent) {
            assert.equal(outcome, "unrelated", what);
            continue;
          }
          const tracked = bound && (s.current === t.current || s.bitmap === t.current);
          if (source.dirtyBlocks > 0 || target.dirtyBlocks > 0) {
            assert.notEqual(outcome, "none", `dirty blocks need a resync: ${what}`);
          }
          if (tracked) assert.ok(outcome === "none" || outcome === "bitmap", what);
          else assert.ok(outcome !== "none" && outcome !== "bitmap", what);
          if (outcome === "split-brain" || outcome === "unrelated") {
            assert.ok(!target.blank && !target.inconsistent, `nothing to lose: ${what}`);
            assert.ok(!s.history.includes(t.current), `the target is merely older: ${what}`);
          }
          const apart = t.bitmap !== "" && (t.bitmap === s.current || t.bitmap === s.bitmap);
          const older = s.history.includes(t.current) || t.current === s.current ||
            t.current === s.bitmap;
          if (apart && !older && !target.blank && !target.inconsistent) {
            assert.equal(outcome, "split-brain", `the target has diverged: ${what}`);
          }
        }
      }
    }
  }
  assert.equal(seen, 100 * 300 * 4);
  assert.deepEqual([...outcomes].sort(), ["bitmap", "full", "none", "split-brain", "unrelated"]);
});

Deno.test("the last shared generation is kept through new generations until the peer rejoins", () => {
  const first: Generations = { current: "1", bitmap: "", history: [] };
  const second = withGeneration(first, "2");
  assert.deepEqual(second, { current: "2", bitmap: "1", history: ["1"] });
  const third = withGeneration(second, "3");
  assert.equal(third.bitmap, "1");
  assert.deepEqual(third.history, ["2", "1"]);
  assert.equal(withGeneration(third, "3"), third);
  assert.deepEqual(sharedWithPeer(third), { current: "3", bitmap: "", history: ["2", "1"] });
  assert.equal(sharedWithPeer(first), first);
  assert.equal(trackedFrom(third, "9").bitmap, "9");
  let many = first;
  for (let i = 10; i < 40; i++) many = withGeneration(many, String(i));
  assert.equal(many.history.length, HISTORY_LENGTH);
});

Deno.test("a peer that has missed 100 generations is not mistaken for a split brain", () => {
  const old = Array.from({ length: 2 * HISTORY_LENGTH }, (_, i) => `old ${i}`);
  let source: Generations = { current: "left", bitmap: "", history: old.slice(0, HISTORY_LENGTH) };
  for (let i = 0; i < 100; i++) source = withGeneration(source, `${i}`);
  const side = { dirtyBlocks: 1, inconsistent: false, blank: false };
  // The peer may have the last shared generation, the one before it, or the one after it.
  for (
    const [current, outcome] of [["left", "bitmap"], ["old 0", "full"], ["0", "full"]] as const
  ) {
    const target = { ...side, generations: { current, bitmap: "", history: old.slice(1, 3) } };
    assert.equal(decideSync({ ...side, generations: source }, target, true).outcome, outcome);
  }
  assert.equal(source.history.length, HISTORY_LENGTH);
  assert.equal(source.history[0], "98");
});

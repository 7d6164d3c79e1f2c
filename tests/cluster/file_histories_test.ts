/**
 * Edits of the configuration file in every order, and from every state of the groups. All cases are
 * judged by the same rules: no resource runs twice, no replica that lacks writes is served, and the
 * groups run once all nodes have the same file.
 */
import assert from "node:assert/strict";
import type { Config } from "../../src/config/types.ts";
import { DEADTIME, makeConfig } from "./configs.ts";
import {
  assertRuns,
  EDITS,
  renamed,
  restartAll,
  rollOut,
  watched,
  withJob,
  withoutVolume,
} from "./file_edits.ts";
import { execute, stopAgent, submit } from "./operator.ts";

const PLAIN = makeConfig();
const FILES: readonly Config[] = [
  PLAIN,
  renamed(PLAIN),
  withoutVolume(PLAIN),
  { ...withoutVolume(renamed(PLAIN)), hash: "renamed, no volume" },
];

Deno.test("the group runs after any two edits of its name and its volume, and their rollback", () => {
  for (const first of FILES.slice(1)) {
    for (const second of FILES.filter((each) => each !== PLAIN && each !== first)) {
      const world = watched(PLAIN);
      for (const next of [first, second, PLAIN]) {
        rollOut(world, next, ["w", "b", "a"]);
        assertRuns(world, next, `at "${next.hash}" of "${first.hash}", "${second.hash}"`);
      }
    }
  }
});

Deno.test("no resource runs twice if the other nodes are reconfigured while a sole owner is unreachable", () => {
  for (const edit of Object.values(EDITS)) {
    const [before, after] = edit({});
    for (const restarted of [[], ["w"]]) {
      const world = watched(before);
      stopAgent(world, "b");
      world.run(DEADTIME);
      world.cut("a", ["b", "w"]);
      world.copy(after, ["b"]);
      world.start("b");
      rollOut(world, after, restarted);
      world.run(10 * DEADTIME);
      world.heal();
      rollOut(world, after, ["w", "a"].filter((node) => !restarted.includes(node)));
      assertRuns(world, after, `with the file ${after.hash}`);
    }
  }
});

Deno.test("no resource runs twice when stopped groups start simultaneously under different configurations", () => {
  const files = [withJob("web", { volume: false }), withJob("app", { volume: false })] as const;
  for (const edited of [["a"], ["b"], ["b", "w"]]) {
    for (let seed = 1; seed <= 6; seed++) {
      const world = watched(files[0], { seed });
      for (const group of ["web", "app"]) execute(world, "w", { type: "stop", group });
      rollOut(world, files[1], edited);
      submit(world, "a", { type: "start", group: "web" });
      submit(world, "b", { type: "start", group: "app" });
      world.run(DEADTIME);
      assertRuns(world, files[0], `with the edit on ${edited} and seed ${seed}`);
    }
  }
});

Deno.test("a rollback serves no stale replica, at whichever step of a rename a server has failed", () => {
  for (const returning of [["a", "b", "w"], ["b", "w"]]) {
    for (let step = 0, isOver = false; !isOver; step++) {
      const world = watched(PLAIN);
      world.allowDataLoss();
      restartAll(world, renamed(PLAIN), ["a", "b", "w"]);
      const votes = () => world.node("b").voterLog.filter(({ kind }) => kind === "accept").length;
      // A step is a value that b accepts, or the start of the first change under the new name.
      const [before, www] = [votes(), world.node("a").state!.registers.get("group:www")!];
      let hasBegun = false;
      world.watch = () => {
        hasBegun ||= Boolean(www.attempt?.change);
        if (hasBegun && votes() - before >= step && world.node("b").agent) world.crash("b");
      };
      world.run(8 * DEADTIME);
      isOver = world.node("b").agent !== null;
      // Without a failure of b, or if the new name never ran, the replica on b is as good as a's.
      const isStale = !isOver && world.owner("www") === "a";
      world.watch = () => assert.ok(!isStale || world.owner() !== "b", `step ${step}`);
      restartAll(world, PLAIN, returning);
      world.run(8 * DEADTIME);
      if (returning.includes("a")) assertRuns(world, PLAIN, `after step ${step}`);
    }
  }
});

/** The procedures of the manual fit the long test that follows them, `tests/services/manual_test.ts`. */
import assert from "node:assert/strict";
import { allProcedures, proceduresIn } from "../guides/procedures.ts";
import { instructionsOf, type Play } from "../services/manual/play.ts";
import { NOT_PLAYED, PLAYS } from "../services/manual/plays.ts";
import { textOf } from "../../tools/source_tree.ts";
import { PAGES } from "./pages.ts";

Deno.test("every numbered procedure is either followed by the long test or has a reason", () => {
  // Breaks when a procedure is added or renamed without an entry in tests/services/manual/plays.ts.
  const unplayed = [...allProcedures().keys()]
    .filter((name) => PLAYS.every(({ procedure }) => procedure !== name));
  assert.deepEqual(unplayed.sort(), Object.keys(NOT_PLAYED).sort());
});

Deno.test("the long test can perform every step of its procedures", () => {
  for (const play of PLAYS) assert.notEqual(instructionsOf(play).length, 0, play.procedure);
});

Deno.test("a step gets its commands and its host from the page, or is rejected", () => {
  const read = (text: string, steps: Play["steps"] = {}) => () =>
    instructionsOf({ procedure: "", steps }, proceduresIn("p", `## H\n\n${text}\n`).get("p: H"))
      .map(({ on, commands }) => `${on}: ${commands}`);
  const text = "1. On node2, run `a` and\n   then `b`.\n2. Check `c`:\n\n   ```sh\n   d\n   ```";
  assert.deepEqual(read(text)(), ["node2: a,b", "node2: d"]);
  assert.throws(read("1. On node1, repair it."), /cannot perform/);
  assert.throws(read("1. On the router, run `a` on node1."), /does not know the host/);
  assert.throws(read("1. Run `a`.", { "a former step": {} }), /does not identify/);
  assert.throws(read("1. Run `a`.", { Run: { omits: { b: "" } } }), /has no command/);
});

Deno.test("no procedure mounts anything on a directory that may contain the mounts of groups", () => {
  // The NFS guide mounts on a client.
  for (const page of PAGES.filter((each) => each !== "docs/guides/nfs.md")) {
    assert.doesNotMatch(textOf(page), /(^ *|`)mount [^`\n]* \/(mnt|media)(`|$)/m, page);
  }
});

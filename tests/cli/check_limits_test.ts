/** `bascule check` enforces the limits of a cluster's size. */
import assert from "node:assert/strict";
import { withIdleVolumes } from "../config/sample.ts";
import { withDirectory } from "../status/fixtures.ts";
import { bascule } from "./program.ts";

withDirectory("check refuses too many volumes, even if no group uses them", async (directory) => {
  const file = `${directory}/bascule.toml`;
  await Deno.writeTextFile(file, withIdleVolumes(201));
  const [code, out, err] = await bascule("check", "-c", file);
  assert.deepEqual([code, out], [2, ""]);
  assert.match(err, /has 201 volumes, but the limit is 200/);
});

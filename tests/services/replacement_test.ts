/** A bare machine takes the place of a dead server that had Debian's services. */
import assert from "node:assert/strict";
import { basculeExecutable } from "../executable.ts";
import { long } from "../long.ts";
import { skippedFor } from "../needs.ts";
import { runApart, soakMissing } from "../soak/launch.ts";
import { bareRoot } from "./table.ts";

const TIMEOUT_MS = 30 * 60_000;
const test = long(skippedFor(soakMissing()));

test("one command replaces a dead data node, whose services then pass a drill", async () => {
  // Breaks when the machine lacks an account, a package or a later edit, or the services are interrupted.
  const settings = { debian: await bareRoot(), executable: await basculeExecutable() };
  const program = `${import.meta.dirname}/replacement.ts`;
  const failure = await runApart(program, settings, AbortSignal.timeout(TIMEOUT_MS));
  assert.ok(failure === "", failure);
});

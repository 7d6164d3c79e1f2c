/** The transcript in the README, on whole machines. */
import assert from "node:assert/strict";
import { basculeExecutable } from "../executable.ts";
import { long } from "../long.ts";
import { skippedFor } from "../needs.ts";
import { runApart, soakMissing } from "../soak/launch.ts";
import { bareRoot } from "./table.ts";

const TIMEOUT_MS = 20 * 60_000;
const test = long(skippedFor(soakMissing()));

test("the commands of the README's transcript print the lines that it shows", async () => {
  // Breaks when a command or its output changes, and the README is not updated.
  const settings = { debian: await bareRoot(), executable: await basculeExecutable() };
  const program = `${import.meta.dirname}/transcript.ts`;
  const failure = await runApart(program, settings, AbortSignal.timeout(TIMEOUT_MS));
  assert.ok(failure === "", failure);
});

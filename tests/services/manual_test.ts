/** The procedures of the manual, on one cluster that `bascule add` has made. */
import assert from "node:assert/strict";
import { basculeExecutable } from "../executable.ts";
import { long } from "../long.ts";
import { skippedFor } from "../needs.ts";
import { runApart, soakMissing } from "../soak/launch.ts";
import { bareRoot } from "./table.ts";

const TIMEOUT_MS = 60 * 60_000;
const test = long(skippedFor(soakMissing()));

test("the procedures work as written, and lose only the writes that they discard", async () => {
  // Breaks when a step fails, interrupts a service that must keep running, or leaves a problem.
  const settings = { debian: await bareRoot(), executable: await basculeExecutable() };
  const program = `${import.meta.dirname}/manual/main.ts`;
  const failure = await runApart(program, settings, AbortSignal.timeout(TIMEOUT_MS));
  assert.ok(failure === "", failure);
});

test("a package that migrates its data is upgraded with the steps that update prints", async () => {
  // Breaks when a changed conffile stops the manual's example, or a printed step fails or loses data.
  const settings = { debian: await bareRoot(), executable: await basculeExecutable() };
  const program = `${import.meta.dirname}/manual/migration.ts`;
  const failure = await runApart(program, settings, AbortSignal.timeout(TIMEOUT_MS));
  assert.ok(failure === "", failure);
});

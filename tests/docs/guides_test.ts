/**
 * The how-to guides have the form that lets tests follow them, and their configurations are valid.
 * Their command lines are parsed in `examples_test.ts`.
 */
import assert from "node:assert/strict";
import { parseConfig } from "../../src/config/parse.ts";
import { configurationsOf } from "../guides/configurations.ts";
import { guideText, stepsOf } from "../guides/steps.ts";
import { DEBIAN } from "../lab/debian.ts";
import { guidesOn } from "../lab/trials/guides.ts";
import { PAGES } from "./pages.ts";

const NAMES = PAGES.flatMap((page) => /^docs\/guides\/(.*)\.md$/.exec(page)?.[1] ?? []).filter((
  name,
) => name !== "setup");

Deno.test("every code block of a guide belongs to a step that the lab follows", () => {
  // Breaks when a guide is added without a trial, or shows a command that no test would run.
  assert.ok(NAMES.length >= 5);
  for (const name of NAMES) {
    const scripts = stepsOf(guideText(name)).filter((step) => "script" in step);
    assert.equal(scripts.length, guideText(name).match(/^ *```/gm)!.length / 2, name);
    if (name === "bgp") continue; // It needs no kernel of its own, so tests/e2e follows all of it.
    assert.ok(guidesOn(DEBIAN[12]).some((trial) => trial.name.startsWith(`guide-${name}`)), name);
  }
});

Deno.test("every step of the common setup is part of a guide", () => {
  const titlesOf = (name: string) => stepsOf(guideText(name)).map(({ title }) => title);
  const followed = NAMES.flatMap(titlesOf);
  assert.deepEqual(titlesOf("setup").filter((title) => !followed.includes(title)), []);
});

Deno.test("a step without a host, or with several commands, is rejected", () => {
  const step = (title: string, command: string) => () =>
    stepsOf(`1. ${title}:\n\n   \`\`\`sh\n   ${command}\n   \`\`\`\n`);
  assert.equal(step("On node1, look", "ls")().length, 1);
  assert.throws(step("Look", "ls"), /hosts/);
  assert.throws(step("On node1, look", "ls\n   ls"), /one command/);
  assert.throws(step("On node1, wait until it works", "bascule status"), /what to wait for/);
});

Deno.test("the configurations of the guides have neither errors nor warnings", () => {
  // The group of this guide is written by "bascule add".
  for (const name of NAMES.filter((each) => each !== "any-service")) {
    const files = configurationsOf(name);
    assert.notEqual(files.length, 0, `${name} has no configuration`);
    assert.match(files.at(-1)!, /^endpoint = /m, name);
    for (const file of files) assert.deepEqual(parseConfig(file, name).problems, [], name);
  }
});

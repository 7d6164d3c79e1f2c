/**
 * The how-to guides have the form that lets tests follow them, and their configurations are valid.
 * Their command lines are parsed in `examples_test.ts`.
 */
import assert from "node:assert/strict";
import { parseConfig } from "../../src/config/parse.ts";
import { guideText, stepsOf } from "../guides/steps.ts";
import { DEBIAN } from "../lab/debian.ts";
import { guidesOn } from "../lab/trials/guides.ts";
import { blocksOf, PAGES } from "./pages.ts";

const NAMES = PAGES.flatMap((page) => /^docs\/guides\/(.*)\.md$/.exec(page)?.[1] ?? []);

Deno.test("every code block of a guide belongs to a step that the lab follows", () => {
  // Breaks when a guide is added without a trial, or shows a command that no test would run.
  assert.ok(NAMES.length >= 5);
  for (const name of NAMES) {
    const scripts = stepsOf(guideText(name)).filter((step) => "script" in step);
    assert.equal(scripts.length, blocksOf(`docs/guides/${name}.md`).length, name);
    assert.ok(guidesOn(DEBIAN[12]).some((trial) => trial.name.startsWith(`guide-${name}`)), name);
  }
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
  for (const name of NAMES) {
    const page = `docs/guides/${name}.md`;
    let file = "";
    for (const { text } of blocksOf(page).filter(({ language }) => language === "toml")) {
      // A block is either a complete file, or replaces the group of the file before it.
      file = text.startsWith("[groups.") ? file.replace(/^\[groups\.[^]*/m, "") + text : text;
      assert.deepEqual(parseConfig(file, page).problems, [], page);
    }
    assert.notEqual(file, "", `${page} has no configuration`);
  }
});

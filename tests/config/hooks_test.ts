import assert from "node:assert/strict";
import { diffLines } from "./diff_lines.ts";
import { configOf, problemsOf, SAMPLE } from "./sample.ts";

const withHook = (keys: string) => `${SAMPLE}[hooks]\nh = { ${keys} }\n`;

Deno.test("configuration: a hook that could never run is an error", () => {
  for (
    const [keys, message] of [
      ['on = ["master"]', /"master" is not a valid value; write "active" or/],
      ["on = []", /the array of events is empty/],
      ['on = ["active"], groups = ["wep"]', /there is no group "wep".*web/],
      ['on = ["active"], nodes = ["c"]', /there is no node "c"/],
      ['on = ["active"], volumes = ["data"]', /only selects problems/],
      ['on = ["problem"], problems = ["splitbrain"]', /no problem "splitbrain".*split-brain/],
      ['on = ["problem"], problems = ["slow-votes"]', /never an alarm/],
    ] as const
  ) assert.match(problemsOf(withHook(`${keys}, command = ["/h"]`)).join(), message);
  assert.match(problemsOf(withHook('on = ["fault"], command = ["h"]')).join(), /not an absolute/);
});

Deno.test("configuration: hooks change without a restart, and their arguments stay hidden", () => {
  const [old, next] = ["one", "two"].map((secret) =>
    configOf(withHook(`on = ["active"], command = ["/h", "${secret}"]`))
  );
  assert.deepEqual(diffLines(old!, next!, "a"), {
    live: ['hooks.h.command differs in a hidden value: ["/h","…"]'],
    restart: [],
    refused: [],
  });
  assert.equal(configOf(`${SAMPLE}[hooks]\n`).hash, configOf(SAMPLE).hash);
});

import assert from "node:assert/strict";
import { diffLines } from "./diff_lines.ts";
import { configOf, problemsOf, SAMPLE } from "./sample.ts";

const withPower = (keys: string) => `${SAMPLE}[power]\n${keys}\n`;
const idsOf = (ups: string) =>
  Object.entries(configOf(withPower(`ups = ${ups}`)).power!.ups)
    .map(([node, all]) => `${node}: ${all.map(({ id }) => id).join(" ")}`);

Deno.test("nodes share a UPS if they have the same address for it, unless that is loopback", () => {
  assert.ok(!("power" in configOf(SAMPLE)));
  assert.deepEqual(idsOf('"u@Nut.example"'), ["a", "b", "w"].map((it) => `${it}: u@nut.example`));
  assert.deepEqual(idsOf('"u@localhost"'), ["a: u@a", "b: u@b", "w: u@w"]);
  assert.deepEqual(idsOf('{ a = ["u@[2001:DB8::1]:3493", "v@127.0.0.1:99"], b = "u@[::1]" }'), [
    "a: u@[2001:db8::1] v@a:99",
    "b: u@b",
  ]);
});

Deno.test("each mistake in [power] is one error", () => {
  const mistakes: [string, RegExp][] = [
    ["", /add ups = /],
    ['ups = "rack"', /NAME@HOST/],
    ['ups = "rack@h:0"', /NAME@HOST/],
    ['ups = "ra ck@h"', /NAME@HOST/],
    ["ups = {}", /empty/],
    ["ups = []", /empty/],
    ['ups = ["u@h", "u@h:3493"]', /twice/],
    ['ups = { nobody = "u@h" }', /no node nobody/],
    ['ups = "u@h"\nuser = "bascule"', /both user and password_file/],
    ['ups = "u@h"\npassword = "SECRET"', /unknown key/],
    ['ups = "u@h"\naction = "power-cycle"', /add user and password_file/],
    ['ups = "u@h"\npower_cycle_command = "a\\nb"', /one word/],
    ['ups = "u@h"\npoll_interval = "1m"', /at most "30s"/],
    ['ups = "u@h"\nunreachable_timeout = "1s"', /minimum is 4s/],
    ['ups = "u@h"\nshutdown_charge = 101', /between 0 and 100/],
  ];
  for (const [keys, error] of mistakes) {
    const problems = problemsOf(withPower(keys));
    assert.equal(problems.length, 1, `${keys}: ${problems.join("\n")}`);
    assert.match(problems[0]!, error);
    assert.doesNotMatch(problems[0]!, /SECRET/);
  }
});

Deno.test("changes in [power] apply immediately", () => {
  const [before, after] = ['"u@h"', '"u@h"\nshutdown_runtime = "5m"'].map((it) =>
    configOf(withPower(`ups = ${it}`))
  );
  assert.deepEqual(diffLines(before!, after!, "a"), {
    live: ['power.shutdown_runtime was "3m", becomes "5m"'],
    restart: [],
    refused: [],
  });
  assert.match(diffLines(before!, configOf(SAMPLE), "a").live[0]!, /^power.ups was .*u@h:3493/);
});

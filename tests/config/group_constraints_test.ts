import assert from "node:assert/strict";
import { parseConfig } from "../../src/config/parse.ts";
import { configOf, edited } from "./sample.ts";

/** Returns the sample configuration with one additional group (g0, g1, …) for each of `lines`. */
function withGroups(lines: readonly string[]): string {
  return edited() +
    lines.map((line, n) => `\n[groups.g${n}]\n${line}\nresources = ["ip:192.0.2.${100 + n}/24"]\n`)
      .join("");
}

Deno.test("constraints can be mutual, and an empty list does not change the hash", () => {
  const { groups: [, first] } = configOf(withGroups([
    'after = ["web", "g1"]\ntogether_with = ["web"]\nnever_with = ["g1"]',
    'never_with = ["g0"]',
  ]));
  assert.deepEqual([first!.after, first!.togetherWith, first!.neverWith], [["web", "g1"], ["web"], [
    "g1",
  ]]);
  assert.equal(configOf(withGroups(["after = []"])).hash, configOf(withGroups([""])).hash);
});

Deno.test("an unsatisfiable constraint causes one error at the offending entry", () => {
  const together = 'together_with = ["web"]';
  const cases: [string[], RegExp][] = [
    [['after = ["wbe"]'], /g0\.after.*there is no group .*the groups are web, g0/],
    [['never_with = ["g0"]'], /g0 cannot refer to itself/],
    [['after = ["web", "web"]'], /web is listed twice/],
    [
      ['after = ["g1"]', 'after = ["g2"]', 'after = ["g0"]'],
      /g2\.after.*g2 after g0 after g1 after g2 is a cycle/,
    ],
    [[together, `${together}\nnever_with = ["g0"]`], /g1\.never_with.*separates g0 and g1/],
    [
      ['never_with = ["web"]', 'never_with = ["web", "g0"]'],
      /could never all run at the same time \(web on a or b;/,
    ],
    [Array(8).fill(together), /g7.*link 9 groups/],
  ];
  for (const [lines, said] of cases) {
    const { problems } = parseConfig(withGroups(lines), "bascule.toml");
    const errors = problems.filter(({ severity }) => severity === "error");
    assert.equal(errors.length, 1, JSON.stringify(errors));
    assert.match(JSON.stringify(errors[0]), said);
  }
});

/** The packages, with the real executable, against the policy checkers of their distributions. */
import assert from "node:assert/strict";
import { buildExecutable, NATIVE } from "../../tools/compile/build.ts";
import { FORMATS } from "../../tools/package/formats.ts";
import { textOf } from "../../tools/source_tree.ts";
import { long } from "../long.ts";
import { testWhere } from "../shell.ts";

Deno.test("each lintian override names one file and gives its reason", () => {
  const text = textOf("tools/package/debian/lintian-overrides");
  assert.match(text, /^((# .*\n)+bascule: [a-z-]+ [^*\n]*\[[^*\]\n]+\]\n)+$/);
});

// Packing and checking 100 MB takes about 40 s of processor time.
for (const [linter, format] of [["lintian", FORMATS.deb], ["rpmlint", FORMATS.rpm]] as const) {
  const test = testWhere.bind(null, `which dpkg ${linter}`);
  long(test)(`${linter} finds no error or warning`, async (dir) => {
    const { executable } = await buildExecutable(NATIVE, format);
    const release = { version: "1+2", date: new Date(), architecture: NATIVE, executable };
    const said = await format.lint!(await format.write(release, dir));
    assert.doesNotMatch(said, /(unused|mismatched)-override/);
  });
}

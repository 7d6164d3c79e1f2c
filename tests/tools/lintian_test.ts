/** The packages, with the real executable, against the policy checkers of their distributions. */
import assert from "node:assert/strict";
import { buildExecutable, NATIVE } from "../../tools/compile/build.ts";
import { FORMATS } from "../../tools/package/formats.ts";
import { textOf } from "../../tools/source_tree.ts";
import { testWhere } from "../shell.ts";
import { FULL } from "../size.ts";

Deno.test("each lintian override names one file and gives its reason", () => {
  const text = textOf("tools/package/debian/lintian-overrides");
  assert.match(text, /^((# .*\n)+bascule: [a-z-]+ [^*\n]*\[[^*\]\n]+\]\n)+$/);
});

// This runs only with BASCULE_FULL=1, because packing and checking 100 MB takes about 40 s of
// processor time.
if (FULL) {
  for (const [linter, format] of [["lintian", FORMATS.deb], ["rpmlint", FORMATS.rpm]] as const) {
    testWhere(`which dpkg ${linter}`, `${linter} finds no error or warning`, async (dir) => {
      const { executable } = await buildExecutable(NATIVE, format);
      const release = { version: "1+2", date: new Date(), architecture: NATIVE, executable };
      const said = await format.lint!(await format.write(release, dir));
      assert.doesNotMatch(said, /(unused|mismatched)-override/);
    });
  }
}

/** The Debian package, with the real executable, against Debian's policy checker. */
import assert from "node:assert/strict";
import { writePackage } from "../../tools/package/debian.ts";
import { NATIVE } from "../../tools/compile/build.ts";
import { textOf } from "../../tools/source_tree.ts";
import { basculeExecutable } from "../executable.ts";
import { ran, testWhere } from "../shell.ts";
import { FULL } from "../size.ts";

Deno.test("each lintian override names one file and gives its reason", () => {
  const text = textOf("tools/package/debian/lintian-overrides");
  assert.match(text, /^((# .*\n)+bascule: [a-z-]+ [^*\n]*\[[^*\]\n]+\]\n)+$/);
});

// This runs only with BASCULE_FULL=1, because packing and checking 100 MB takes about 40 s of
// processor time.
if (FULL) {
  testWhere("which dpkg lintian", "lintian finds no error or warning", async (dir) => {
    const executable = await Deno.readFile(await basculeExecutable());
    const release = { version: "1+2", date: new Date(), architecture: NATIVE, executable };
    const [code, said, errors] = await ran([
      ...["lintian", "--no-cfg", "--allow-root", "--display-info", "--fail-on", "error,warning"],
      await writePackage(release, dir),
    ]);
    assert.equal(code, 0, said + errors);
    assert.doesNotMatch(said, /(unused|mismatched)-override/);
  });
}

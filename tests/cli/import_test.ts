import assert from "node:assert/strict";
import { bascule } from "./program.ts";

const SAMPLES = new URL("../import/samples/", import.meta.url).pathname;

Deno.test("import reads what files include, and never overwrites one", async () => {
  const folder = await Deno.makeTempDir({ prefix: "bascule-import-" });
  try {
    const output = `${folder}/bascule.toml`;
    const run = () => bascule("import", `${SAMPLES}drbd9/drbd.conf`, "--output", output);
    assert.deepEqual(await run(), [
      0,
      `${output}: written. The comments at the top list the remaining manual steps\n`,
      "",
    ]);
    const text = await Deno.readTextFile(output);
    assert.match(text, /^# Imported from drbd\.conf, global_common\.conf, web\.res\./);
    assert.match(text, /\[volumes\.web-1\]/);
    const [code, , err] = await run();
    assert.equal(code, 1);
    assert.match(err, /already exists and was not changed\. Specify a different file/);

    await Deno.writeTextFile(`${folder}/drbd.conf`, 'include "none/*.res";\n');
    const [, , warning] = await bascule("import", `${folder}/drbd.conf`);
    assert.match(warning, /includes none\/\*\.res, but no such file exists/);

    // What an editor leaves beside a file that it has open.
    await Deno.mkdir(`${folder}/parts`);
    await Deno.symlink("nobody@nowhere", `${folder}/parts/.#a.conf`);
    await Deno.writeTextFile(`${folder}/parts/a.conf`, "vrrp_instance A {\n}\n");
    await Deno.writeTextFile(`${folder}/keepalived`, "global_defs {\n}\ninclude parts/*\n");
    const [, parts, none] = await bascule("import", `${folder}/keepalived`);
    assert.match(none, /^$/);
    assert.match(parts, /^\[groups\.A\]$/m);
    assert.doesNotMatch(parts, /node3/);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
});

Deno.test("import says which file it cannot read", async () => {
  assert.deepEqual(await bascule("import", "/nonexistent/ha.cf"), [
    2,
    "",
    "/nonexistent/ha.cf: cannot be read: no such file\n",
  ]);
});

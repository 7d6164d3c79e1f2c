import assert from "node:assert/strict";
import { shellLine } from "../../src/base/quote.ts";
import { errorsOf, REPORTED_STATEMENT } from "../import/importing.ts";
import { testUnless, whyNot } from "../needs.ts";
import { bascule } from "./program.ts";

const MAIN = new URL("../../main.ts", import.meta.url).pathname;
const SAMPLES = new URL("../import/samples/", import.meta.url).pathname;

Deno.test("import follows includes, and never overwrites its output file", async () => {
  const folder = await Deno.makeTempDir({ prefix: "bascule-import-" });
  try {
    const output = `${folder}/bascule.toml`;
    const run = () => bascule("import", `${SAMPLES}drbd9/drbd.conf`, "--output", output);
    const [status, out, summary] = await run();
    assert.deepEqual([status, out], [0, `${output}: written\n`]);
    const text = await Deno.readTextFile(output);
    assert.match(summary, /^READY AFTER \d+ STEPS: .*\nSTILL TO DO\n.*--verbose/s);
    assert.ok(text.replace(/^# ?/gm, "").startsWith(summary), "the file begins with the summary");
    assert.match(text, /^# Imported from drbd\.conf, global_common\.conf, web\.res\./m);
    assert.match(text, /\[volumes\.web-1\]/);
    const [code, , err] = await run();
    assert.equal(code, 1);
    assert.match(err, /already exists and was not changed\. Specify a different file/);

    await Deno.writeTextFile(`${folder}/drbd.conf`, 'include "none/*.res";\n');
    const [, , warning] = await bascule("import", `${folder}/drbd.conf`);
    assert.match(warning, /"include none\/\*\.res": no such file exists/);

    await Deno.writeTextFile(`${folder}/empty`, "vrrp_instance A {\n}\n");
    const [failure, , verdict] = await bascule("import", `${folder}/empty`, "-o", `${folder}/none`);
    assert.equal(failure, 1);
    assert.match(verdict, /^NOT REPLACEABLE: .*No configuration was written/s);
    await assert.rejects(Deno.stat(`${folder}/none`), Deno.errors.NotFound);

    // This imitates the lock file that an editor creates next to an open file.
    await Deno.mkdir(`${folder}/parts`);
    await Deno.symlink("nobody@nowhere", `${folder}/parts/.#a.conf`);
    await Deno.writeTextFile(
      `${folder}/parts/a.conf`,
      "vrrp_instance A {\r  virtual_ipaddress {\r    192.0.2.3/24\r  }\r}\r",
    );
    await Deno.writeTextFile(
      `${folder}/keepalived`,
      "global_defs {\nlvs_id x\n}\ninclude parts/*\n",
    );
    const [, parts, none] = await bascule("import", `${folder}/keepalived`, "--verbose");
    assert.match(parts, /NOT NEEDED/);
    assert.doesNotMatch(none, REPORTED_STATEMENT);
    assert.match(parts, /^\[groups\.A\]$/m);
    assert.doesNotMatch(parts, /node3/);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
});

Deno.test("import reports which file it cannot read", async () => {
  assert.deepEqual(await bascule("import", "/nonexistent/ha.cf"), [
    2,
    "",
    "/nonexistent/ha.cf: cannot be read: no such file\n",
  ]);
});

Deno.test("import takes missing values as options, and protects a password", async () => {
  const folder = await Deno.makeTempDir({ prefix: "bascule-import-" });
  try {
    const [old, output] = [`${folder}/old`, `${folder}/bascule.toml`];
    await Deno.writeTextFile(old, "node 1: a\nprimitive db mysql params test_passwd=sesame\n");
    const [status, , summary] = await bascule(
      ...["import", old, "-o", output, "--fence", "/usr/local/sbin/power"],
      ...["--server", "a=192.0.2.1", "--server", "b=192.0.2.2"],
    );
    assert.equal(status, 0, summary);
    assert.match(summary, /contains a password/);
    assert.doesNotMatch(summary, /sesame/);
    assert.equal((await Deno.stat(output)).mode! & 0o777, 0o600);
    assert.deepEqual(errorsOf(await Deno.readTextFile(output)), []);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
});

testUnless(
  whyNot(["script"]),
  "import prompts for missing values, and asks again after an invalid answer",
  async () => {
    const folder = await Deno.makeTempDir({ prefix: "bascule-import-" });
    try {
      const output = `${folder}/bascule.toml`;
      const files = ["ha.cf", "haresources", "drbd.conf"].map((name) => `${SAMPLES}2005/${name}`);
      const run = shellLine(Deno.execPath(), "run", "-A", MAIN, "import", ...files, "-o", output);
      const typed = shellLine("printf", "%s\n", "witness=x", "witness=192.0.2.9", "21474836992");
      const { code, stdout } = await new Deno.Command("sh", {
        args: ["-c", `${typed} | ${shellLine("script", "-qec", run, "/dev/null")}`],
      }).output();
      const screen = new TextDecoder().decode(stdout);
      assert.equal(code, 0, screen);
      assert.match(screen, /Enter a witness.*x is not an IP address.*Enter a witness.*Size of/s);
      const text = await Deno.readTextFile(output);
      assert.match(text, /^size = "20GiB"$/m);
      assert.deepEqual(errorsOf(text), []);
    } finally {
      await Deno.remove(folder, { recursive: true });
    }
  },
);

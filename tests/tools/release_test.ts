/** The record of the full set, and the release that requires it. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { NATIVE } from "../../tools/compile/architectures.ts";
import { FORMATS } from "../../tools/package/formats.ts";
import { checkRelease } from "../../tools/package/release_check.ts";
import { cleanCommit, FullRun } from "../../tools/test/full_runs.ts";
import { long } from "../long.ts";
import { sh, testWhere } from "../shell.ts";

const FILES = ["a_test.ts", "b_test.ts", "c_test.ts"];
const COMMIT = "git add -A && git -c user.name=test -c user.email=test@example.org " +
  "-c commit.gpgsign=false commit -qm test";

function checkoutTest(name: string, body: (dir: string) => Promise<void>): void {
  testWhere("which git", name, async (dir) => {
    await sh(dir, `git init -q . && echo /dist/ >.gitignore && ${COMMIT}`);
    await body(dir);
  });
}

async function record(dir: string, files: string[], passed = true, needs: string[] = []) {
  await new FullRun(dir, await cleanCommit(dir)).add({ files, passed, needs });
}

checkoutTest("a release needs a pass of every test file, from any number of runs", async (dir) => {
  await assert.rejects(checkRelease(dir, FILES), /3 of 3 test files have not passed/);
  await record(dir, ["a_test.ts", "b_test.ts"]);
  await record(dir, ["c_test.ts"], false);
  await assert.rejects(checkRelease(dir, FILES), /1 of 3 [^]*\n\.ci\/run --full c_test\.ts$/);
  await record(dir, ["c_test.ts"]);
  const [summary, ...warnings] = await checkRelease(dir, FILES);
  assert.match(summary!, /^All 3 test files have passed/);
  assert.deepEqual(warnings, ["Warning: c_test.ts has also failed on this commit."]);
});

checkoutTest("a file does not count for a release if it lacked root or a program", async (dir) => {
  // Breaks when a machine that skips most tests can authorize a release.
  await record(dir, FILES, true, ["root"]);
  await record(dir, FILES, true, ["qemu-io"]);
  await assert.rejects(checkRelease(dir, FILES), /3 of 3/);
  await record(dir, FILES, true, ["the nbd module"]);
  assert.match((await checkRelease(dir, FILES))[1]!, /need the nbd module did not run/);
  await record(dir, FILES);
  assert.equal((await checkRelease(dir, FILES)).length, 1);
});

checkoutTest("a run counts only for the unmodified commit on which it began", async (dir) => {
  const run = new FullRun(dir, await cleanCommit(dir));
  await run.add({ files: ["a_test.ts"], passed: true, needs: [] });
  await sh(dir, "touch new");
  await assert.rejects(checkRelease(dir, ["a_test.ts"]), /without uncommitted changes/);
  await run.add({ files: ["b_test.ts"], passed: true, needs: [] });
  await sh(dir, "rm new");
  // This process may have started while the checkout was modified.
  await run.add({ files: ["c_test.ts"], passed: true, needs: [] });
  assert.ok(!run.isRecording);
  await assert.rejects(checkRelease(dir, FILES), /--full b_test\.ts c_test\.ts$/);
  await record(dir, FILES);
  await sh(dir, `touch new && ${COMMIT}`);
  await assert.rejects(checkRelease(dir, FILES), /3 of 3/);
});

const BUILDERS = { deb: "dpkg", rpm: "rpmbuild", image: "root podman cc" };
for (const format of ["deb", "rpm", "image"] as const) {
  const test = testWhere.bind(null, `which ${BUILDERS[format]}`);
  long(test)(`two builds of the format ${format} are identical`, async (dir) => {
    const executable = Uint8Array.of(1);
    const release = { version: "1+2", date: new Date(1e12), architecture: NATIVE, executable };
    const build = async () => Deno.readFileSync(await FORMATS[format].write(release, dir));
    assert.equal(Buffer.compare(await build(), await build()), 0);
  });
}

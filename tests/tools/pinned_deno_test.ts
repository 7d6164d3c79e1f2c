import assert from "node:assert/strict";
import config from "../../deno.json" with { type: "json" };
import manifest from "../../package.json" with { type: "json" };
import { shellLine } from "../../src/base/quote.ts";
import { ROOT } from "../../tools/source_tree.ts";
import { ran, testWhere } from "../shell.ts";

// Breaks when a new release of Deno can change a build or the result of a test.
Deno.test("the tests, all tasks and the npm package use one exact version of Deno", () => {
  const versions = new Set(Object.values(manifest.optionalDependencies));
  assert.deepEqual([...versions], [Deno.version.deno]);
  const isUnpinned = (command: string) => /(^| )deno (?!task)/.test(command);
  assert.deepEqual(Object.values(config.tasks).filter(isUnpinned), []);
});

testWhere("which sed", "tools/deno fetches its version only if the PATH lacks it", async (dir) => {
  const pinned = `exec ${shellLine(Deno.execPath())} "$@"`;
  const runWith = async (programs: { deno: string; npx: string }) => {
    for (const [name, script] of Object.entries(programs)) {
      await Deno.writeTextFile(`${dir}/${name}`, `#!/bin/sh\n${script}\n`, { mode: 0o755 });
    }
    const command = [`${ROOT}/tools/deno`, "eval", "console.log('a b'); Deno.exit(7)"];
    return (await ran(command, { env: { PATH: `${dir}:${Deno.env.get("PATH")}` } })).join();
  };
  assert.equal(await runWith({ deno: pinned, npx: "false" }), "7,a b\n,");
  const npx = `[ "$2" = deno@${Deno.version.deno} ] && shift 2 && ${pinned}`;
  for (const deno of ["true", "false"]) assert.equal(await runWith({ deno, npx }), "7,a b\n,");
  assert.match(await runWith({ deno: "true", npx: "false" }), /^1,,This task requires Deno \d/);
});

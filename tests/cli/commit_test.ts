import assert from "node:assert/strict";
import { commitOf } from "../../src/cli/inspect/commit.ts";
import { sh, testWhere } from "../shell.ts";

// Breaks when a build claims a commit whose files it does not contain.
testWhere("which git", "only an unmodified checkout is identified as its commit", async (dir) => {
  assert.equal(await commitOf(dir), "unknown");
  const commit = (await sh(
    dir,
    `export GIT_CONFIG_GLOBAL=/dev/null; git init -q; mkdir inner; touch inner/file; git add .
    git -c user.name=test -c user.email=test@example.org commit -qm first; git rev-parse HEAD`,
  )).slice(0, 12);
  assert.equal(await commitOf(dir), commit);
  assert.equal(await commitOf(`${dir}/inner`), "unknown");
  await sh(dir, "echo changed >inner/file");
  assert.equal(await commitOf(dir), `${commit}-modified`);
});

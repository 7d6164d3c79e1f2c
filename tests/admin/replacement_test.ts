/** The owner that `bascule config push --copy` gives to the files that it replaces. */
import assert from "node:assert/strict";
import type { FileTransfer } from "../../src/admin/remote/messages.ts";
import { Replacement } from "../../src/admin/remote/replacement.ts";
import { testUnless, whyNot } from "../needs.ts";
import { folderWith } from "../resource/comparison/folder.ts";
import { sh } from "../shell.ts";

const AGENT = 4321;
const OTHER = 4322;

/** Replaces a file in a directory of the agent's account. Returns its new owner and mode. */
async function replaced(kind: FileTransfer["kind"], owner: number, mode: number): Promise<string> {
  using folder = await folderWith(
    `echo old >file; chown ${owner} file; chmod ${mode.toString(8)} file; chown ${AGENT} .`,
  );
  const files = new Replacement();
  const path = `${folder.path}/file`;
  files.stage({ path, kind, base64: btoa("new"), mode: 0o644, folderMode: 0o755 });
  files.replace();
  files.commit();
  assert.equal(Deno.readTextFileSync(path), "new");
  return (await sh(folder.path, "stat -c '%u %a' file")).trim();
}

testUnless(
  whyNot(["root"]),
  "an agent in a container can still read its configuration",
  async () => {
    // Breaks when root's public file becomes private to root, so that the agent cannot start.
    assert.equal(await replaced("configuration", 0, 0o644), `${AGENT} 600`);
  },
);

testUnless(whyNot(["root"]), "the owner of the directory gains no other file", async () => {
  // Breaks when an account gets secrets that it could not read, or a file that root may use.
  assert.equal(await replaced("configuration", 0, 0o600), "0 600");
  assert.equal(await replaced("configuration", 0, 0o640), "0 600");
  assert.equal(await replaced("configuration", OTHER, 0o644), `${OTHER} 600`);
  assert.equal(await replaced("tls", 0, 0o644), "0 644");
});

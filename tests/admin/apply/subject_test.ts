/** Which node a run of `bascule apply` reaches without SSH. */
import assert from "node:assert/strict";
import { subjectOf } from "../../../src/admin/apply/subject.ts";
import { TERMINAL } from "../../../src/cli/base/terminal.ts";
import { SAMPLE } from "../../config/sample.ts";

// Breaks when a draft of an ordinary user reaches the local session, which only root may run.
Deno.test("an ordinary user applies a draft on a node as on a workstation", async () => {
  using cleanup = new DisposableStack();
  const folder = Deno.makeTempDirSync({ prefix: "bascule-subject-" });
  cleanup.defer(() => Deno.removeSync(folder, { recursive: true }));
  cleanup.adopt(Deno.uid, (uid) => Deno.uid = uid);
  const [config, draft] = [`${folder}/bascule.toml`, `${folder}/draft.toml`];
  for (const path of [config, draft]) Deno.writeTextFileSync(path, SAMPLE);
  const options = { config, node: "a", paths: { state: folder }, revision: undefined };
  const remote = { without: [], except: [], sshConfig: undefined, sudo: true };
  const run = { dryRun: true, terminal: TERMINAL };
  const localFor = async (uid: number, file: string | undefined) => {
    Deno.uid = () => uid;
    return (await subjectOf({ ...options, ...remote, ...run, file })).local;
  };
  assert.equal(await localFor(1000, draft), undefined);
  assert.equal(await localFor(0, draft), "a");
  for (const file of [undefined, config]) assert.equal(await localFor(1000, file), "a");
});

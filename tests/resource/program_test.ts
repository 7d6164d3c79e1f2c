import assert from "node:assert/strict";
import { sleep } from "../../src/os/process/timers.ts";
import { runCommand } from "../../src/resource/process/child.ts";
import { checkPresence, findProgram, ProgramNotFound } from "../../src/resource/process/program.ts";
import { never } from "./fixtures.ts";

Deno.test("programs are found as by execvp, with different errors for missing and non-executable files", () => {
  const directory = Deno.makeTempDirSync();
  try {
    Deno.mkdirSync(`${directory}/bin`);
    Deno.writeTextFileSync(`${directory}/bin/tool`, "#!/bin/sh\n", { mode: 0o755 });
    Deno.writeTextFileSync(`${directory}/bin/text`, "no program\n", { mode: 0o644 });
    const path = `/nonexistent:${directory}/bin`;
    assert.equal(findProgram("tool", path), `${directory}/bin/tool`);
    assert.equal(findProgram(`${directory}/bin/tool`, ""), `${directory}/bin/tool`);
    assert.equal(findProgram("bin/tool", "", directory), `${directory}/bin/tool`);
    assert.throws(() => findProgram("text", path), Deno.errors.PermissionDenied);
    assert.throws(() => findProgram("other", path), ProgramNotFound);
    assert.throws(
      () => findProgram("bin", directory),
      ProgramNotFound,
      "a directory is no program",
    );
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});

Deno.test("programs and directories must exist unless they are on one of the group's mounts", async () => {
  const directory = Deno.makeTempDirSync();
  try {
    const tool = { command: [`${directory}/opt/tool`], directory: `${directory}/opt` };
    await assert.rejects(checkPresence(tool));
    await checkPresence(tool, [`${directory}/opt`]);
    await assert.rejects(
      checkPresence(tool, [`${directory}/op`]),
      "a prefix of the name must not match",
    );
    Deno.mkdirSync(`${directory}/opt`);
    await assert.rejects(checkPresence(tool), ProgramNotFound);
    Deno.writeTextFileSync(`${directory}/opt/tool`, "#!/bin/sh\n", { mode: 0o755 });
    await checkPresence(tool);
    await checkPresence({ command: ["sh"] });
    await assert.rejects(checkPresence({ command: ["no-such-program"] }), ProgramNotFound);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});

{
  const name = "running a program on a hung file system does not block the event loop";
  const missing = ["/dev/fuse", "/usr/bin/python3"].filter((path) => !exists(path)).join(", ");
  const needs = Deno.uid() === 0 ? missing : "root";
  if (needs !== "") Deno.test.ignore(`not run here (needs ${needs}): ${name}`, () => {});
  else {
    Deno.test(name, async () => {
      // Breaks when heartbeats stop because a script is on a mount whose disk does not answer.
      const directory = await Deno.makeTempDir();
      const script = new URL("hung_mount.py", import.meta.url).pathname;
      const mount = new Deno.Command("timeout", {
        args: ["10", "python3", script, directory],
        stdin: "piped",
        stdout: "piped",
      }).spawn();
      const said = mount.stdout.getReader();
      await said.read();
      const began = performance.now();
      const command = [`${directory}/start`];
      const run = runCommand({ command, environment: {}, onLine: () => {} }, never());
      // If the event loop were blocked, this timer would fire only after the file system is gone.
      await sleep(50);
      const took = performance.now() - began;
      await mount.stdin.close();
      await assert.rejects(run, /cannot be run/);
      assert.ok(took < 5000, `${took} ms`);
      await said.cancel();
      await mount.status;
      await Deno.remove(directory);
    });
  }
}

function exists(path: string): boolean {
  try {
    Deno.statSync(path);
    return true;
  } catch {
    return false;
  }
}

/** An unexpected error is not taken for a missing file. */
import assert from "node:assert/strict";
import { findProgram, isLookupFailure } from "../../src/resource/process/program.ts";
import { checkInstalled, missingPrograms } from "../../src/resource/process/program_needs.ts";
import { StartMark } from "../../src/resource/process/start_mark.ts";

Deno.test("a file without execute permission is not reported as missing", async () => {
  const file = import.meta.filename!;
  await assert.rejects(checkInstalled("resource agent", file), /is not executable.*chmod \+x/);
  await assert.rejects(
    checkInstalled("resource agent", `${file}/none`),
    /cannot find the resource/,
  );
  assert.match((await missingPrograms([[file]], [])).join(), /is not executable/);
});

// Breaks when a failing disk makes a service count as not installed, and therefore as stopped.
Deno.test("a failing directory in PATH hides no other one, and proves no absence", () => {
  const { statSync } = Deno;
  const fault = Object.assign(new Error("Input/output error"), { code: "EIO" });
  Deno.statSync = (path) => {
    if (String(path).startsWith("/failing/")) throw fault;
    return statSync(path);
  };
  try {
    assert.equal(findProgram("sh", "/failing:/bin"), "/bin/sh");
    assert.throws(() => findProgram("absent", "/failing:/bin"), (error) => error === fault);
    assert.throws(() => findProgram("absent", "/bin"), isLookupFailure);
  } finally {
    Deno.statSync = statSync;
  }
});

Deno.test("a record of a start that cannot be kept is logged, and fails nothing", () => {
  const directory = Deno.makeTempDirSync();
  try {
    const lines: string[] = [];
    const mark = new StartMark("app", directory, (_level, text) => void lines.push(text));
    mark.write(null);
    assert.deepEqual([mark.read(), lines.length], [null, 0]);
    Deno.mkdirSync(`${directory}/started.app`);
    mark.write({ epoch: 1, seen: [] });
    assert.equal(mark.read(), null);
    assert.match(lines.join("\n"), /^cannot update .*started\.app.*\ncannot read /);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});

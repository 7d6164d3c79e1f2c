/** The background writes of small state files. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { statePath } from "../../src/base/state_entries.ts";
import { LazyFile } from "../../src/os/disk/lazy_file.ts";
import { until } from "../wait.ts";

Deno.test("a failed write is repeated, after a pause and before the exit", async () => {
  // Breaks when a file stays outdated after a full disk, until its content changes again.
  const directory = Deno.makeTempDirSync();
  const path = statePath(directory, "links");
  const file = new LazyFile(path);
  const { rename } = Deno;
  const failOnce = () =>
    Deno.rename = () => {
      Deno.rename = rename;
      return Promise.reject(new Error("No space left on device"));
    };
  try {
    failOnce();
    file.keep("first");
    await until("the write is repeated", () => existsSync(path));
    failOnce();
    file.keep("second");
    await file.written();
    assert.equal(Deno.readTextFileSync(path), "first");
    await file.written();
    assert.equal(Deno.readTextFileSync(path), "second");
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});

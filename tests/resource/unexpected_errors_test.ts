/** An error of the machine must not be mistaken for a missing file or process. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { query } from "../../src/admin/host_checks/platform/query.ts";
import { closeQuietly, libc } from "../../src/os/libc.ts";
import { identityOf } from "../../src/os/process/process.ts";
import { Cell } from "../../src/resource/guard/cell.ts";
import { cellPath, leftCells } from "../../src/resource/guard/left_cells.ts";
import { HiddenFiles } from "../../src/resource/mount/hidden_files.ts";
import { unmanaged } from "../../src/resource/mount/local_writers.ts";
import { qemuOf } from "../../src/resource/vm/domain.ts";
import { must } from "../e2e/network.ts";
import { eventually, testContext, withDirectory } from "./fixtures.ts";

const F_DUPFD = 0;

/** Runs in a child process with a low limit, and uses up its descriptors. */
async function checkWithoutDescriptors(dir: string): Promise<void> {
  const path = cellPath(dir, "web", "1");
  Cell.create(path, 0).close();
  const user = { ...identityOf(Deno.pid)!, program: "deno" };
  assert.equal(qemuOf("no-such-guest"), undefined);
  assert.equal(await query("no-such-program"), "");
  const copies: number[] = [];
  const exhaust = () => {
    for (let copy; (copy = libc.fcntl(1, F_DUPFD, 0)) >= 0;) copies.push(copy);
  };
  // The directory is listed, and then another thread takes the last descriptor.
  const entries = [...Deno.readDirSync(dir)];
  Deno.readDirSync = () => entries.values();
  exhaust();
  assert.throws(() => leftCells(dir, "web"), { code: "EMFILE" });
  assert.ok(existsSync(path), "the cell of a running guard must remain");
  assert.throws(() => qemuOf("no-such-guest"), { code: "EMFILE" });
  await assert.rejects(unmanaged([user]), { code: "EMFILE" });
  await assert.rejects(query("true"), /Too many open files/);
  copies.forEach(closeQuietly);
}

if (Deno.args[0] === "--child") await checkWithoutDescriptors(Deno.args[1]!);
else {
  withDirectory("a lack of descriptors proves nothing about a process or a file", async (dir) => {
    const child = [Deno.execPath(), "run", "-A", import.meta.filename!, "--child", dir];
    assert.equal(
      await must(["sh", "-c", 'ulimit -n 128 && "$@" && echo -n ok', "sh", ...child]),
      "ok",
    );
  });

  withDirectory("a record of hidden files that cannot be written is logged", async (dir) => {
    const context = testContext();
    const files = new HiddenFiles(`${dir}/mount`, dir, context);
    for (let twice = 0; twice < 2; twice++) files.begin();
    await files.search();
    files.add("hides a file");
    await eventually("the report", () => files.report !== null);
    assert.equal(context.lines.join(), "");
    new HiddenFiles(`${dir}/mount`, `${dir}/gone`, context).add("hides a file");
    await eventually("the warning", () => /cannot record/.test(context.lines.join()));
  });
}

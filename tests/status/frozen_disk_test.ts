import assert from "node:assert/strict";
import { shellLine } from "../../src/base/quote.ts";
import { ran, testWhere } from "../shell.ts";

testWhere(
  "which fsfreeze mkfs.ext4; unshare -m losetup -f",
  "logging does not block on a frozen disk, and loses nothing",
  async (dir) => {
    const writer = shellLine(Deno.execPath(), "run", "-A", `${import.meta.dirname}/frozen_disk.ts`);
    // A process that is blocked on a frozen file system cannot be killed, so a timeout thaws it.
    const script = `truncate -s 8M image; mkfs.ext4 -q image; mkdir disk; mount -o loop image disk
      (${writer} disk && touch good) | (timeout 60 cat || :; fsfreeze -u disk || :); test -e good`;
    const [code, , said] = await ran(["unshare", "-m", "sh", "-ec", script], { cwd: dir });
    assert.equal(code, 0, said);
  },
);

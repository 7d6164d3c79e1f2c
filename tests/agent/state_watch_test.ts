/** Tests the periodic check of the state directory. */
import assert from "node:assert/strict";
import { StateWatch } from "../../src/agent/state/state_watch.ts";
import { e2eTest, must } from "../e2e/network.ts";

/** Runs a test with a watch on `directory`. `next` resolves to the next logged event. */
async function watched(
  directory: string,
  test: (watch: StateWatch, next: () => Promise<string>) => Promise<void>,
): Promise<void> {
  const notes: string[] = [];
  let waiting: (() => void) | null = null;
  const watch = new StateWatch("node1", directory, (level, rule, text) => {
    notes.push(`${level} ${rule} ${text}`);
    waiting?.();
  }, 5);
  const next = async () => {
    while (notes.length === 0) await new Promise<void>((resolve) => waiting = resolve);
    return notes.shift()!;
  };
  try {
    await test(watch, next);
  } finally {
    await watch.close();
  }
}

Deno.test("the deletion of the state directory is reported, and so is its return", async () => {
  const directory = Deno.makeTempDirSync({ prefix: "bascule-state-" });
  // Rename the directory instead of deleting it, because the watch could write during a deletion.
  const away = `${directory}-away`;
  Deno.writeTextFileSync(`${directory}/voter.log`, "");
  try {
    await watched(directory, async (watch, next) => {
      Deno.renameSync(directory, away);
      assert.match(await next(), /^error state-directory The state in .* was DELETED/);
      assert.match(watch.problem!, /While all other nodes are online, restart the agent on node1/);
      Deno.renameSync(away, directory);
      assert.match(await next(), /^info state-directory-good /);
      assert.equal(watch.problem, null);
    });
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});

e2eTest("a full disk under the state directory is reported", ["mount"], async () => {
  const directory = Deno.makeTempDirSync({ prefix: "bascule-state-" });
  await must(["mount", "-t", "tmpfs", "-o", "size=64k", "none", directory]);
  try {
    Deno.writeTextFileSync(`${directory}/voter.log`, "");
    await watched(directory, async (_, next) => {
      const filler = Deno.openSync(`${directory}/filler`, { write: true, create: true });
      // Keep filling the disk, because the watch frees the space of its test file again.
      const fill = setInterval(() => {
        try {
          for (;;) filler.writeSync(new Uint8Array(4096));
        } catch {
          // The disk is full.
        }
      }, 1);
      assert.match(await next(), /^error state-directory The disk of .* IS FULL/);
      clearInterval(fill);
      filler.close();
      Deno.removeSync(`${directory}/filler`);
      assert.match(await next(), /^info state-directory-good /);
    });
  } finally {
    await must(["umount", directory]);
    Deno.removeSync(directory);
  }
});

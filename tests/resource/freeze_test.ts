import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { thawLeftover, whileFrozen } from "../../src/resource/mount/freeze.ts";
import { must, run } from "../e2e/network.ts";
import { deviceTest } from "./loop_device.ts";

/** Sends a signal to the child of this process that holds the freeze. */
async function signalHolder(marker: string, signal: Deno.Signal): Promise<void> {
  const children = await must(["ps", "-ww", "-o", "pid=,args=", "--ppid", String(Deno.pid)]);
  Deno.kill(parseInt(children.split("\n").find((line) => line.includes(marker))!), signal);
}

await deviceTest("ext4", "a frozen file system is thawed whatever happens", async (loop) => {
  const { device, path, directory } = loop;
  const marker = `${directory}/frozen`;
  const nothing = () => Promise.resolve();
  const thaw = async () => (await run(["fsfreeze", "-u", path])).code === 0;
  await must(["mount", device, path]);
  try {
    const expectFrozen = async () =>
      assert.match((await run(["fsfreeze", "-f", path])).stderr, /busy/);
    assert.equal(await whileFrozen(path, marker, expectFrozen, assert.fail), true);
    assert.equal(await thaw(), false);
    assert.equal(
      await whileFrozen(path, marker, () => signalHolder(marker, "SIGKILL"), assert.fail),
      false,
    );
    assert.equal(await thaw(), false);
    await assert.rejects(
      whileFrozen(`${path}/lost+found`, marker, nothing, assert.fail),
      /is not mounted/,
    );
    await must(["fsfreeze", "-f", path]);
    await assert.rejects(whileFrozen(path, marker, nothing, assert.fail), /could not be frozen/);
    assert.equal(await thaw(), true, "the freeze of another program must remain");

    // A thaw fails, because its path cannot be followed. The next snapshot repeats it.
    const [link, complaints] = [`${directory}/link`, [] as string[]];
    await must(["fsfreeze", "-f", path]);
    Deno.symlinkSync(link, link);
    Deno.writeTextFileSync(marker, link);
    await thawLeftover({ marker, complain: (text) => complaints.push(text) });
    assert.match(complaints.join(), /link may still be frozen.*symbolic links/);
    Deno.removeSync(link);
    Deno.symlinkSync(path, link);
    await assert.rejects(whileFrozen(path, marker, nothing, assert.fail), /has not ended/);
    assert.equal(await thaw(), false);

    for (const thawed of [path, `${directory}/gone`, "/proc", ""]) {
      Deno.writeTextFileSync(marker, thawed);
      await thawLeftover({ marker, complain: assert.fail });
      assert.equal(existsSync(marker), false);
    }
  } finally {
    await thaw();
    await run(["umount", path]);
  }
}, ["ps"]);

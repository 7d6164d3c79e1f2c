/** The events that cause a flush before the timer does. */
import assert from "node:assert/strict";
import { must } from "../../e2e/network.ts";
import { deviceTest } from "../loop_device.ts";

const OS = new URL("../../../src/os", import.meta.url);

/** The thread that waits for events never ends, so this needs a process of its own. */
const SCENARIO = `
import { FileEvents } from "${OS}/io/file_events.ts";
import { OpenFileSystem } from "${OS}/disk/open_file_system.ts";
const [path] = Deno.args;
const events = new FileEvents();
{
  await using root = await OpenFileSystem.open(path);
  if (!await events.watch(root)) throw new Error("the file system cannot be watched");
}
const file = Deno.createSync(path + "/a");
const steps = {
  close: () => file.close(),
  rename: () => Deno.renameSync(path + "/a", path + "/b"),
  link: () => Deno.linkSync(path + "/b", path + "/c"),
  remove: () => Deno.removeSync(path + "/c"),
  mkdir: () => Deno.mkdirSync(path + "/d"),
  read: () => Deno.readFileSync(path + "/b"),
};
for (const [name, step] of Object.entries(steps)) {
  events.discard();
  const seen = new Promise((resolve) => {
    events.onNext(() => resolve(true));
    setTimeout(() => resolve(false), name === "read" ? 200 : 60_000);
  });
  step();
  if (await seen) console.log(name);
}
Deno.mkdirSync(path + "/queued");
console.log(new Deno.Command("umount", { args: [path] }).outputSync().success ? "idle" : "busy");
Deno.exit(0);`;

await deviceTest(
  "ext4",
  "closing a written file and changing a name are events, which do not keep the mount busy",
  async ({ device, path }) => {
    await must(["mount", device, path]);
    const seen = await must([Deno.execPath(), "eval", "--no-config", SCENARIO, path]);
    assert.deepEqual(seen.trim().split("\n"), [
      "close",
      "rename",
      "link",
      "remove",
      "mkdir",
      "idle",
    ]);
  },
);

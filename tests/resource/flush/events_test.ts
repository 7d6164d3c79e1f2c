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
events.discard();
for (const text of ["one", "two"]) Deno.writeTextFileSync(path + "/b", text, { append: true });
{
  await using root = await OpenFileSystem.open(path);
  for (const handle of events.takeClosedFiles().values()) console.log(String(await root.sizeOf(handle)));
}
Deno.writeTextFileSync(path + "/new", "");
console.log(events.takeClosedFiles() ?? "mixed");
Deno.mkdirSync(path + "/queued");
console.log(new Deno.Command("umount", { args: [path] }).outputSync().success ? "idle" : "busy");
Deno.exit(0);`;

await deviceTest(
  "ext4",
  "closing a written file and changing a name are events, which do not keep the mount busy",
  async ({ device, path }) => {
    await must(["mount", device, path]);
    const seen = await must([Deno.execPath(), "eval", "--no-config", SCENARIO, path]);
    assert.equal(seen.trim().split("\n").join(" "), "close rename link remove mkdir 6 mixed idle");
  },
);

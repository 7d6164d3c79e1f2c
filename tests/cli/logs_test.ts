/** `bascule logs`, on files that no agent has written. */
import assert from "node:assert/strict";
import { dirname } from "node:path";
import { logFilesOf } from "../../src/status/resource_logs.ts";
import { bascule, command } from "./program.ts";

const TEXT = `
cluster = { name = "web", key_file = "/key", keepalive = "1s", deadtime = "5s", quorum = "survivor" }
nodes.a.links = ["udp://192.0.2.1:6940"]
nodes.b.links = ["udp://192.0.2.2:6940"]
groups.web.resources = ["lsb:old"]
`;

// Breaks when what a push has added says nothing to whoever watches that push.
Deno.test("logs shows resources that the file has not yet, or not any more", async () => {
  const dir = await Deno.makeTempDir();
  let time = 0;
  const print = (id: string, text: string) => {
    const { now } = logFilesOf(dir, "web", id);
    Deno.mkdirSync(dirname(now), { recursive: true });
    Deno.writeTextFileSync(now, `${new Date(time++).toISOString()} ${text}\n`, { append: true });
  };
  Deno.writeTextFileSync(`${dir}/file`, TEXT);
  print("lsb:old", "first");
  Deno.writeTextFileSync(`${dir}/logs/web/100%.log`, "");
  const logs = ["logs", "web", `--config=${dir}/file`, `--state-dir=${dir}`];
  try {
    await using child = command(...logs, "--follow").spawn();
    await child.stderr.cancel();
    let all = "";
    for await (const text of child.stdout.pipeThrough(new TextDecoderStream())) {
      all += text;
      if (all.includes("last")) break;
      // Each line that is seen brings the next, so that the end comes whatever is shown.
      print("mount:/srv", "new");
      print("lsb:old", all.includes("second") ? "last" : "second");
    }
    assert.match(all, /mount:\/srv new/);
    assert.match((await bascule(...logs, "/srv")).join(), /^0,(.* mount:\/srv new\n)+,$/);
    assert.match((await bascule(...logs, "/no")).join(), /^2,,.*no resource \/no\. .* lsb:old/);
    // Breaks when a typo in the file hides what a service says, while its agent runs on.
    Deno.writeTextFileSync(`${dir}/file`, `paths.state = "${dir}"\n${TEXT}[typo`);
    assert.match((await bascule(...logs.slice(0, 3), "old")).join(), /^0,.* lsb:old first\n/);
    assert.match((await bascule("logs", "wbe", logs[2]!)).join(), /^2,,.*file:\d+/);
  } finally {
    await Deno.remove(dir, { recursive: true });
  }
});

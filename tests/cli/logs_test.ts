/** Tests `bascule logs` with log files that the test writes itself. */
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

// Breaks when `logs --follow` misses the output of a resource that a push has added.
Deno.test("logs shows resources that have a log file but are not in the configuration", async () => {
  const dir = await Deno.makeTempDir();
  let time = 0;
  const print = (id: string, text: string) => {
    const { now } = logFilesOf(dir, "web", id);
    Deno.mkdirSync(dirname(now), { recursive: true });
    Deno.writeTextFileSync(now, `${new Date(time++).toISOString()} ${text}\n`, { append: true });
  };
  Deno.writeTextFileSync(`${dir}/file`, TEXT);
  print("lsb:old", "first");
  print("lsb:old", "lsb:old started in 1.6 s");
  Deno.writeTextFileSync(`${dir}/logs/web/100%.log`, "");
  const logs = ["logs", "web", `--config=${dir}/file`, `--state-dir=${dir}`];
  try {
    await using child = command(...logs, "--follow").spawn();
    await child.stderr.cancel();
    let all = "";
    for await (const text of child.stdout.pipeThrough(new TextDecoderStream())) {
      all += text;
      if (all.includes("last")) break;
      // Each line of output triggers the next write, so the loop ends even if the new resource is
      // not shown.
      print("mount:/srv", "new");
      print("lsb:old", all.includes("second") ? "last" : "second");
    }
    assert.match(all, /mount:\/srv new/);
    assert.match(all, /\d\S* lsb:old started in/);
    assert.match((await bascule(...logs, "/srv")).join(), /^0,(.* mount:\/srv new\n)+,$/);
    assert.match((await bascule(...logs, "/no")).join(), /^2,,.*no resource \/no\. .* lsb:old/);
    // Breaks when a typo in the configuration file makes the logs of a running service unreadable.
    Deno.writeTextFileSync(`${dir}/file`, `paths.state = "${dir}"\n${TEXT}[typo`);
    assert.match((await bascule(...logs.slice(0, 3), "old")).join(), /^0,.* lsb:old first\n/);
    assert.match((await bascule("logs", "wbe", logs[2]!)).join(), /^2,,.*file:\d+/);
  } finally {
    await Deno.remove(dir, { recursive: true });
  }
});

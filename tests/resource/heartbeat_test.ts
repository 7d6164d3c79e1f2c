import assert from "node:assert/strict";
import type { HeartbeatResource } from "../../src/config/types.ts";
import { findingsOf } from "./checks.ts";
import { HeartbeatKind, saysRunning } from "../../src/resource/kinds/heartbeat.ts";
import { namespaceTest } from "./agent_namespace.ts";
import { never, testContext, TIMES, withDirectory } from "./fixtures.ts";

/** Writes a Heartbeat script, and returns its resource with these arguments. */
function script(dir: string, text: string, ...args: string[]): HeartbeatResource {
  Deno.writeTextFileSync(`${dir}/Thing`, `#!/bin/sh\n${text}\n`, { mode: 0o755 });
  return {
    kind: "heartbeat",
    id: ["heartbeat:Thing", ...args].join("::"),
    ...TIMES,
    monitorInterval: 1_000,
    script: "Thing",
    args,
    directory: dir,
  };
}

Deno.test("a script's status is determined from its output, as in Heartbeat's ResourceManager", () => {
  for (
    const [output, running] of [
      ["running", true],
      ["Running OK", true],
      ["OK", true],
      ["ok", false],
      ["stopped", false],
      ["", false],
      ["is not running", false],
      ["Not yet Running", false],
      ["NOT OK", true],
      ["not here\nbut running there", false],
      ["httpd (pid 5) is running...", true],
    ] as const
  ) assert.equal(saysRunning(output), running, JSON.stringify(output));
});

withDirectory(
  "a Heartbeat script gets its arguments before the action, and its status is read from stdout",
  async (dir) => {
    const kind = new HeartbeatKind(
      script(
        dir,
        `echo "$*" >>${dir}/calls
case "$3" in
start) touch ${dir}/up ;;
stop) rm ${dir}/up ;;
status) echo "not running" >&2; [ -e ${dir}/up ] && echo OK; exit 1 ;;
esac`,
        "/dev/sda1",
        "a b",
      ),
      testContext(),
    );
    assert.equal((await kind.monitor(never())).state, "stopped");
    await kind.start(never());
    assert.deepEqual(await kind.monitor(never()), { state: "running" });
    // A running service is not started again.
    await kind.start(never());
    assert.deepEqual(await kind.stop(never(), false), { clean: true });
    const calls = (await Deno.readTextFile(`${dir}/calls`)).trim().split("\n");
    const actions = calls.map((call) => call.replace(/^\/dev\/sda1 a b /, ""));
    assert.deepEqual(actions.filter((action) => action !== "status"), ["start", "stop"]);
  },
);

withDirectory(
  "a status without output is judged by its exit code, even after an agent restart",
  async (dir) => {
    const config = script(
      dir,
      `case $1 in start) mkdir ${dir}/up ;; status) [ -e ${dir}/up ] ;; esac`,
    );
    const run = () => new HeartbeatKind(config, testContext({ runtimeDir: dir }));
    await run().start(never());
    assert.equal((await run().leftover(never())).state, "running");
  },
);

withDirectory(
  "the log excerpt in the output of systemctl status does not count as a status",
  async (dir) => {
    const config = script(dir, "echo '  Active: inactive (dead)'; echo Syntax OK; exit 3");
    assert.equal(
      (await new HeartbeatKind(config, testContext()).monitor(never())).state,
      "stopped",
    );
  },
);

withDirectory("a stop that fails is tried again", async (dir) => {
  const config = script(
    dir,
    `case "$1" in stop) echo x >>${dir}/stops; [ "$(wc -l <${dir}/stops)" -gt 1 ] ;;
status) [ "$(wc -l <${dir}/stops)" -gt 1 ] || echo running ;; esac`,
  );
  assert.deepEqual(await new HeartbeatKind(config, testContext()).stop(never(), false), {
    clean: true,
  });
  assert.equal(await Deno.readTextFile(`${dir}/stops`), "x\nx\n");
});

withDirectory(
  "the error for a missing Heartbeat script lists the searched directories",
  async (dir) => {
    const { directory: _, ...config } = { ...script(dir, ""), script: "Nowhere" };
    const why = /executable Nowhere in \/etc\/ha\.d\/resource\.d or \/etc\/init\.d\. Install it/;
    await assert.rejects(new HeartbeatKind(config, testContext()).start(never()), why);
    assert.match((await findingsOf(config)).join(), why);
    assert.deepEqual(await findingsOf(script(dir, "")), []);
  },
);

namespaceTest("Heartbeat's IPaddr2 script adds and removes its address", [
  "/etc/ha.d/resource.d/IPaddr2",
]);

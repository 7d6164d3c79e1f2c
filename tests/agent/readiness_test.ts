/** Tests how an agent reports the groups that it would be unable to start. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { sh, testWhere } from "../shell.ts";
import { lacksOf } from "./readiness.ts";
import { ReadinessWatch } from "../../src/agent/groups/readiness.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { configOf, edited, SAMPLE } from "../config/sample.ts";
import { until } from "../wait.ts";

Deno.test("a directory on the mount of an earlier group on the same node is not missing", async () => {
  // Breaks when a service that is split into two groups is reported as unable to fail over.
  const groups = (ties: string) => `
[groups.files]
resources = [{ kind = "mount", path = "/srv", bind = "/usr" }]
[groups.app]
${ties}
resources = [{ kind = "process", name = "app", command = ["true"], directory = "/srv/none" }]`;
  assert.match((await lacksOf(groups('after = ["files"]'))).app!, /none does not exist/);
  const together = await lacksOf(groups('after = ["files"]\ntogether_with = ["files"]'));
  assert.equal(together.app, undefined);
});

testWhere("unshare -m true", "the forecast reports a missing nbd module", async (directory) => {
  // Breaks when a kernel without the module is noticed only at the failover.
  const script = `${import.meta.dirname}/readiness.ts`;
  // The test machine may have the module loaded.
  const hide = "[ ! -d /sys/module ] || mount -t tmpfs none /sys/module";
  const run = `PATH=${directory}:$PATH ${Deno.execPath()} run -A ${script} ${directory}/modprobe`;
  const output = await sh(import.meta.dirname!, `unshare -m sh -ec '${hide}; ${run}'`);
  const [missing, disabled, loadable, unneeded] = JSON.parse(output);
  assert.match(missing, /no NBD support/);
  assert.match(disabled, /install nbd \/bin\/false/);
  assert.deepEqual([loadable, unneeded], [null, null]);
});

// Breaks when the verdict is OK after a cleanup, although the cause of the failure remains.
Deno.test("a failed group is checked again without waiting for the next round", async () => {
  const program = await Deno.makeTempFile();
  await Deno.writeTextFile(program, "#!/bin/sh\n", { mode: 0o755 });
  const resource = `{ kind = "process", name = "p", command = ["${program}"] }`;
  const reports: unknown[] = [];
  const readiness = new ReadinessWatch(configOf(edited(['"ip:192.0.2.3/24"', resource])), "a", {
    health: () => ({ state: "running" }),
    note() {},
    event: (event) => reports.push(event),
  });
  try {
    await sleep(500);
    await Deno.remove(program);
    readiness.observe({ type: "startFailed" });
    await until(
      "the missing program is reported",
      () => JSON.stringify(reports).includes(program),
      { timeout: 30_000 },
    );
  } finally {
    readiness.close();
  }
});

Deno.test("a check that times out neither passes nor clears a missing prerequisite", async () => {
  // Breaks when a busy node is reported as ready although it still lacks a container or an image.
  const folder = await Deno.makeTempDir();
  const engine = `${folder}/docker`;
  Deno.writeTextFileSync(engine, `#!/bin/sh\n. ${folder}/script\n`, { mode: 0o755 });
  const answer = (script: string) => Deno.writeTextFileSync(`${folder}/script`, script);
  const hang = () => answer(`touch ${folder}/hangs; exec sleep 60`);
  const hangs = () =>
    until("the engine hangs", () => existsSync(`${folder}/hangs`), { timeout: 30_000 });
  hang();
  const resource = `{ kind = "container", name = "web", engine = "${engine}" }`;
  const config = configOf(`${SAMPLE}\n[groups.zz]\nresources = [${resource}]`);
  const original = setTimeout;
  let expire = () => {};
  // A limit of 10 s expires at once, as on a busy machine. The test decides when a longer one does.
  const controlled = (action: () => void, delay = 0) => {
    if (delay > 10_000 && delay < 60_000) expire = action;
    return original(action, delay === 10_000 ? 0 : delay);
  };
  Object.assign(globalThis, { setTimeout: controlled });
  let lack: string | undefined;
  const events: object[] = [];
  const readiness = new ReadinessWatch({ ...config, groups: config.groups.slice(-1) }, "a", {
    health: () => ({ state: "running" }),
    note() {},
    event: (event) => event.type === "unready" ? lack = event.groups.zz : events.push(event),
  });
  try {
    await hangs();
    expire();
    await until("the timeout is reported", () => lack?.includes("did not finish within 40 s"));
    assert.deepEqual(readiness.unanswered.map(({ code }) => code), ["host-unchecked"]);
    Deno.removeSync(`${folder}/hangs`);
    answer("sleep 0.2; echo 'No such container: web' >&2; exit 1");
    await readiness.test("zz", "0");
    assert.deepEqual(readiness.unanswered, []);
    const before = lack;
    assert.match(before!, /container web|web.*container/);
    events.length = 0;
    hang();
    const tested = readiness.test("zz", "1");
    await hangs();
    expire();
    await tested;
    assert.equal(lack, before);
    assert.deepEqual(events, [{ type: "targetTested", id: "1", reason: before }]);
  } finally {
    readiness.close();
    Object.assign(globalThis, { setTimeout: original });
    await Deno.remove(folder, { recursive: true });
  }
});

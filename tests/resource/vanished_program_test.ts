/** Tests the stop of a service whose program or script has vanished or changed since the start. */
import assert from "node:assert/strict";
import type { ResourceConfig } from "../../src/config/types.ts";
import type { Member, ResourceContext } from "../../src/resource/kind.ts";
import { CommandKind } from "../../src/resource/kinds/command.ts";
import { HeartbeatKind } from "../../src/resource/kinds/heartbeat.ts";
import { LsbKind } from "../../src/resource/kinds/lsb.ts";
import { ProcessKind } from "../../src/resource/kinds/process.ts";
import { stopStrays } from "../../src/resource/sweep.ts";
import { lives, never, numberIn, testContext, TIMES, withDirectory } from "./fixtures.ts";

const KINDS = ["command", "heartbeat", "lsb"] as const;

/** A script whose service runs under another supervisor, so that the agent sees no process. */
const DELEGATING = `case $1 in
start) touch up ;;
stop) rm up ;;
status) [ -e up ] || exit 3; echo running ;;
esac`;

function install(dir: string, text: string): void {
  Deno.writeTextFileSync(`${dir}/script`, `#!/bin/sh\ncd ${dir}\n${text}\n`, { mode: 0o755 });
}

/** Creates the resource as a new agent process would. */
function memberOf(kind: typeof KINDS[number], dir: string, more: Partial<ResourceContext> = {}) {
  const context = testContext({ instance: dir, runtimeDir: dir, ...more });
  const [script, base] = [`${dir}/script`, { id: "web", ...TIMES, monitorInterval: 1_000 }];
  const member = <T extends ResourceConfig>(
    config: T,
    Kind: new (config: T, context: ResourceContext) => Member["kind"],
  ): Member => ({ config, kind: new Kind(config, context) });
  if (kind === "lsb") return member({ ...base, kind, script }, LsbKind);
  if (kind === "heartbeat") {
    return member({ ...base, kind, script: "script", args: [], directory: dir }, HeartbeatKind);
  }
  const [start, stop, status] = [[script, "start"], [script, "stop"], [script, "status"]];
  return member({ ...base, kind, start, stop, status }, CommandKind);
}

for (const name of KINDS) {
  withDirectory(`${name}: a vanished script does not count as a stopped service`, async (dir) => {
    install(dir, DELEGATING);
    const starter = memberOf(name, dir).kind;
    await starter.start(never());
    const adopter = memberOf(name, dir, { before: [{ kind: "volume" } as ResourceConfig] }).kind;
    adopter.inherit!();
    await adopter.start(never());
    const successor = memberOf(name, dir);
    Deno.renameSync(`${dir}/script`, `${dir}/away`);
    assert.equal((await stopStrays([successor], dir)).failed.length, 1);
    for (const kind of [starter, adopter]) {
      for (const forced of [false, true]) await assert.rejects(kind.stop(never(), forced));
    }
    Deno.renameSync(`${dir}/away`, `${dir}/script`);
    assert.deepEqual((await stopStrays([successor], dir)).failed, []);
    assert.throws(() => Deno.statSync(`${dir}/up`), Deno.errors.NotFound);
    Deno.removeSync(`${dir}/script`);
    assert.deepEqual(await stopStrays([memberOf(name, dir)], dir), { removed: [], failed: [] });
  });

  // Breaks when a crash of the agent blocks a node whose script is on the disconnected volume.
  withDirectory(`${name}: a script may vanish with its storage after a crash`, async (dir) => {
    install(dir, DELEGATING);
    const context = { before: [{ kind: "volume" } as ResourceConfig] };
    await memberOf(name, dir, context).kind.start(never());
    Deno.removeSync(`${dir}/script`);
    assert.deepEqual((await stopStrays([memberOf(name, dir, context)], dir)).failed, []);
    assert.deepEqual(await memberOf(name, dir).kind.leftover!(never()), { state: "stopped" });
  });

  withDirectory(`${name}: a forced stop kills the daemon of a lost script`, async (dir, ends) => {
    install(dir, DELEGATING.replace("touch up", "touch up; sleep 60 >&- 2>&- & echo $! >pid"));
    await memberOf(name, dir).kind.start(never());
    const pid = ends(await numberIn(`${dir}/pid`));
    Deno.removeSync(`${dir}/script`);
    await stopStrays([memberOf(name, dir)], dir);
    assert.equal(lives(pid), false);
  });

  withDirectory(`${name}: a script that cannot find its program stops nothing`, async (dir) => {
    install(dir, DELEGATING);
    const { kind } = memberOf(name, dir);
    await kind.start(never());
    install(dir, `exec ${dir}/gone`);
    assert.equal((await kind.leftover!(never())).state, "failed");
    if (name !== "heartbeat") await assert.rejects(kind.stop(never(), true), /code 127/);
  });
}

withDirectory("a process is stopped although its program has vanished", async (dir, ends) => {
  const config = { id: "web", ...TIMES, command: [`${dir}/script`], environment: {} };
  const create = () =>
    new ProcessKind(
      { ...config, kind: "process" },
      testContext({ instance: dir, runtimeDir: dir }),
    );
  for (const isRestarted of [false, true]) {
    install(dir, "echo $$ >pid; exec sleep 60");
    const kind = create();
    await kind.start(never());
    const pid = ends(await numberIn(`${dir}/pid`));
    for (const file of ["script", "pid"]) Deno.removeSync(`${dir}/${file}`);
    assert.deepEqual(await (isRestarted ? create() : kind).stop(never(), false), { clean: true });
    assert.equal(lives(pid), false);
  }
});

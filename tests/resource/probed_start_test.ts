/**
 * Tests starts of services whose status is missing or ambiguous. matrix_test.ts covers the clear
 * cases.
 */
import assert from "node:assert/strict";
import type { CommandResource } from "../../src/config/types.ts";
import { CommandKind } from "../../src/resource/kinds/command.ts";
import { LsbKind } from "../../src/resource/kinds/lsb.ts";
import { stopStrays } from "../../src/resource/sweep.ts";
import { lives, never, numberIn, sh, testContext, TIMES, withDirectory } from "./fixtures.ts";

/** Creates the resource as a restarted agent would. */
function run(dir: string, change: Partial<CommandResource> = {}, context = {}): CommandKind {
  const [start, stop] = [sh("echo start >>calls"), sh("echo stop >>calls")];
  const config = {
    kind: "command",
    id: "command:web",
    ...TIMES,
    start,
    stop,
    directory: dir,
  } as const;
  return new CommandKind({ ...config, ...change }, testContext({ runtimeDir: dir, ...context }));
}

const calls = (dir: string) => Deno.readTextFileSync(`${dir}/calls`).trim().split("\n");

withDirectory(
  "a service without a status command is not started twice, even across agent restarts",
  async (dir) => {
    const first = run(dir);
    for (let twice = 0; twice < 2; twice++) await first.start(never());
    await run(dir).start(never());
    await run(dir).stop(never(), false);
    await run(dir).start(never());
    assert.deepEqual(calls(dir), ["start", "stop", "start"]);
  },
);

withDirectory(
  "an unfinished start of a previous agent process is killed before the next start",
  async (dir, ends) => {
    const cut = assert.rejects(
      run(dir, { start: sh("echo $$ >pid; exec sleep 60"), environment: { BASCULE_INSTANCE: dir } })
        .start(never()),
    );
    const pid = ends(await numberIn(`${dir}/pid`));
    const next = run(dir, { start: ["/no/such/start"], status: sh("exit 3") }, { instance: dir });
    await assert.rejects(next.start(never()), /such\/start cannot be run/);
    assert.ok(!lives(pid));
    assert.deepEqual(calls(dir), ["stop"]);
    await cut;
  },
);

withDirectory(
  "a failed service is stopped before its start, and is not started if the stop fails",
  async (dir) => {
    await run(dir, { status: sh("exit 4") }).start(never());
    await assert.rejects(
      run(dir, { status: sh("exit 4"), stop: sh("exit 9") }).start(never()),
      /code 9/,
    );
    assert.deepEqual(calls(dir), ["stop", "start"]);
  },
);

// Breaks when a status command that only checks for errors keeps a service from ever being started.
withDirectory(
  "a status command that always succeeds does not prevent the start",
  async (dir) => {
    const kind = run(dir, { status: sh("true") });
    for (let twice = 0; twice < 2; twice++) await kind.start(never());
    assert.deepEqual(calls(dir), ["stop", "start"]);
  },
);

withDirectory(
  "a script whose status is not trusted is adopted, but not after a sweep",
  async (dir) => {
    const config = { kind: "lsb", id: "lsb:web", ...TIMES, script: `${dir}/web` } as const;
    const text = `#!/bin/sh\n[ $1 != status ] || exit 3\necho $1 >>${dir}/calls\n`;
    await Deno.writeTextFile(config.script, text, { mode: 0o755 });
    const next = () => new LsbKind(config, testContext({ runtimeDir: dir }));
    for (let twice = 0; twice < 2; twice++) await next().start(never());
    const kind = next();
    await stopStrays([{ config, kind }], dir);
    await kind.start(never());
    assert.deepEqual(calls(dir), ["start", "stop", "start"]);
  },
);

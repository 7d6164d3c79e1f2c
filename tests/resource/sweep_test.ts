import assert from "node:assert/strict";
import type { LsbResource, ProcessResource } from "../../src/config/types.ts";
import { runCommand } from "../../src/resource/process/child.ts";
import { LsbKind } from "../../src/resource/kinds/lsb.ts";
import { ProcessKind } from "../../src/resource/kinds/process.ts";
import { stopStrays, sweepLeftovers } from "../../src/resource/sweep.ts";
import { lives, never, numberIn, sh, testContext, TIMES, withDirectory } from "./fixtures.ts";

withDirectory(
  "the cleanup kills a previous agent's processes, even detached ones, but not another agent's",
  async (dir, ends) => {
    const config: ProcessResource = {
      kind: "process",
      id: "process:web",
      ...TIMES,
      environment: {},
      command: sh(`setsid sleep 300 & echo $! > $OWN.far; echo $$ > $OWN; sleep 300`),
    };
    const start = async (own: string, instance: string) => {
      const kind = new ProcessKind(
        { ...config, environment: { OWN: `${dir}/${own}` } },
        testContext({ instance }),
      );
      await kind.start(never());
      const pids = [await numberIn(`${dir}/${own}`), await numberIn(`${dir}/${own}.far`)];
      return pids.map(ends);
    };
    const mine = await start("mine", dir);
    const others = await start("other", `${dir}/another`);
    assert.ok(mine.every(lives));
    const { removed, failed } = await sweepLeftovers([config], dir, testContext());
    assert.deepEqual(failed, []);
    assert.match(
      removed.join(),
      /^killed process:web \(pid [\d, ]+\), which the previous agent process left running$/,
    );
    assert.deepEqual(mine.map(lives), [false, false]);
    assert.deepEqual(others.map(lives), [true, true]);
    assert.deepEqual(await sweepLeftovers([config], dir, testContext()), {
      removed: [],
      failed: [],
    });
    await sweepLeftovers([config], `${dir}/another`, testContext());
  },
);

withDirectory(
  "a start that outlived its agent does not bring the service up later",
  async (dir, ends) => {
    // Imitate a start script whose agent has died.
    const script = `${dir}/web`;
    const text = `#!/bin/sh
case $1 in
start) echo $$ >${dir}/starting; sleep 300; touch ${dir}/up ;;
stop) rm -f ${dir}/up ;;
status) test -e ${dir}/up || exit 3 ;;
esac
`;
    await Deno.writeTextFile(script, text, { mode: 0o755 });
    const config: LsbResource = { kind: "lsb", id: "lsb:web", ...TIMES, script };
    // Do not use an LsbKind, which would keep scanning for processes, unlike a dead agent.
    const environment = { BASCULE_RESOURCE: config.id, BASCULE_INSTANCE: dir };
    const mine = runCommand({ command: [script, "start"], environment, onLine() {} }, never());
    const orphan = ends(await numberIn(`${dir}/starting`));
    const kind = new LsbKind(config, testContext({ instance: dir }));
    assert.deepEqual((await stopStrays([{ config, kind }], `${dir}/another`)).removed, []);
    assert.ok(lives(orphan));
    const { removed, failed } = await stopStrays([{ config, kind }], dir);
    assert.deepEqual(failed, []);
    assert.deepEqual(removed, [
      `killed a script of lsb:web (pid ${orphan}), which the previous agent process left running`,
    ]);
    assert.ok(!lives(orphan));
    await mine;
  },
);

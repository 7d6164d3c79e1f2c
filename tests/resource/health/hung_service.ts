/** A service that hangs on demand, and the measurement of its repair by a real group runner. */
import assert from "node:assert/strict";
import type { ResourceConfig } from "../../../src/config/types.ts";
import { IDLE_STOP_TIME } from "../../../src/resource/runner/hang.ts";
import { eventually, lives, numberIn, sh, TIMES } from "../fixtures.ts";
import { record, stage } from "../runner_stage.ts";

/** A daemon that obeys no signal but SIGKILL, unless it has been started after a hang. */
export function daemon(dir: string): string {
  Deno.mkdirSync(dir, { recursive: true });
  const ignore = `[ -e ${dir}/hung ] || trap "" HUP INT QUIT TERM USR1 USR2`;
  const text = `#!/bin/sh\n${ignore}\necho $$ >${dir}/pid\nexec sleep 1000\n`;
  Deno.writeTextFileSync(`${dir}/daemon`, text, { mode: 0o755 });
  return `${dir}/daemon`;
}

/** A daemon whose child saves its data for longer than an idle stop may take. */
export function savingDaemon(dir: string): string {
  Deno.mkdirSync(dir, { recursive: true });
  // Each round uses 10 ms of a processor, however busy the machine is.
  const round = `until read -r used _ </proc/$$/schedstat; [ $used -gt 10000000 ]; do :; done`;
  Deno.writeTextFileSync(`${dir}/work`, `while :; do sh -c '${round}'; sleep 0.1; done`);
  const save = `timeout -s KILL ${IDLE_STOP_TIME / 1000 + 1} sh ${dir}/work; touch ${dir}/saved`;
  const trap = `trap 'trap "" TERM; [ -e ${dir}/saved ] || { ${save}; }; exit' TERM`;
  const text = `#!/bin/sh\n${trap}\necho $$ >${dir}/pid\nsleep 1000 & wait\n`;
  Deno.writeTextFileSync(`${dir}/daemon`, text, { mode: 0o755 });
  return `${dir}/daemon`;
}

/** The shell command that stops that daemon, and waits for it without a limit. */
export function patientStop(dir: string): string {
  return `p=$(cat ${dir}/pid); kill $p; while kill -0 $p; do sleep 0.05; done 2>&-; rm ${dir}/pid`;
}

/** The settings of its resource. No timeout ends a stop before the test would give up. */
export function settings(dir: string) {
  const command = sh(`cd ${dir}; ! grep -sqxf pid hung && touch passed`);
  const long = { startTimeout: 600_000, stopTimeout: 600_000, monitorTimeout: 60_000 };
  return { ...TIMES, ...long, monitorInterval: 200, healthCheck: { command, fall: 1 } };
}

/** Lets the daemon hang, and asserts that it has a few seconds to stop, and is started again. */
export async function assertRepaired(dir: string, resource: ResourceConfig): Promise<void> {
  const { runner, told, notes } = stage([resource], {}, { instance: dir });
  try {
    runner.start(record(1));
    const pid = await numberIn(`${dir}/pid`);
    await eventually("a success", () => Deno.stat(`${dir}/passed`).catch(() => false));
    Deno.writeTextFileSync(`${dir}/hung`, `${pid}\n`);
    const hungAt = performance.now();
    await eventually("the verdict", () => notes.some(({ rule }) => rule === "restart"));
    await eventually(`the end of ${resource.id}`, () => !lives(pid));
    assert.ok(performance.now() - hungAt >= IDLE_STOP_TIME, `${resource.id} had no time to stop`);
    await eventually("the restart", async () => await numberIn(`${dir}/pid`) !== pid);
    await eventually("the end of the start", () => runner.resources()[0]!.state === "running");
  } finally {
    runner.stop({ forced: false, epoch: 1 });
    await eventually("the stop", () => told.includes("stopped 1 clean")).finally(() =>
      runner.close()
    );
  }
}

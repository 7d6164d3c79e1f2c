import assert from "node:assert/strict";
import type { LsbResource } from "../../src/config/types.ts";
import { findingsOf } from "./checks.ts";
import { LsbKind } from "../../src/resource/kinds/lsb.ts";
import { stopStrays } from "../../src/resource/sweep.ts";
import { until } from "../wait.ts";
import {
  abortAfter,
  eventually,
  lives,
  never,
  numberIn,
  stopBlindly,
  type TestContext,
  testContext,
  TIMES,
  withDirectory,
} from "./fixtures.ts";

function config(script: string, change: Partial<LsbResource> = {}): LsbResource {
  return { kind: "lsb", id: "lsb:nap", ...TIMES, monitorInterval: 1_000, script, ...change };
}

/** Writes a typical init script with these `case` branches. `$dir` is its directory. */
function script(dir: string, cases: string, change: Partial<LsbResource> = {}): {
  kind: LsbKind;
  context: TestContext;
  config: LsbResource;
} {
  Deno.writeTextFileSync(
    `${dir}/nap`,
    `#!/bin/sh\n### BEGIN INIT INFO\n# Provides: nap\n### END INIT INFO\ndir=${dir}\n` +
      `case "$1" in\n${cases}\n*) echo "Usage: nap {start|stop|status}"; exit 3;;\nesac\n`,
    { mode: 0o755 },
  );
  const context = testContext();
  const given = config(`${dir}/nap`, change);
  return { kind: new LsbKind(given, context), context, config: given };
}

/** Tests whether the daemon is running. A zombie counts as dead. */
const ALIVE = '[ -e $dir/pid ] && grep -qs "^State:.[RSD]" "/proc/$(cat $dir/pid)/status"';
/** An LSB-compliant script that starts a background daemon. */
const GOOD = `
start) ${ALIVE} || { sleep 1000 >/dev/null 2>&1 & echo $! >$dir/pid; } ;;
stop) ! ${ALIVE} || kill "$(cat $dir/pid)"; rm -f $dir/pid ;;
status)
  if ${ALIVE}; then echo running; exit 0; fi
  [ ! -e $dir/pid ] || { echo "dead, but $dir/pid exists"; exit 1; }
  echo stopped; exit 3 ;;`;

withDirectory(
  "an init script is started, checked and stopped, and repeating an action is harmless",
  async (dir, ends) => {
    const { kind, context } = script(dir, GOOD);
    assert.equal((await kind.monitor(never())).state, "stopped");
    await kind.start(never());
    const pid = ends(await numberIn(`${dir}/pid`));
    await kind.start(never());
    assert.equal(await numberIn(`${dir}/pid`), pid);
    assert.deepEqual(await kind.monitor(never()), { state: "running" });

    Deno.kill(pid, "SIGKILL");
    await eventually("it has stopped", () => !lives(pid));
    const { state, reason } = await kind.monitor(never());
    assert.equal(state, "failed");
    assert.match(
      reason ?? "",
      /^the service is dead but its pid file exists: .* exited with code 1: dead/,
    );

    await kind.start(never());
    const second = ends(await numberIn(`${dir}/pid`));
    assert.notEqual(second, pid);
    for (let twice = 0; twice < 2; twice++) {
      assert.deepEqual(await kind.stop(never(), false), { clean: true });
    }
    assert.ok(!lives(second));
    assert.ok(context.lines.every((line) => !/^(warning|error)/.test(line)), context.lines.join());
  },
);

withDirectory(
  "stopping a dead service succeeds even if its stop script fails",
  async (dir, ends) => {
    // Breaks when a crash that leaves a pid file keeps the group off this node until somebody cleans up.
    const { config } = script(
      dir,
      GOOD.replace(/^stop\).*$/m, `stop) ${ALIVE} || exit 1; kill $(cat $dir/pid) ;;`)
        .replace(/^(stop|status)\)/gm, "$1) [ ! -e $dir/blind ] || exit 1"),
    );
    const context = testContext({ instance: dir });
    const kind = new LsbKind(config, context);
    await kind.start(never());
    const pid = ends(await numberIn(`${dir}/pid`));
    await stopBlindly(kind, dir);
    Deno.kill(pid, "SIGKILL");
    await eventually("it has stopped", () => !lives(pid));
    assert.deepEqual(await kind.stop(never(), false), { clean: true });
    assert.match(context.lines.at(-1) ?? "", /^warning .* but its status reports that it is dead$/);
    // An agent that did not start the service cannot verify that it is dead.
    const other = new LsbKind(config, context);
    await assert.rejects(other.stop(never(), false), /stop exited with code 1/);
  },
);

withDirectory(
  "an LSB status of 0 means running, 3 means stopped, and all others mean failed",
  async (dir) => {
    for (
      const [code, state, why] of [
        [0, "running", undefined],
        [1, "failed", /pid file exists/],
        [2, "failed", /lock file exists/],
        [3, "stopped", /not running/],
        [4, "failed", /unknown/],
        [5, "failed", /exited with code 5$/],
        [150, "failed", /exited with code 150$/],
      ] as const
    ) {
      const health = await script(dir, `status) exit ${code} ;;`).kind.monitor(never());
      assert.equal(health.state, state, `exit code ${code}`);
      if (why !== undefined) assert.match(health.reason ?? "", why);
    }
  },
);

withDirectory("the error of a failed start explains the LSB exit code", async (dir) => {
  const { kind } = script(dir, `start) echo no binary >&2; exit 5 ;; status) exit 3 ;;`);
  await assert.rejects(
    kind.start(never()),
    /^Error: the program is not installed: .*nap start exited with code 5: no binary$/,
  );
  const { kind: unknown } = script(dir, "status) exit 3 ;;");
  await assert.rejects(unknown.start(never()), /does not implement this action: .*Usage/);
});

withDirectory(
  "a failed start or stop is accepted if the status shows the desired state",
  async (dir) => {
    const { kind, context } = script(
      dir,
      `start) touch $dir/up; echo already; exit 1 ;;
stop) rm $dir/up ;; status) [ -e $dir/up ] || exit 3 ;;`,
    );
    await kind.start(never());
    assert.match(
      context.lines.at(-1) ?? "",
      /^warning .*: already, but its status reports that it is running/,
    );
    assert.deepEqual(await kind.stop(never(), false), { clean: true });
    assert.deepEqual(await kind.stop(never(), false), { clean: true });
    assert.match(
      context.lines.at(-1) ?? "",
      /^warning .* but its status reports that it is stopped/,
    );
  },
);

withDirectory(
  "a successful start or stop is rejected if the status contradicts it",
  async (dir) => {
    const idle = script(dir, "start) ;; status) exit 3 ;;").kind;
    await assert.rejects(
      idle.start(never()),
      /start action succeeded, but the service is not running/,
    );

    const { kind, context } = script(dir, "stop) ;; status) ;;");
    const limit = abortAfter(2_500);
    await assert.rejects(kind.stop(limit.signal, false), /was (not run|killed)/);
    limit.clear();
    assert.ok(
      context.lines.some((line) =>
        /reports that it is running\. Waiting .* Fix the script/.test(line)
      ),
    );

    // A monitor interval of 0 declares the status unreliable, so it is not consulted.
    const trusted = script(dir, "start) ;; stop) ;; status) ;;", { monitorInterval: 0 }).kind;
    assert.deepEqual(await trusted.stop(never(), false), { clean: true });
  },
);

withDirectory("a stop waits until the daemon has exited", async (dir, ends) => {
  const { kind } = script(
    dir,
    GOOD.replace('kill "$(cat $dir/pid)"; rm -f $dir/pid', "(sleep 0.7; kill $(cat $dir/pid)) &"),
  );
  await kind.start(never());
  const pid = ends(await numberIn(`${dir}/pid`));
  assert.deepEqual(await kind.stop(never(), false), { clean: true });
  assert.ok(!lives(pid));
});

withDirectory("a hung script is killed, and a forced stop checks the status first", async (dir) => {
  const { kind } = script(
    dir,
    `start) sleep 1000 ;; stop) echo x >>$dir/stops ;; status) exit 3 ;;`,
  );
  const limit = abortAfter(300);
  await assert.rejects(kind.start(limit.signal), /nap start was killed after \d+\.\d s/);
  limit.clear();
  assert.deepEqual(await kind.stop(never(), true), { clean: true });
  await assert.rejects(Deno.stat(`${dir}/stops`), Deno.errors.NotFound);
});

withDirectory("a missing init script fails the start, but not a stop or a cleanup", async (dir) => {
  const absent = config(`${dir}/absent`);
  await assert.rejects(
    new LsbKind(absent, testContext()).start(never()),
    /absent cannot be run in \/: no such program/,
  );
  assert.match((await findingsOf(absent)).join(), /^cannot find the executable .*absent\. Install/);
  assert.deepEqual(await findingsOf(script(dir, GOOD).config), []);
  // Nothing was started, so the stop succeeds and the group can move to another node.
  for (const forced of [false, true]) {
    assert.deepEqual(await new LsbKind(absent, testContext()).stop(never(), forced), {
      clean: true,
    });
  }
  // The cleanup finds no leftovers either.
  const kind = new LsbKind(absent, testContext());
  assert.deepEqual(await stopStrays([{ config: absent, kind }], ""), { removed: [], failed: [] });
});

withDirectory(
  "a refused stop is an error only if the script has started the service",
  async (dir) => {
    const { kind } = script(
      dir,
      "start) [ -e $dir/installed ] || exit 5 ;; stop) exit 5 ;; status) exit 4 ;;",
      { monitorInterval: 0 },
    );
    await assert.rejects(kind.start(never()), /the program is not installed/);
    assert.deepEqual(await kind.stop(never(), false), { clean: true });
    await Deno.writeTextFile(`${dir}/installed`, "");
    await kind.start(never());
    await assert.rejects(kind.stop(never(), false), /the program is not installed/);
    await assert.rejects(kind.stop(never(), true), /the program is not installed/);
  },
);

withDirectory(
  "a refused stop is an error while the status reports running",
  async (dir) => {
    // In LSB, exit code 2 means that the script did not try, but many scripts use it for any
    // failure.
    const { kind, config } = script(
      dir,
      "start) touch $dir/up; exit 2 ;; stop) exit 2 ;; status) [ -e $dir/up ] || exit 3 ;;",
    );
    await assert.rejects(kind.start(never()), /start exited with code 2/);
    await assert.rejects(kind.stop(never(), false), /stop exited with code 2/);
    const { removed, failed } = await stopStrays([{ config, kind }], "");
    assert.deepEqual(removed, []);
    assert.match(failed.join(), /stop exited with code 2/);
  },
);

withDirectory("the cleanup also stops a service whose status is unknown or hangs", async (dir) => {
  for (const status of ["exit 4", "sleep 1000"]) {
    const one = script(dir, `stop) echo x >>$dir/stops ;; status) ${status} ;;`, {
      monitorInterval: 0,
      monitorTimeout: 500,
    });
    const { removed, failed } = await stopStrays([one], "");
    assert.deepEqual(failed, []);
    assert.match(removed.join(), /^stopped lsb:.* because it may have been partly running: /);
  }
  assert.equal(await Deno.readTextFile(`${dir}/stops`), "x\nx\n");
});

withDirectory(
  "a service may come up later than its script ends, within start_timeout",
  async (dir) => {
    const text =
      "start) (sleep 6; touch $dir/up) >/dev/null 2>&1 & ;; status) [ -e $dir/up ] || exit 3 ;;";
    await script(dir, text, { startTimeout: 20_000 }).kind.start(never());
    assert.ok((await Deno.stat(`${dir}/up`)).isFile);
  },
);

withDirectory("a forced stop kills a daemon that its script fails to stop", async (dir, ends) => {
  const deaf = GOOD.replace(
    /^stop\).*$/m,
    `stop) if ${ALIVE}; then echo busy; exit 1; fi; rm -f $dir/pid ;;`,
  );
  const { config: given } = script(dir, deaf);
  const context = testContext({ instance: dir });
  const kind = new LsbKind(given, context);
  await kind.start(never());
  const pid = ends(await numberIn(`${dir}/pid`));
  await assert.rejects(kind.stop(never(), false), /busy/);
  assert.ok(lives(pid));
  assert.deepEqual(await kind.stop(never(), true), { clean: true });
  assert.ok(!lives(pid));
  assert.equal((await kind.monitor(never())).state, "stopped");
  assert.match(context.lines.join("\n"), new RegExp(`busy. Sent SIGKILL to pid ${pid}`));
});

withDirectory(
  "a dead daemon that OpenRC lists as started fails and can be stopped",
  async (dir, ends) => {
    // This imitates OpenRC 0.45 with the start-stop-daemon of dpkg.
    Deno.symlinkSync("/bin/sh", `${dir}/openrc-run`);
    const text = `#!${dir}/openrc-run\ndir=${dir}; own=$dir/options/nap; case $1 in
    start) [ ! -d $own ] || exit 0; sleep 1000 >/dev/null 2>&1 & echo $! >$dir/pid
      mkdir -p $own; printf $dir/pid >$own/pidfile ;;
    stop) ${ALIVE} && kill $(cat $dir/pid) && rm -r $own ;;
    status) [ -d $own ] || exit 3 ;;
    zap) rm -r $own ;; esac`;
    Deno.writeTextFileSync(`${dir}/nap`, text, { mode: 0o755 });
    const given = config(`${dir}/nap`, { monitorTimeout: 60_000, stopTimeout: 60_000 });
    const kind = new LsbKind(given, testContext(), `${dir}/options`);
    for (const forced of [false, true]) {
      await kind.start(never());
      const pid = ends(await numberIn(`${dir}/pid`));
      assert.deepEqual(await kind.monitor(never()), { state: "running" });
      Deno.kill(pid, "SIGKILL");
      await until("the daemon has exited", () => !lives(pid));
      assert.match(
        (await kind.monitor(never())).reason!,
        /as started, but pid \d+ from .* has exited/,
      );
      await kind.stop(never(), forced);
      assert.equal((await kind.monitor(never())).state, "stopped");
    }
  },
);

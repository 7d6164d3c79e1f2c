import assert from "node:assert/strict";
import type { CommandResource } from "../../src/config/types.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { runCommand } from "../../src/resource/process/child.ts";
import { markedProcesses } from "../../src/resource/process/marked.ts";
import { CommandKind } from "../../src/resource/kinds/command.ts";
import {
  eventually,
  lives,
  never,
  numberIn,
  sh,
  stopBlindly,
  testContext,
  TIMES,
  withDirectory,
} from "./fixtures.ts";

function config(change: Partial<CommandResource>): CommandResource {
  return {
    kind: "command",
    id: "command:web",
    ...TIMES,
    start: sh("exit 0"),
    stop: sh("exit 0"),
    ...change,
  };
}

/**
 * Keeps a script running until the test has read its output, because output is awaited only briefly
 * after an exit.
 */
function untilHeard(dir: string): string {
  return `while [ ! -e ${dir}/heard ]; do sleep 0.02; done`;
}

/** Descriptors that this process has open. */
function openFiles(): number {
  return [...Deno.readDirSync("/proc/self/fd")].length;
}

withDirectory("start, status and stop run the commands that are given", async (dir) => {
  const context = testContext();
  const kind = new CommandKind(
    config({
      start: sh(`echo "$BASCULE_GROUP on $BASCULE_NODE: $BASCULE_RESOURCE"; touch ${dir}/up`),
      stop: sh(`rm ${dir}/up`),
      status: sh(`test -e ${dir}/up || exit 3`),
    }),
    context,
  );
  assert.equal((await kind.monitor(never())).state, "stopped");
  await kind.start(never());
  assert.deepEqual(context.lines, ["info command:web: web on a: command:web"]);
  assert.deepEqual(await kind.monitor(never()), { state: "running" });
  assert.deepEqual(await kind.stop(never(), false), { clean: true });
  assert.equal((await kind.monitor(never())).state, "stopped");
});

withDirectory(
  "the event log gets the first output lines of a start, and no output of a status",
  async (dir) => {
    const context = testContext();
    const kind = new CommandKind(
      config({
        start: sh(`seq 1000; ${untilHeard(dir)}`),
        status: sh(`[ -e ${dir}/heard ] && echo well`),
      }),
      context,
    );
    const start = kind.start(never());
    await eventually("all output has arrived", () => context.lines.length >= 1000);
    await Deno.writeTextFile(`${dir}/heard`, "");
    await start;
    await kind.monitor(never());
    assert.deepEqual(context.lines.length, 1001);
    assert.deepEqual(context.lines.slice(0, 2), ["info command:web: 1", "info command:web: 2"]);
    const rest = context.lines.filter((line) => !line.startsWith("info "));
    assert.deepEqual(rest.slice(-2), ["output command:web: 1000", "debug command:web: well"]);
    assert.ok(rest.length > 900);
  },
);

Deno.test("terminal control sequences are removed from a script's output", async () => {
  const context = testContext();
  const said = String
    .raw`printf '\033[60G[\033[0;32m  OK  \033[0m]\r\n\033]0;title\007a\tb\000c\033[2J'; exit 1`;
  const kind = new CommandKind(config({ start: sh(said) }), context);
  await assert.rejects(kind.start(never()), /exited with code 1: a\tb c$/);
  assert.deepEqual(context.lines, ["info command:web: [  OK  ]", "info command:web: a\tb c"]);
});

withDirectory("a flood of script output does not block the event loop", async (dir) => {
  // Breaks when a service that produces a lot of output delays heartbeats.
  let [lines, inTurn, most] = [0, 0, 0];
  const turns = setInterval(() => inTurn = 0);
  const onLine = () => {
    lines++;
    most = Math.max(most, ++inTurn);
  };
  const command = sh(`yes | head -n 20000; ${untilHeard(dir)}`);
  const run = runCommand({ command, environment: {}, onLine }, never());
  await eventually("all output has arrived", () => lines === 20_000);
  await Deno.writeTextFile(`${dir}/heard`, "");
  await run;
  clearInterval(turns);
  assert.ok(most < 1000, `${most} lines at once`);
});

Deno.test("a status command's exit code 0 means running, 3 and 7 mean stopped, and others mean failed", async () => {
  for (
    const [code, state] of [
      [0, "running"],
      [1, "failed"],
      [3, "stopped"],
      [4, "failed"],
      [
        7,
        "stopped",
      ],
      [9, "failed"],
      [150, "failed"],
    ] as const
  ) {
    const kind = new CommandKind(config({ status: sh(`exit ${code}`) }), testContext());
    assert.equal((await kind.monitor(never())).state, state, `exit code ${code}`);
  }
  const killed = new CommandKind(config({ status: sh("kill -9 $$") }), testContext());
  const health = await killed.monitor(never());
  assert.equal(health.state, "failed");
  assert.match(health.reason ?? "", /was terminated by SIGKILL/);
});

Deno.test("a service without a status command is assumed to be running", async () => {
  const kind = new CommandKind(config({}), testContext());
  assert.deepEqual(await kind.monitor(never()), { state: "running" });
});

Deno.test("the error of a failed start includes its exit code and last output", async () => {
  const kind = new CommandKind(
    config({ start: sh("echo trying; echo disk full >&2; sleep 0.05; exit 5") }),
    testContext(),
  );
  await assert.rejects(kind.start(never()), /exited with code 5: disk full$/);
});

withDirectory(
  "a hung script is killed with its process group, and the error states how long it ran",
  async (dir, ends) => {
    const kind = new CommandKind(
      config({
        start: sh(
          `(trap '' TERM; echo in the middle; sh -c 'echo $$ > ${dir}/deep; sleep 300') & ` +
            `echo $$ > ${dir}/script; sleep 300`,
        ),
      }),
      testContext(),
    );
    const limit = new AbortController();
    const began = performance.now();
    const start = kind.start(limit.signal).then(() => "it ended", (error: Error) => error.message);
    const pids = [ends(await numberIn(`${dir}/deep`)), ends(await numberIn(`${dir}/script`))];
    await sleep(400);
    limit.abort();
    const said = await start;
    const killed =
      / was killed after (\d+\.\d) s with its whole process group; last output: in the middle$/;
    const [, seconds] = killed.exec(said) ?? assert.fail(said);
    const took = (performance.now() - began) / 1000;
    assert.ok(Number(seconds) >= 0.4 && Number(seconds) <= took + 0.05, `${seconds} of ${took} s`);
    assert.deepEqual(pids.map(lives), [false, false]);
  },
);

withDirectory(
  "a daemon outlives its start command, and its output is still logged",
  async (dir, ends) => {
    const context = testContext();
    const kind = new CommandKind(
      config({
        start: sh(
          `(echo $$ > /dev/null; sleep 0.4; echo still here; exec sleep 300) & echo $! > ${dir}/pid`,
        ),
        stop: sh(`kill $(cat ${dir}/pid)`),
      }),
      context,
    );
    const before = openFiles();
    await kind.start(never());
    const daemon = ends(await numberIn(`${dir}/pid`));
    assert.ok(lives(daemon));
    while (!context.lines.includes("info command:web: still here")) {
      await sleep(20);
    }
    assert.ok(lives(daemon));
    await kind.stop(never(), false);
    await eventually("the end of its output", () => openFiles() <= before);
  },
);

withDirectory(
  "a failed stop command counts as successful only if the status reports stopped",
  async (dir) => {
    const status = sh(`test -e ${dir}/up || exit 7`);
    const stop = sh("echo not found; exit 1");
    const context = testContext();
    const kind = new CommandKind(config({ stop, status }), context);
    assert.deepEqual(await kind.stop(never(), false), { clean: true });
    assert.match(context.lines.at(-1) ?? "", /exited with code 1: not found, but its status/);
    await Deno.writeTextFile(`${dir}/up`, "");
    await assert.rejects(kind.stop(never(), false), /exited with code 1/);
    await assert.rejects(new CommandKind(config({ stop }), testContext()).stop(never(), false));
  },
);

/**
 * Commands for a daemon that leaves its pid file when it dies. The status then exits with the LSB
 * code for "dead".
 */
function daemon(dir: string, start: string): Partial<CommandResource> {
  // A zombie counts as dead.
  const runs =
    `test ! -e ${dir}/blind && grep -qs "^State:.[RSD]" "/proc/$(cat ${dir}/pid)/status" || exit 1`;
  return {
    start: sh(`${start} >/dev/null 2>&1 & while [ ! -s ${dir}/pid ]; do sleep 0.01; done`),
    stop: sh(`${runs}; kill "$(cat ${dir}/pid)"`),
    status: sh(runs),
  };
}

withDirectory("stopping a dead service that left its pid file succeeds", async (dir, ends) => {
  // Breaks when a crashed service cannot be restarted without an administrator.
  const context = testContext({ instance: dir });
  const own = daemon(dir, `sh -c 'echo $$ >${dir}/pid; exec sleep 300'`);
  for (const forced of [false, true]) {
    const kind = new CommandKind(config(own), context);
    await Deno.remove(`${dir}/pid`).catch(() => {});
    await kind.start(never());
    const pid = ends(await numberIn(`${dir}/pid`));
    assert.deepEqual(await kind.monitor(never()), { state: "running" });
    await stopBlindly(kind, dir);
    Deno.kill(pid, "SIGKILL");
    await eventually("it has stopped", () => !lives(pid));
    assert.equal((await kind.monitor(never())).state, "failed", "it is to be started again");
    assert.deepEqual(await kind.stop(never(), forced), { clean: true });
    assert.match(context.lines.at(-1) ?? "", /^warning .* but its status command reports .* dead$/);
  }
});

withDirectory(
  "a service is not considered dead while it may still be running",
  async (dir, ends) => {
    // Breaks when another node starts a second copy because an inconclusive status also exits with 1.
    const context = testContext({ instance: dir });
    const blind = { stop: sh("exit 1"), status: sh("exit 1") };
    const elsewhere = new CommandKind(config(blind), context);
    await elsewhere.start(never());
    await assert.rejects(elsewhere.stop(never(), false), /exited with code 1/);
    await assert.rejects(elsewhere.stop(never(), true), /exited with code 1/);

    // A process under `su -` has no marker variables, and must be remembered after its marked parent
    // exits.
    const far =
      `sh -c 'env -i sh -c "echo \\$\\$ >${dir}/pid; exec sleep 300" & echo $$ >${dir}/su; wait'`;
    const kind = new CommandKind(config({ ...daemon(dir, far), ...blind }), context);
    await kind.start(never());
    const pids = [ends(await numberIn(`${dir}/su`)), ends(await numberIn(`${dir}/pid`))] as const;
    await assert.rejects(kind.stop(never(), false), /exited with code 1/);
    Deno.kill(pids[0], "SIGKILL");
    await eventually("it has stopped", () => !lives(pids[0]));
    await assert.rejects(kind.stop(never(), false), /exited with code 1/);
    Deno.kill(pids[1], "SIGKILL");
    await eventually("it has stopped", () => !lives(pids[1]));
    assert.deepEqual(await kind.stop(never(), false), { clean: true });
  },
);

withDirectory("a stop command is not mistaken for the service by a late scan", async (dir) => {
  // Breaks when the exit of the stop command counts as proof that the service has ended.
  const commands = config({
    start: sh(`echo $$ >${dir}/starting; ${untilHeard(dir)}`),
    stop: sh(`[ ! -e ${dir}/heard ] || sleep 1; exit 1`),
    status: sh("exit 1"),
  });
  const kind = new CommandKind(commands, testContext({ instance: dir }));
  const starting = kind.start(never());
  await numberIn(`${dir}/starting`);
  // A scan that many callers have shared delays the next one.
  await Promise.all(Array.from({ length: 10 }, () => markedProcesses(null, dir)));
  await Deno.writeTextFile(`${dir}/heard`, "");
  await starting;
  await assert.rejects(kind.stop(never(), false), /exited with code 1/);
});

withDirectory(
  "a forced stop skips the stop command if the service has already stopped",
  async (dir) => {
    const kind = new CommandKind(
      config({ stop: sh(`echo x >> ${dir}/stops`), status: sh("exit 3") }),
      testContext(),
    );
    assert.deepEqual(await kind.stop(never(), true), { clean: true });
    await assert.rejects(Deno.stat(`${dir}/stops`), Deno.errors.NotFound);
  },
);

Deno.test("a missing stop command is an error only if the service was started", async () => {
  // Breaks when a mistyped path counts as a service that cannot be stopped.
  const gone = ["/nowhere"];
  const mistyped = new CommandKind(config({ start: gone, stop: gone }), testContext());
  await assert.rejects(mistyped.start(never()), /no such program/);
  assert.deepEqual(await mistyped.stop(never(), false), { clean: true });
  const lost = new CommandKind(config({ stop: gone }), testContext());
  await lost.start(never());
  await assert.rejects(lost.stop(never(), false), /no such program/);
});

withDirectory(
  "a forced stop also kills processes with a cleared environment, as under `su -`",
  async (dir, ends) => {
    // Breaks when a service that clears its environment keeps running while another node starts a
    // second copy.
    const start = sh(`(env -i sh -c 'echo $$ >${dir}/pid; sleep 300'; true) >/dev/null 2>&1 &`);
    const context = testContext({ instance: dir });
    const kind = new CommandKind(config({ start, stop: sh("exit 1") }), context);
    await kind.start(never());
    const pid = ends(await numberIn(`${dir}/pid`));
    await assert.rejects(kind.stop(never(), false));
    assert.deepEqual(await kind.stop(never(), true), { clean: true });
    assert.equal(lives(pid), false);
  },
);

Deno.test("a command is not run if its signal is already aborted", async () => {
  const kind = new CommandKind(config({}), testContext());
  await assert.rejects(kind.start(AbortSignal.abort("too late")), /was not run: too late/);
});

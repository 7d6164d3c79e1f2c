import assert from "node:assert/strict";
import type { ProcessResource } from "../../src/config/types.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { ProcessKind } from "../../src/resource/kinds/process.ts";
import {
  abortAfter,
  eventually,
  lives,
  never,
  numberIn,
  sh,
  testContext,
  TIMES,
  withDirectory,
} from "./fixtures.ts";
import { reusedPidTest } from "./reused_pid.ts";

function config(
  command: readonly string[],
  change: Partial<ProcessResource> = {},
): ProcessResource {
  return { kind: "process", id: "process:web", ...TIMES, environment: {}, command, ...change };
}

withDirectory(
  "a process gets its environment and directory, has its output logged, and is stopped by SIGTERM",
  async (dir, ends) => {
    const context = testContext();
    const kind = new ProcessKind(
      config(
        sh(
          `echo "$BASCULE_NODE $BASCULE_GROUP $BASCULE_RESOURCE $COLOUR $PWD"; echo oops >&2; ` +
            `trap 'echo bye; exit 0' TERM; echo $$ > pid; while :; do sleep 0.02; done`,
        ),
        { environment: { COLOUR: "blue" }, directory: dir },
      ),
      context,
    );
    await kind.start(never());
    const pid = ends(await numberIn(`${dir}/pid`));
    assert.deepEqual(await kind.monitor(never()), { state: "running" });
    assert.deepEqual(await kind.stop(never(), false), { clean: true });
    assert.equal(lives(pid), false);
    assert.deepEqual(context.deaths, []);
    assert.ok(context.lines.includes(`output process:web: a web process:web blue ${dir}`));
    assert.ok(context.lines.includes("output process:web: oops"));
    assert.ok(context.lines.includes("output process:web: bye"));
    assert.equal((await kind.monitor(never())).state, "stopped");
    assert.deepEqual(await kind.stop(never(), false), { clean: true }, "a second stop is no error");
  },
);

withDirectory(
  "a stop also ends descendants that have started their own session",
  async (dir, ends) => {
    // Breaks when PostgreSQL's backends outlive a postmaster that was KILLed.
    const start = async (name: string) => {
      const command = sh(`setsid sleep 300 & echo $! > ${dir}/${name}; exec sleep 300`);
      const kind = new ProcessKind(config(command), testContext({ instance: dir }));
      await kind.start(never());
      return { kind, far: ends(await numberIn(`${dir}/${name}`)) };
    };
    for (const forced of [false, true]) {
      const { kind, far } = await start(`far-${forced}`);
      assert.deepEqual(await kind.stop(never(), forced), { clean: true });
      assert.equal(lives(far), false);
    }
  },
);

withDirectory("a stop sends the configured stop signal", async (dir, ends) => {
  // Breaks when PostgreSQL receives SIGTERM, which makes it wait for its clients to disconnect.
  const wanted =
    `trap 'echo stopping; exit 0' INT; trap 'echo waiting' TERM; echo $$ >${dir}/pid; ` +
    "while :; do sleep 0.02; done";
  const context = testContext({ instance: dir });
  const kind = new ProcessKind(config(sh(wanted), { stopSignal: 2 }), context);
  await kind.start(never());
  const pid = ends(await numberIn(`${dir}/pid`));
  assert.deepEqual(await kind.stop(never(), false), { clean: true });
  assert.equal(lives(pid), false);
  await eventually("the last output has arrived", () => context.lines.length > 0);
  assert.deepEqual(context.lines, ["output process:web: stopping"]);
});

withDirectory(
  "a descendant in its own session also receives the configured stop signal",
  async (dir, ends) => {
    const far =
      `trap 'exit 0' INT; trap '' TERM; echo $$ >${dir}/pid; while :; do sleep 0.02; done`;
    await Deno.writeTextFile(`${dir}/far`, far);
    const near = sh(`setsid -f sh ${dir}/far; exec sleep 300`);
    const kind = new ProcessKind(config(near, { stopSignal: 2 }), testContext({ instance: dir }));
    await kind.start(never());
    const pid = ends(await numberIn(`${dir}/pid`));
    assert.deepEqual(await kind.stop(never(), false), { clean: true });
    assert.equal(lives(pid), false);
  },
);

withDirectory("a stop also ends the children of the process", async (dir, ends) => {
  const kind = new ProcessKind(
    config(sh(`sleep 300 & echo $! > ${dir}/grandchild; wait`)),
    testContext(),
  );
  await kind.start(never());
  const grandchild = ends(await numberIn(`${dir}/grandchild`));
  assert.ok(lives(grandchild));
  await kind.stop(never(), false);
  assert.equal(lives(grandchild), false);
});

withDirectory(
  "a process that ignores SIGTERM makes the stop time out, and a forced stop kills it",
  async (dir, ends) => {
    const kind = new ProcessKind(
      config(sh(`trap '' TERM; echo $$ > ${dir}/pid; while :; do sleep 300 & wait; done`)),
      testContext(),
    );
    await kind.start(never());
    const pid = ends(await numberIn(`${dir}/pid`));
    const limit = abortAfter(150);
    await assert.rejects(kind.stop(limit.signal, false), /still running after TERM/);
    limit.clear();
    assert.ok(lives(pid));
    assert.deepEqual(await kind.stop(never(), true), { clean: true });
    assert.equal(lives(pid), false);
  },
);

withDirectory(
  "an unexpected exit is reported immediately, with the last output",
  async (dir, ends) => {
    const context = testContext();
    const kind = new ProcessKind(
      config(sh(
        `echo $$ > ${dir}/pid; while [ ! -e ${dir}/end ]; do sleep 0.01; done; echo "no space"; exit 3`,
      )),
      context,
    );
    await kind.start(never());
    ends(await numberIn(`${dir}/pid`));
    await Deno.writeTextFile(`${dir}/end`, "");
    assert.equal(await context.death(), "exited with code 3: no space");
    assert.deepEqual(await kind.monitor(never()), {
      state: "stopped",
      reason: "exited with code 3: no space",
    });
    await kind.stop(never(), false);
  },
);

withDirectory(
  "a stop ends the children that a dead process has left",
  async (dir, ends) => {
    const context = testContext();
    const kind = new ProcessKind(
      config(
        sh(
          `sleep 300 & echo $! > ${dir}/left; while [ ! -e ${dir}/end ]; do sleep 0.01; done; exit 1`,
        ),
      ),
      context,
    );
    await kind.start(never());
    const left = ends(await numberIn(`${dir}/left`));
    await Deno.writeTextFile(`${dir}/end`, "");
    await context.death();
    assert.ok(lives(left));
    await kind.stop(never(), false);
    assert.equal(lives(left), false);
  },
);

/**
 * Returns the start error of a process that exits immediately. It retries, because on a busy
 * machine the process may live long enough to count as started.
 */
async function whyNotStarted(script: string): Promise<string> {
  for (let tries = 0; tries < 20; tries++) {
    const context = testContext();
    const start = new ProcessKind(config(sh(script)), context).start(never());
    const why = await start.then(() => null, (error: Error) => error.message);
    if (why === null) await context.death();
    else {
      assert.deepEqual(context.deaths, []);
      return why;
    }
  }
  assert.fail("it counts as started each time");
}

Deno.test("the start fails if the process exits immediately", async () => {
  assert.match(
    await whyNotStarted("echo port in use; exit 1"),
    /exited with code 1: port in use/,
  );
  assert.match(await whyNotStarted("exit 0"), /must stay in the foreground/);
});

Deno.test("the error for a program that cannot be run explains the fix", async () => {
  const start = (change: Partial<ProcessResource>, command = ["/nowhere/web"]) =>
    new ProcessKind(config(command, change), testContext()).start(never());
  await assert.rejects(start({}), /\/nowhere\/web cannot be run: .*Install it or correct its path/);
  await assert.rejects(start({}, ["/etc/passwd"]), /Make it executable/);
  await assert.rejects(start({ directory: "/nowhere" }, sh("true")), /in \/nowhere/);
  await assert.rejects(start({ user: "no-such-user" }, sh("true")), /no-such-user does not exist/);
});

withDirectory("a start waits until the health command succeeds", async (dir, ends) => {
  const web = config(sh(`echo $$ > ${dir}/pid; sleep 300`), { health: sh(`test -e ${dir}/good`) });
  const kind = new ProcessKind(web, testContext());
  let started = false;
  const start = kind.start(never()).then(() => started = true);
  ends(await numberIn(`${dir}/pid`));
  await sleep(300);
  assert.equal(started, false);
  await Deno.writeTextFile(`${dir}/good`, "");
  await start;
  assert.equal((await kind.monitor(never())).state, "running");
  await Deno.remove(`${dir}/good`);
  const sick = await kind.monitor(never());
  assert.equal(sick.state, "failed");
  assert.match(sick.reason ?? "", /exited with code 1/);
  await kind.stop(never(), false);
});

withDirectory("an aborted start leaves no process running", async (dir, ends) => {
  const web = config(sh(`echo $$ > ${dir}/pid; sleep 300`), { health: sh("sleep 300") });
  const kind = new ProcessKind(web, testContext());
  const limit = new AbortController();
  const start = assert.rejects(kind.start(limit.signal), /health check did not pass/);
  const pid = ends(await numberIn(`${dir}/pid`));
  limit.abort("timed out");
  await start;
  assert.equal(lives(pid), false);
});

withDirectory("a process runs under the account it is given", async (dir) => {
  await Deno.chmod(dir, 0o777);
  const context = testContext();
  const kind = new ProcessKind(config(sh("id -u; id -G; sleep 300"), { user: "nobody" }), context);
  await kind.start(never());
  await eventually("the groups", () => context.lines.length >= 2);
  await kind.stop(never(), true);
  const passwd = await Deno.readTextFile("/etc/passwd");
  const [, uid, gid] = /^nobody:[^:]*:(\d+):(\d+)/m.exec(passwd)!;
  assert.deepEqual(context.lines.slice(0, 2), [
    `output process:web: ${uid}`,
    `output process:web: ${gid}`,
  ]);
}, { needsRoot: true });

withDirectory(
  "a program runs in / if its user cannot enter the agent's working directory",
  async (dir) => {
    // Breaks when an agent started in root's home directory cannot run programs as other users.
    const before = Deno.cwd();
    await Deno.mkdir(`${dir}/closed`, { mode: 0o700 });
    const start = async (change: Partial<ProcessResource>) => {
      const context = testContext();
      const web = config(sh("pwd; exec sleep 300"), {
        user: "nobody",
        health: sh("pwd"),
        ...change,
      });
      const kind = new ProcessKind(web, context);
      await kind.start(never());
      await eventually("both directories", () => context.lines.length >= 2);
      await kind.stop(never(), true);
      return context.lines.toSorted();
    };
    try {
      await Deno.chmod(dir, 0o755);
      Deno.chdir(dir);
      const open = await start({});
      assert.deepEqual(open, [`debug process:web health: ${dir}`, `output process:web: ${dir}`]);
      Deno.chdir(`${dir}/closed`);
      assert.deepEqual(await start({}), ["debug process:web health: /", "output process:web: /"]);
      const shut = start({ directory: `${dir}/closed` });
      await assert.rejects(shut, /permission denied\. .* give that user access to \/.*closed$/);
    } finally {
      Deno.chdir(before);
    }
  },
  { needsRoot: true },
);

// Breaks when stopping a process that exited long ago kills an unrelated one.
reusedPidTest("an unrelated process that reuses the pid of an exited child is not killed");

import assert from "node:assert/strict";
import { GuardedGroup, installLauncher } from "./guarded_group.ts";
import { CommandKind } from "../../src/resource/kinds/command.ts";
import { lives, never, numberIn, sh, testContext, TIMES, withDirectory } from "./fixtures.ts";

const BASE = { kind: "command", id: "command:web", ...TIMES } as const;

withDirectory(
  "commands get user, groups, directory and environment, guarded or not",
  async (dir) => {
    await installLauncher(dir);
    await Deno.chmod(dir, 0o777);
    // A fake `id` avoids changing this machine's /etc/group.
    await Deno.writeTextFile(`${dir}/id`, "#!/bin/sh\necho 65534 4242\n", { mode: 0o755 });
    const path = Deno.env.get("PATH")!;
    Deno.env.set("PATH", `${dir}:${path}`);
    const tell = sh("echo $(/usr/bin/id -un) $(/usr/bin/id -G) $WORD >>seen");
    const group = new GuardedGroup(dir, [
      {
        ...BASE,
        start: tell,
        stop: tell,
        user: "nobody",
        directory: dir,
        environment: { WORD: "hello" },
      },
    ]);
    try {
      await group.start();
    } finally {
      await group.stop();
      Deno.env.set("PATH", path);
      group.runner.close();
      await group.guard.gone();
    }
    assert.equal(await Deno.readTextFile(`${dir}/seen`), "nobody 65534 4242 hello\n".repeat(2));
  },
  { needsRoot: true, needs: ["cc"] },
);

withDirectory(
  "processes that survive the stop command receive the stop signal",
  async (dir, ends) => {
    const start = sh("trap '' TERM; setsid sh -c 'echo $$ >pid; sleep 60; :' >/dev/null 2>&1 &");
    const config = { ...BASE, start, stop: sh("true"), directory: dir, stopSignal: 10 };
    const kind = new CommandKind(config, testContext({ instance: dir }));
    await kind.start(never());
    const pid = ends(await numberIn(`${dir}/pid`));
    await kind.stop(never(), false);
    assert.ok(!lives(pid));
  },
);

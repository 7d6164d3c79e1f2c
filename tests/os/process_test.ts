import assert from "node:assert/strict";
import {
  groupMembers,
  identityOf,
  isRunning,
  killGroup,
  killProcess,
} from "../../src/os/process/process.ts";
import { libc } from "../../src/os/libc.ts";
import { sdNotify, takeServiceManager, watchdogInterval } from "../../src/os/process/notify.ts";
import { until } from "../wait.ts";

const AF_UNIX = 1;
const SOCK_DGRAM = 2;
const MSG_DONTWAIT = 0x40;

function startShell(script: string, env: Record<string, string> = {}): Deno.ChildProcess {
  return new Deno.Command("sh", {
    args: ["-c", script],
    env,
    detached: true,
    stdin: "null",
    stdout: "null",
    stderr: "null",
  }).spawn();
}

Deno.test("killGroup ends a detached child together with its descendants", async () => {
  const child = startShell("sleep 60 & sleep 60 & wait");
  try {
    await until("two grandchildren", () => groupMembers(child.pid).length === 3);
    const identity = identityOf(child.pid)!;
    assert.equal(isRunning(identity), true);
    assert.equal(isRunning({ ...identity, startTime: "1" }), false);
    assert.equal(isRunning({ ...identity, bootId: "another boot" }), false);
    assert.equal(killProcess({ ...identity, startTime: "1" }, "SIGKILL"), false);
    assert.equal(killGroup(child.pid, "SIGTERM"), true);
    assert.equal((await child.status).signal, "SIGTERM");
    await until("the group is empty", () => groupMembers(child.pid).length === 0);
    assert.equal(isRunning(identity), false);
    assert.equal(killProcess(identity, "SIGKILL"), false);
  } finally {
    if (groupMembers(child.pid).length > 0) killGroup(child.pid, "SIGKILL");
    await child.status;
  }
});

Deno.test("killGroup rejects invalid group numbers and those with a special meaning", () => {
  for (const group of [0, 1, -5, 1.5, NaN]) {
    assert.throws(() => killGroup(group, "SIGTERM"), RangeError);
  }
});

Deno.test("sdNotify sends to both path-based and abstract sockets", () => {
  const directory = Deno.makeTempDirSync();
  const path = `${directory}/notify`;
  try {
    for (const name of [path, `@bascule-${crypto.randomUUID()}`]) {
      const sockaddr = new TextEncoder().encode(`\x01\x00${name}`);
      if (name.startsWith("@")) sockaddr[2] = 0;
      const fd = libc.socket(AF_UNIX, SOCK_DGRAM, 0);
      try {
        assert.equal(libc.bind(fd, sockaddr, sockaddr.length), 0);
        assert.equal(sdNotify("READY=1\nSTATUS=serving", name), true);
        const bytes = new Uint8Array(100);
        const got = libc.recvfrom(fd, bytes, bytes.length, MSG_DONTWAIT, null, null);
        assert.equal(new TextDecoder().decode(bytes.subarray(0, got)), "READY=1\nSTATUS=serving");
      } finally {
        libc.close(fd);
      }
      assert.throws(() => sdNotify("READY=1", name), { code: "ECONNREFUSED" });
    }
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
  assert.equal(sdNotify("READY=1", ""), false);
  assert.throws(() => sdNotify("READY=1", path), { code: "ENOENT" });
});

/** Runs `body` and then restores these environment variables. */
function withVariables(names: readonly string[], body: () => void): void {
  const saved = names.map((name) => [name, Deno.env.get(name)] as const);
  try {
    body();
  } finally {
    for (const [name, value] of saved) {
      if (value === undefined) Deno.env.delete(name);
      else Deno.env.set(name, value);
    }
  }
}

Deno.test("the watchdog interval is ignored if WATCHDOG_PID names another process", () => {
  withVariables(["WATCHDOG_USEC", "WATCHDOG_PID"], () => {
    Deno.env.delete("WATCHDOG_PID");
    Deno.env.set("WATCHDOG_USEC", "3000000");
    assert.equal(watchdogInterval(), 3000);
    Deno.env.set("WATCHDOG_PID", String(Deno.pid));
    assert.equal(watchdogInterval(), 3000);
    Deno.env.set("WATCHDOG_PID", "1");
    assert.equal(watchdogInterval(), undefined);
    Deno.env.delete("WATCHDOG_USEC");
    assert.equal(watchdogInterval(), undefined);
  });
});

Deno.test("children do not inherit the service manager's environment variables", () => {
  const mine = ["NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID", "LISTEN_FDS", "LISTEN_PID"];
  withVariables([...mine, "LISTEN_ADDRESS"], () => {
    for (const name of mine) Deno.env.set(name, String(Deno.pid));
    Deno.env.set("NOTIFY_SOCKET", "/nonexistent/notify");
    Deno.env.set("WATCHDOG_USEC", "3000000");
    // An administrator's variable with a similar name must be kept.
    Deno.env.set("LISTEN_ADDRESS", "192.0.2.1");
    const manager = takeServiceManager();
    assert.equal(manager.watchdogInterval, 3000);
    assert.throws(() => manager.notify("READY=1"), { code: "ENOENT" });
    const left = new TextDecoder().decode(new Deno.Command("env").outputSync().stdout);
    assert.deepEqual(left.match(/^(NOTIFY|WATCHDOG|LISTEN)_.*/gm), ["LISTEN_ADDRESS=192.0.2.1"]);
    assert.equal(takeServiceManager().notify("READY=1"), false);
  });
});

/** Units and their resources, for the scenarios that run beside a real systemd. */
import assert from "node:assert/strict";
import { closeSync, openSync } from "node:fs";
import { check, libc } from "../../src/os/libc.ts";
import { Slab } from "../../src/os/memory.ts";
import type { SystemdResource } from "../../src/config/types.ts";
import { sleep } from "../../src/os/process/timers.ts";
import type { ResourceKind } from "../../src/resource/kind.ts";
import { SystemdKind } from "../../src/resource/kinds/systemd.ts";
import { showUnit } from "../../src/resource/systemd/systemctl.ts";
import { eventually, never, type TestContext, testContext, TIMES } from "./fixtures.ts";

export function config(unit: string, change: Partial<SystemdResource> = {}): SystemdResource {
  return { kind: "systemd", id: `systemd:${unit}`, ...TIMES, unit, ...change };
}

export async function systemctl(...args: string[]): Promise<void> {
  const { code, stderr } = await new Deno.Command("systemctl", { args, stdin: "null" }).output();
  assert.equal(code, 0, `systemctl ${args.join(" ")}: ${new TextDecoder().decode(stderr)}`);
}

/** Runs a shell script that must succeed, and returns its output. */
export async function shell(script: string): Promise<string> {
  const { code, stdout, stderr } = await new Deno.Command("sh", { args: ["-ec", script] }).output();
  assert.equal(code, 0, `${script}: ${new TextDecoder().decode(stderr)}`);
  return new TextDecoder().decode(stdout).trim();
}

/**
 * Writes a service unit with these lines, and returns its resource. systemd loads new units without
 * a reload.
 */
export function unit(name: string, service: readonly string[], change?: Partial<SystemdResource>): {
  kind: SystemdKind;
  context: TestContext;
  config: SystemdResource;
} {
  Deno.writeTextFileSync(`/etc/systemd/system/${name}`, ["[Service]", ...service, ""].join("\n"));
  const instance = name.replace("@.", "@one.");
  const context = testContext();
  const given = config(instance, change);
  return { kind: new SystemdKind(given, context), context, config: given };
}

/** Waits until a unit has failed, and returns the reason. */
export async function untilDown(kind: ResourceKind): Promise<string> {
  for (;;) {
    const { state, reason } = await kind.monitor(never());
    if (state === "failed") return reason ?? "";
    assert.equal(state, "running");
    await sleep(50);
  }
}

export async function activeState(name: string): Promise<string> {
  return (await showUnit(name, never())).ActiveState;
}

export function untilState(name: string, state: string): Promise<void> {
  return eventually(`${name} is ${state}`, async () => await activeState(name) === state);
}

/**
 * Holds the lock of a package manager, in the overlay of the private systemd. It belongs to the
 * descriptor (F_OFD_SETLK), because a process does not see its own ordinary locks.
 */
export function packageLock(name: string): Disposable {
  const [F_OFD_SETLK, F_WRLCK] = [37, 1];
  Deno.mkdirSync(`/var/lib/${name.split("/")[0]}`, { recursive: true });
  const fd = openSync(`/var/lib/${name}`, "w");
  const lock = Slab.allocate(32);
  lock.bytes[0] = F_WRLCK;
  check(libc.fcntl(fd, F_OFD_SETLK, lock.address), "fcntl", name);
  lock.free();
  return { [Symbol.dispose]: () => closeSync(fd) };
}

/** Units and their resources, for the scenarios that run beside a real systemd. */
import assert from "node:assert/strict";
import type { SystemdResource } from "../../src/config/types.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { SystemdKind } from "../../src/resource/kinds/systemd.ts";
import { showUnit } from "../../src/resource/systemd/systemctl.ts";
import { never, type TestContext, testContext, TIMES } from "./fixtures.ts";

export function config(unit: string, change: Partial<SystemdResource> = {}): SystemdResource {
  return { kind: "systemd", id: `systemd:${unit}`, ...TIMES, unit, ...change };
}

export async function systemctl(...args: string[]): Promise<void> {
  const { code, stderr } = await new Deno.Command("systemctl", { args, stdin: "null" }).output();
  assert.equal(code, 0, `systemctl ${args.join(" ")}: ${new TextDecoder().decode(stderr)}`);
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
export async function untilDown(kind: SystemdKind): Promise<string> {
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

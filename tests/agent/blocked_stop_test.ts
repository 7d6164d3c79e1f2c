import assert from "node:assert/strict";
import { releaseUnit } from "../../src/agent/blocked_stop.ts";
import type { ServiceManager } from "../../src/os/process/notify.ts";
import { statOf } from "../../src/os/process/process.ts";
import { until } from "../wait.ts";

async function notifications(isSystemd: boolean): Promise<string[]> {
  const sent: string[] = [];
  const manager = { isSystemd, notify: (message: string) => void sent.push(message) };
  await releaseUnit(manager as unknown as ServiceManager);
  return sent;
}

Deno.test("an agent that cannot exit gives systemd a main process that exits by itself", async () => {
  assert.deepEqual(await notifications(false), []);
  const sent = (await notifications(true)).join("\n");
  assert.match(sent, /^MAINPID=\d+$/);
  const pid = Number(sent.split("=")[1]);
  await until("the new main process has exited", () => (statOf(pid)?.state ?? "Z") === "Z");
});

import assert from "node:assert/strict";
import { inspectDriver } from "../../src/os/device/watchdog.ts";

const IPMI = "/sys/module/ipmi_watchdog/parameters";

function judge(identity: string, options: number, files: Record<string, string> = {}) {
  return inspectDriver("/dev/watchdog", identity, options, (path) => files[path] ?? "");
}

Deno.test("the IPMI watchdog is accepted although it reports no options", () => {
  const files = { [`${IPMI}/action`]: "reset", "/sys/class/watchdog/watchdog0/nowayout": "1" };
  assert.deepEqual(judge("IPMI", 0, files), { unusable: null, stays: false });
  assert.equal(judge("IPMI", 0, { [`${IPMI}/nowayout`]: "Y" }).stays, true);
  assert.match(judge("IPMI", 0, { [`${IPMI}/action`]: "none" }).unusable!, /action=reset/);
});

Deno.test("any other watchdog must report that it survives the agent", () => {
  assert.match(judge("other", 0).unusable!, /disarmed when the agent dies/);
  const files = { "/sys/class/watchdog/watchdog0/nowayout": "1" };
  assert.deepEqual(judge("other", 0x100, files), { unusable: null, stays: true });
});

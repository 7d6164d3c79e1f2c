import assert from "node:assert/strict";
import { WatchdogMark } from "../../src/agent/fencing/watchdog_mark.ts";

Deno.test("the watchdog mark survives an agent restart, but not a reboot", async () => {
  const folder = await Deno.makeTempDir();
  try {
    const mark = new WatchdogMark(folder);
    assert.equal(mark.read(), null);
    mark.write(3);
    assert.equal(new WatchdogMark(folder).read(), 3);
    assert.equal(new WatchdogMark(folder, "another boot").read(), null);
    mark.write(null);
    assert.equal(mark.read(), null);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
});

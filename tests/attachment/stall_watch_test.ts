/** The detection of a Primary whose I/O thread is blocked. */
import assert from "node:assert/strict";
import { StallWatch } from "../../src/attachment/stall_watch.ts";
import type { VolumeReport } from "../../src/volume/types.ts";
import { SETTINGS } from "./settings.ts";

Deno.test("a blocked Primary is reported once, and an idle one is not reported", () => {
  const heard: unknown[] = [];
  const watch = new StallWatch(SETTINGS, {
    onReport: ({ blocked }) => heard.push(blocked),
    onNote: ({ rule }) => heard.push(rule),
  });
  watch.report = { role: "Primary" } as VolumeReport;
  for (const activity of [1, 1, 2, 2, 3]) watch.check(activity);
  assert.equal(heard.length, 0);
  for (const activity of [3, 3, 3, 4, 5]) watch.check(activity);
  assert.deepEqual(heard, [true, "primary-blocked", false]);
});

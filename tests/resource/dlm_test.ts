/** The refusal of a lockspace that nobody serves. A directory stands for the kernel's controls. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { refuseUnjoined, refuseUntil } from "../../src/resource/mount/gfs2/dlm.ts";
import { eventually, withDirectory } from "./fixtures.ts";

/** Waits for a refusal, and then removes the lockspace as the kernel does. */
async function expectRefusal(controls: string): Promise<void> {
  const answer = `${controls}/event_done`;
  const isRefused = () => existsSync(answer) && Deno.readTextFileSync(answer) === "-4";
  await eventually("the refusal", isRefused);
  await Deno.remove(`${controls}/id`);
}

withDirectory("a lockspace is refused only if it has never been started", async (controls) => {
  await Deno.writeTextFile(`${controls}/id`, "1650553699\n");
  await refuseUnjoined(controls);
  assert.ok(!existsSync(`${controls}/event_done`));
  await Deno.writeTextFile(`${controls}/id`, "0\n");
  await Promise.all([refuseUnjoined(controls), expectRefusal(controls)]);
});

withDirectory("a lockspace that appears after its start has ended is refused", async (controls) => {
  // Breaks when a mount(8) that has survived SIGKILL waits for ever, so that the node must be reset.
  const exit = Promise.withResolvers<void>();
  let looks = 0;
  const watch = refuseUntil(exit.promise, () => ++looks < 2, controls);
  await eventually("the end of the service", () => looks > 2);
  await Deno.writeTextFile(`${controls}/id`, "0\n");
  await expectRefusal(controls).finally(exit.resolve);
  await watch;
});

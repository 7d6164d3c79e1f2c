/** The periodic observation of a running group. */
import assert from "node:assert/strict";
import { ProfileWatch } from "../../../src/agent/profiles/profile_watch.ts";
import type { Config, ResourceConfig } from "../../../src/config/types.ts";
import { runningMs } from "../../../src/os/process/running_time.ts";
import type { Starter } from "../../../src/resource/resource_processes.ts";
import { eventually, sh, TIMES, withDirectory } from "../fixtures.ts";

withDirectory("an observation that keeps failing is reported until it succeeds", async (state) => {
  // Breaks when the failure is only logged, so that the verdict stays OK.
  const resources: ResourceConfig[] = [
    { kind: "command", id: "command:app", ...TIMES, start: sh("true"), stop: sh("true") },
  ];
  const config = { paths: { state }, groups: [{ name: "web", resources }] } as unknown as Config;
  let isBroken = true;
  const starter = {
    instance: "test",
    get guard() {
      if (isBroken) throw new Error("too many open files");
      return undefined;
    },
  } as Starter;
  const watch = new ProfileWatch(config, "a", () => {});
  const later = () => watch.failure("web", runningMs() + 120_000);
  try {
    watch.steady("web", resources, starter);
    assert.equal(watch.failure("web"), undefined);
    assert.match(later()!, /does not finish/);
    await eventually("the error", () => /too many open files/.test(later()!));
    isBroken = false;
    await eventually("the recovery", () => later() === undefined);
  } finally {
    await watch.close();
  }
});

/** The processor time and the priority with which the executable starts. */
import assert from "node:assert/strict";
import { HOLD } from "../../../src/cluster/register/windows.ts";
import { readTextOrEmpty } from "../../../src/os/best_effort.ts";
import { LOAD_IN_REAL_TIME } from "../../../src/os/process/scheduling.ts";
import { basculeExecutable } from "../../executable.ts";
import { skippedFor, whyNot } from "../../needs.ts";
import { prioritiesOf, statField } from "../../os/priorities.ts";
import { until } from "../../wait.ts";
import { LONG_DEADTIME, withCluster } from "../cluster.ts";
import { e2eTest } from "../network.ts";
import type { Node } from "../node.ts";
import { say } from "../restarts.ts";

/** The shortest time limits of a restart. A 2 GHz Xeon needs about a third of each. */
const MOST = { dryRun: 1200, start: HOLD } as const;
const MS_PER_TICK = 10;
const SERVICE = '{ kind = "process", name = "app", command = ["/bin/sh", "-c", ' +
  '"env >$BASCULE_RUNTIME_DIR/env; exec sleep 600"] }';

/** The processor time of the agent and of its exited children, in milliseconds. */
function costOf({ pid }: Node) {
  const time = (user: number) =>
    MS_PER_TICK * (statField(`${pid}`, user) + statField(`${pid}`, user + 1));
  return { own: time(14), children: time(16) };
}

const wasHurried = ({ pid }: Node) =>
  Deno.readTextFileSync(`/proc/${pid}/environ`).includes(LOAD_IN_REAL_TIME);

e2eTest(
  "a restart in place is cheap, and uses real time only briefly and if that is configured",
  [],
  () =>
    withCluster({ sizeMiB: 8, deadtime: LONG_DEADTIME, resources: [SERVICE] }, async (cluster) => {
      const { alpha } = cluster;
      await cluster.start();
      const isRealTime = (await alpha.status())!.scheduling === "real-time";
      const before = costOf(alpha);
      assert.match(await say(alpha, "restart"), /web kept running/);
      const after = costOf(alpha);
      // Breaks when the program has become so slow to load that a default cluster cannot restart.
      const [dryRun, start] = [after.children - before.children, after.own - before.own];
      assert.ok(dryRun > 0 && dryRun < MOST.dryRun, `the dry run needed ${dryRun} ms`);
      assert.ok(start < MOST.start, `the start needed ${start} ms`);

      // Breaks when the new program waits for the processor, or its Workers keep their priority.
      assert.equal(wasHurried(alpha), isRealTime);
      const usual = isRealTime ? "0 10" : "0";
      await cluster.until("the Workers are ordinary", () => prioritiesOf(alpha.pid) === usual);
      const file = `${alpha.directory}/run/env`;
      await Deno.remove(file);
      await say(alpha, "restart", "web");
      await cluster.until("the service has started", () => readTextOrEmpty(file) !== "");
      assert.ok(!readTextOrEmpty(file).includes(LOAD_IN_REAL_TIME));

      // Breaks when the restart that applies realtime = false still uses real time.
      cluster.reconfigure(["[cluster]", "[cluster]\nrealtime = false"]);
      await say(alpha, "config", "push");
      await say(alpha, "restart");
      assert.deepEqual([wasHurried(alpha), prioritiesOf(alpha.pid)], [false, "0"]);
    }),
);

const realTimeTest = skippedFor(whyNot(["cc", "chrt"], ["chrt -r 2 true", "real-time scheduling"]));

realTimeTest("a program that hangs while it loads loses its real-time priority", async () => {
  // Breaks when a faulty executable can starve the machine. This job waits for its order.
  await using child = new Deno.Command("chrt", {
    args: ["-r", "1", await basculeExecutable(), "--job", "inspection"],
    env: { [LOAD_IN_REAL_TIME]: "1" },
    stdin: "piped",
  }).spawn();
  const isLoaded = () => readTextOrEmpty(`/proc/${child.pid}/maps`).includes("/bascule");
  const isOrdinary = () => isLoaded() && prioritiesOf(child.pid) === "0";
  await until("all threads are ordinary", isOrdinary, { timeout: 60_000 });
  await child.stdin.close();
});

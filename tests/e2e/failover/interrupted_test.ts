/** The agent is killed while it starts, restarts or stops a service that writes to a file system. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { long } from "../../long.ts";
import { untilAdoptable } from "../adoptable.ts";
import { type Cluster, RESTART_DEADTIME, withCluster } from "../cluster.ts";
import { FILES, keepMounts, NEEDS, shell } from "../mounted_volume.ts";
import { e2eTest, must } from "../network.ts";
import type { Node } from "../node.ts";

type Step = "start" | "stop";

/** It writes one line when its stop begins and one when that ends, and never flushes them. */
const SERVICE = `exec 9>>../lock; flock -n 9 || touch ../twice
end() {
  trap '' TERM; echo stopping >>mnt/log
  while [ -e ../hold-stop ]; do touch ../held-stop; sleep 0.05; done
  echo stopped >>mnt/log; exit
}
trap end TERM; echo started >>mnt/log; touch ready
while :; do sleep 0.1; done`;
const HEALTH = "[ -e ready ] && { [ ! -e ../hold-start ] || ! touch ../held-start; }";
const RESOURCES = [
  FILES,
  `{ kind = "process", name = "app", command = ${shell(SERVICE)}, health = ${shell(HEALTH)}, ` +
  'start_timeout = "10m", stop_timeout = "10m" }',
];

/**
 * Lets `cause` begin a start or a stop of the service, and restarts the agent in the middle of it. The
 * steps that follow the first one are held for a later call.
 */
async function crash(cluster: Cluster, node: Node, steps: readonly Step[], cause?: () => unknown) {
  const fileOf = (name: string) => `${cluster.network.directory}/${name}`;
  const [hold, held] = [fileOf(`hold-${steps[0]}`), fileOf(`held-${steps[0]}`)];
  Deno.writeTextFileSync(hold, "");
  const caused = cause?.();
  await cluster.until(`the service is in its ${steps[0]}`, () => existsSync(held));
  for (const step of steps) Deno.writeTextFileSync(fileOf(`hold-${step}`), "");
  const adoptions = () => node.log.split("adopted web").length;
  const before = adoptions();
  await untilAdoptable(cluster, node);
  await node.kill();
  Deno.removeSync(hold);
  node.start();
  await cluster.until("the group is adopted", () => adoptions() > before);
  Deno.removeSync(held);
  await caused;
}

/** Asserts that the service has run once at a time, and that each of its stops is on the volume. */
async function assertClean(cluster: Cluster, node: Node, leastStops: number): Promise<void> {
  await cluster.waitForOwner(node);
  const log = Deno.readTextFileSync(`/proc/${node.pid}/root${node.directory}/mnt/log`);
  assert.match(log, new RegExp(`^(started\nstopping\nstopped\n){${leastStops},}started\n$`));
  assert.ok(!existsSync(`${cluster.network.directory}/twice`));
  for (const { log } of cluster.nodes) assert.doesNotMatch(log, /leftover-swept|guard-ended/);
}

function scene(body: (cluster: Cluster) => Promise<void>): () => Promise<void> {
  const options = { sizeMiB: 16, deadtime: RESTART_DEADTIME, resources: RESOURCES };
  return () =>
    withCluster(options, async (cluster) => {
      for (const node of [cluster.alpha, cluster.beta]) await keepMounts(node);
      await body(cluster);
    });
}

e2eTest(
  "a start or a stop that a crash interrupts is repeated, and a second crash causes a switchover",
  NEEDS,
  scene(async (cluster) => {
    // Breaks when a crash of the agent kills the service, or a fatal start is repeated forever.
    const { alpha, beta, witness } = cluster;
    await cluster.start();
    await crash(
      cluster,
      alpha,
      ["stop", "start"],
      () => alpha.bascule("restart", "web", "process:app"),
    );
    await crash(cluster, alpha, ["start"]);
    await assertClean(cluster, beta, 2);
    assert.match(alpha.log, /failed on alpha: the agent crashed repeatedly/);

    await crash(cluster, beta, ["stop"], () => must(witness.command("stop", "web")));
    await must(witness.command("start", "web"));
    await assertClean(cluster, beta, 3);
  }),
  180_000,
);

long(e2eTest)(
  "a switchover that a crash interrupts is completed",
  NEEDS,
  scene(async (cluster) => {
    const { alpha, beta, witness } = cluster;
    await cluster.start();
    await crash(cluster, alpha, ["stop"], () => witness.bascule("move", "web", "beta"));
    await assertClean(cluster, beta, 1);
  }),
  180_000,
);

long(e2eTest)(
  "a starting group is adopted, and so are the volumes of a stopped one, without its service",
  NEEDS,
  scene(async (cluster) => {
    const { alpha } = cluster;
    await cluster.createVolumes();
    await crash(cluster, alpha, ["start"], () => cluster.nodes.forEach((node) => node.start()));
    await assertClean(cluster, alpha, 1);
    await must(alpha.command("stop", "web"));
    await cluster.until("it is served", async () => (await alpha.volume())?.role === "Primary");
    await untilAdoptable(cluster, alpha);
    await alpha.kill();
    alpha.start();
    await cluster.until("the group is adopted", () => alpha.log.split("adopted web").length > 2);
    await must(alpha.command("start", "web"));
    await assertClean(cluster, alpha, 2);
    assert.equal(alpha.log.split("process:app started").length - 1, 2);
  }),
  180_000,
);

/** The phases of moves in a real cluster, as `bascule drill` and `bascule explain` show them. */
import assert from "node:assert/strict";
import type { Outage } from "../../../src/status/phases/types.ts";
import { type Cluster, withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";
import type { Node } from "../node.ts";

/** A service that runs the script `start` or `stop` of its node once, if the test has written it. */
const APP = `{ kind = "command", name = "app", restarts = 0, ` +
  ["start", "stop"].map((action) =>
    `${action} = ["sh", "-c", 'f="$BASCULE_RUNTIME_DIR/${action}"; ` +
    `if [ -e "$f" ]; then mv "$f" "$f.began"; . "$f.began"; fi']`
  ).join(", ") + " }";
const IDLE = `{ kind = "process", name = "idle", command = ["sleep", "900"] }`;

function onNext(node: Node, action: "start" | "stop", script: string): void {
  Deno.writeTextFileSync(`${node.directory}/run/${action}`, script);
}

/** Waits until the witness has all measurements of the move that has brought the group to `to`. */
async function lastMove(cluster: Cluster, to: Node): Promise<Outage> {
  await cluster.waitForOwner(to);
  const epoch = await cluster.epoch(to);
  let move: Outage | undefined;
  await cluster.until("the witness has the phases", async () => {
    const { stdout } = await cluster.witness.bascule("explain", "web", "--json");
    move = JSON.parse(stdout).groups[0].lastMove;
    return move?.epoch === epoch && move.unreported.length === 0;
  });
  return move!;
}

/** A busy machine prolongs any phase, so only a step of the clock can exceed the upper limit. */
function assertTook({ phases, totalMs }: Outage, text: string, least: number): void {
  const { ms = -1 } = phases.find((phase) => phase.text === text) ?? {};
  assert.ok(ms >= least && totalMs < 600_000, `${text}: ${JSON.stringify(phases)}`);
}

/** Gives a node a wall clock that is an hour ahead, and returns a script that sets it back. */
function misadjustClock(node: Node): string {
  const file = `${node.directory}/clock`;
  Deno.writeTextFileSync(file, "+1h\n");
  node.enter = [
    ...node.enter,
    "env",
    "LD_PRELOAD=/usr/$LIB/faketime/libfaketimeMT.so.1",
    `FAKETIME_TIMESTAMP_FILE=${file}`,
    "FAKETIME_CACHE_DURATION=1",
    "FAKETIME_DONT_FAKE_MONOTONIC=1",
  ];
  return `echo -1h >${file}`;
}

e2eTest(
  "the phases of a move name the slow service, although a clock is set during the move",
  ["faketime"],
  () =>
    withCluster(
      { sizeMiB: 8, resources: [APP, IDLE], group: [`failback = "never"`] },
      async (cluster) => {
        // Breaks when a duration is taken from the wall clock, or a node's spans do not reach the others.
        const { alpha, beta, witness } = cluster;
        const setClock = misadjustClock(beta);
        await cluster.start();
        onNext(beta, "start", `${setClock}; sleep 2.5`);
        onNext(beta, "stop", "sleep 2");
        await cluster.waitUntilDrillable(witness);
        const stdout = await must(witness.command("drill", "web", "--yes"));
        // A busy disk can be slower still, so the service need not be marked as the slowest phase.
        for (const action of ["start", "stop"]) {
          const line = new RegExp(`([\\d.]+) s  service  ${action} of command:app on beta`);
          assert.ok(Number(line.exec(stdout)?.[1]) >= 1, stdout);
        }
        assert.match(stdout, /s {2}bascule {2}check that process:idle on \w+ keeps running/);
        assert.ok(Number(/^beta +alpha +([\d.]+) s/m.exec(stdout)?.[1]) >= 2, stdout);
        assert.ok(Date.parse(beta.journal().at(-1)!.time) < Date.now() - 3_000_000);
        assert.match(
          (await alpha.bascule("explain", "web", "--verbose")).stdout,
          /last move {2}beta → alpha at .*\d s {2}service {2}stop of command:app on beta/s,
        );

        onNext(beta, "start", "sleep 0.6; exit 1");
        await cluster.waitUntilDrillable(alpha);
        const failed = await alpha.bascule("drill", "web", "--yes");
        assert.match(failed.stdout, /^Phases of alpha → beta → alpha: /m);
        assertTook(await lastMove(cluster, alpha), "failed start of command:app on beta", 100);
        await must(alpha.command("cleanup", "web"));
        await cluster.waitInSync(alpha);

        // An agent that is stopped must report its part before the outage has ended.
        onNext(alpha, "stop", "sleep 0.6");
        onNext(beta, "start", `kill -STOP ${beta.pid}; sleep 0.8; kill -CONT ${beta.pid}`);
        await alpha.stop();
        const move = await lastMove(cluster, beta);
        assertTook(move, "stop of command:app on alpha", 100);
        assertTook(move, "pause of the agent on beta", 600);
      },
    ),
);

/**
 * Kills one or both agents at random moments under two concurrent workloads: fio with verification,
 * and overlapping requests of any size. After each recovery, all acknowledged writes must exist and
 * the replicas must be identical.
 *
 * `BASCULE_KILLS` sets the number of rounds, and `BASCULE_SEED` the random seed.
 */
import assert from "node:assert/strict";
import { errorMessage } from "../../../src/base/errors.ts";
import { sleep } from "../../../src/os/process/timers.ts";
import { SeededRandom } from "../../../src/sim/ground/seeded_random.ts";
import { SEED } from "../../seed.ts";
import { type Cluster, withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";
import type { Node } from "../node.ts";
import { OverlappingLoad } from "../overlapping_load.ts";
import { sized } from "../../size.ts";

const MIB = 1 << 20;
const HALF = 32 * MIB;
const ROUNDS = Number(Deno.env.get("BASCULE_KILLS") ?? sized(2, 6));
const SHOW = Deno.env.has("BASCULE_KILLS");

function fio(node: Node, ...args: string[]): string[] {
  const uri = `nbd+unix:///data?socket=${node.socket}`;
  const region = ["--offset", `${HALF}`, "--size", `${HALF}`, "--bs=4k", "--verify=crc32c"];
  // Use threads, because a job in a separate process would survive when fio is killed. Do not save
  // the verify state, because an aborted job would leave it in the working directory.
  const fixed = ["--thread", "--name=load", "--ioengine=nbd", "--verify_state_save=0"];
  return ["fio", ...fixed, `--uri=${uri}`, ...region, ...args];
}

/**
 * Runs fio, which writes random blocks and verifies them continuously until it is stopped or fails.
 */
class VerifiedLoad {
  readonly #child: Deno.ChildProcess;
  readonly #output: Promise<Deno.CommandOutput>;

  constructor(node: Node, directory: string) {
    const [program, ...args] = fio(
      node,
      "--rw=randwrite",
      "--iodepth=8",
      "--verify_backlog=256",
      "--verify_fatal=1",
      "--time_based",
      "--runtime=600",
    );
    this.#child = new Deno.Command(program!, {
      args,
      cwd: directory,
      stdin: "null",
      stdout: "piped",
      stderr: "piped",
    }).spawn();
    this.#output = this.#child.output();
  }

  /** Kills fio, and fails if it has reported a verification error. */
  async end(): Promise<void> {
    try {
      this.#child.kill("SIGKILL");
    } catch {
      // fio has already exited because its connection was closed.
    }
    const { stdout, stderr } = await this.#output;
    const said = new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr);
    assert.doesNotMatch(said, /verify|crc32c: |bad (magic|header|length)/i);
  }
}

async function round(
  cluster: Cluster,
  random: SeededRandom,
  load: OverlappingLoad,
): Promise<string> {
  const owner = await cluster.waitForAnyOwner();
  const other = cluster.other(owner);
  const epoch = await cluster.epoch(owner);
  const nbd = await owner.nbd();
  const verified = new VerifiedLoad(owner, cluster.network.directory);
  const before = load.answered;
  const running = load.run(nbd, 1 + random.below(12));
  const lot = random.below(100);
  const victims = lot < 45 ? [owner] : lot < 70 ? [other] : lot < 85 ? [owner, other] : [
    other,
    owner,
  ];
  try {
    await cluster.until("a change is acknowledged", () => load.answered > before);
    await sleep(200 + random.below(1200));
    for (const victim of victims) {
      await sleep(random.below(3) * random.below(150));
      await victim.kill();
    }
    await sleep(random.below(3) * random.below(700));
    for (const victim of victims) {
      victim.start();
      await sleep(random.below(2) * random.below(500));
    }
    if (victims.includes(owner)) {
      await running;
    } else {
      // The load continues while the Secondary is down and during its resync.
      await cluster.waitInSync(owner);
      load.stop();
      await running;
    }
  } finally {
    load.stop();
    await nbd.close();
    await running;
    await verified.end();
  }
  const now = await cluster.waitForAnyOwner(victims.includes(owner) ? epoch : 0);
  await cluster.waitInSync(now);
  const look = await now.nbd();
  try {
    await load.verify(look);
    await look.flush();
  } finally {
    await look.disconnect();
  }
  await must(fio(now, "--rw=read", "--iodepth=8", "--verify_fatal=1"));
  assert.ok(await cluster.sameData(), "the replicas differ");
  return `${victims.map(({ name }) => name).join(" and ")} killed, ${owner.name} owned, ` +
    `${now.name} owns`;
}

e2eTest(
  `${ROUNDS} random kills of either or both agents under load lose nothing`,
  ["fio", "cmp"],
  () =>
    withCluster({ sizeMiB: 2 * HALF / MIB }, async (cluster) => {
      // Breaks when a crash leaves the replicas different, or an acknowledged write is lost.
      assert.ok(ROUNDS > 0, "BASCULE_KILLS is not a number");
      const random = new SeededRandom(SEED);
      const load = new OverlappingLoad(0, HALF, () => random.below(1 << 30) / (1 << 30));
      await cluster.start();
      await must(fio(cluster.alpha, "--rw=write", "--iodepth=8", "--do_verify=0"));
      let done = 0;
      try {
        for (; done < ROUNDS; done++) {
          const before = load.answered;
          const what = await round(cluster, random, load);
          if (!SHOW) continue;
          const counts = `${load.answered - before} changes, ${load.judged} reads judged so far`;
          // deno-lint-ignore no-console -- a long run reports its progress
          console.log(`${done + 1}: ${what}; ${counts}`);
        }
      } catch (error) {
        const seed = `seed ${SEED}, round ${done + 1}`;
        throw new Error(`${seed}: ${errorMessage(error)}`, {
          cause: error,
        });
      }
    }),
  ROUNDS * 60_000,
);

/**
 * Injects random faults into three agents: SIGKILL, SIGSTOP and SIGCONT, pulled cables and
 * partitions. One client writes numbered blocks continuously and verifies them after each failover.
 * Another polls which host has the address. This checks the simulator's guarantees with real
 * processes.
 *
 * `BASCULE_FAULT_SECONDS` sets the duration, and `BASCULE_SEED` the sequence of faults. Their exact
 * timing is not reproducible.
 */
import assert from "node:assert/strict";
import { errorMessage } from "../../../src/base/errors.ts";
import { sleep } from "../../../src/os/process/timers.ts";
import { SeededRandom } from "../../../src/sim/ground/seeded_random.ts";
import { SEED } from "../../seed.ts";
import type { Answers } from "../address_poll.ts";
import { type Cluster, VIRTUAL_ADDRESS, withCluster } from "../cluster.ts";
import { blocks, Ledger } from "../ledger.ts";
import { e2eTest } from "../network.ts";
import type { Node } from "../node.ts";
import { sized } from "../../size.ts";

const SECONDS = Number(Deno.env.get("BASCULE_FAULT_SECONDS") ?? sized(25, 45));
const BLOCKS = blocks(0, 512);

/** Polls from the client host to find out which nodes respond on the virtual IP address. */
class AddressPoll {
  readonly answers: Answers[] = [];
  readonly #child: Deno.ChildProcess;
  readonly #reading: Promise<void>;

  constructor({ network }: Cluster) {
    const program = new URL("../address_poll.ts", import.meta.url).pathname;
    const asks = ["eth0", network.address("client", 0), VIRTUAL_ADDRESS];
    const deno = [Deno.execPath(), "run", "-A", "--quiet", program, ...asks];
    const [command = "", ...args] = network.on("client", deno);
    this.#child = new Deno.Command(command, { args, stdin: "null", stdout: "piped" }).spawn();
    this.#reading = this.#read();
  }

  /** The sequence of MAC addresses that have held the address, without consecutive repeats. */
  get owners(): string[] {
    const macs = this.answers.flatMap((each) => each.macs);
    return macs.filter((mac, index) => mac !== macs[index - 1]);
  }

  async end(): Promise<void> {
    this.#child.kill("SIGKILL");
    await this.#child.status;
    await this.#reading;
  }

  async #read(): Promise<void> {
    let rest = "";
    for await (const text of this.#child.stdout.pipeThrough(new TextDecoderStream())) {
      const lines = (rest + text).split("\n");
      rest = lines.pop()!;
      for (const line of lines) this.answers.push(JSON.parse(line));
    }
  }
}

/** The node that reports running the group in the highest epoch, or null. */
async function server(cluster: Cluster): Promise<{ node: Node; epoch: number } | null> {
  let best: { node: Node; epoch: number } | null = null;
  for (const node of [cluster.alpha, cluster.beta]) {
    const group = await node.group();
    const epoch = group?.epoch ?? 0;
    const serves = group?.owner === node.name && group.state === "running";
    if (serves && epoch > (best?.epoch ?? 0)) best = { node, epoch };
  }
  return best;
}

/** A client that keeps writing to the current active node until it is stopped. */
class Writer {
  readonly ledger = new Ledger();
  /** The number of failovers after which all acknowledged writes were verified. */
  verified = 0;
  #over = false;

  async run(cluster: Cluster): Promise<void> {
    let epoch = 0;
    while (!this.#over) {
      const found = await server(cluster);
      if (found === null || found.epoch < epoch) {
        await sleep(50);
        continue;
      }
      const isFailover = found.epoch > epoch;
      let nbd;
      try {
        nbd = await found.node.nbd();
      } catch {
        // The node has failed since it reported its status.
        await sleep(50);
        continue;
      }
      let ended = false;
      const work = (async () => {
        if (isFailover && epoch > 0) await this.ledger.verify(nbd);
        if (isFailover && epoch > 0) this.verified++;
        epoch = found.epoch;
        await this.ledger.load(nbd, BLOCKS);
      })().finally(() => ended = true);
      // I/O errors and disconnects are expected. A verification failure is rethrown below.
      work.catch(() => {});
      while (!ended && !this.#over && !await this.#moved(cluster, found.epoch)) await sleep(100);
      await nbd.close();
      await work.catch((error) => {
        if (error instanceof assert.AssertionError) throw error;
      });
    }
  }

  stop(): void {
    this.#over = true;
  }

  /**
   * Whether the group has moved on. Requests to a hung node are not answered until it learns that
   * it was replaced.
   */
  async #moved(cluster: Cluster, epoch: number): Promise<boolean> {
    const now = await server(cluster);
    return now !== null && now.epoch > epoch;
  }
}

/** A fault, with its description and the functions that inject and repair it. */
interface Fault {
  readonly what: string;
  begin(): Promise<void>;
  end(): Promise<void>;
}

function fault(cluster: Cluster, node: Node, random: SeededRandom): Fault {
  const { network } = cluster;
  const others = cluster.nodes.filter((each) => each !== node).map(({ name }) => name);
  const lot = random.below(100);
  if (lot < 30) {
    return {
      what: `kill ${node.name}`,
      begin: () => node.kill(),
      end: () => Promise.resolve(node.start()),
    };
  }
  if (lot < 60) {
    return {
      what: `stop ${node.name}`,
      begin: () => Promise.resolve(node.pause()),
      end: () => Promise.resolve(node.resume()),
    };
  }
  if (lot < 75) {
    const cables = ([[0, 1], [0], [1]] as const)[random.below(3)]!;
    return {
      what: `pull cables ${cables.join(" and ")} of ${node.name}`,
      begin: () => network.plug(node.name, false, cables),
      end: () => network.plug(node.name, true, cables),
    };
  }
  const from = random.is(0.5) ? others : [others[random.below(2)]!];
  return {
    what: `cut ${node.name} off ${from.join(" and ")}`,
    begin: () => network.cut(node.name, from),
    end: () => network.heal(node.name, from),
  };
}

/** Injects a series of faults. Sometimes two faults are active at once on different nodes. */
async function injectFaults(
  cluster: Cluster,
  random: SeededRandom,
  story: string[],
): Promise<void> {
  const end = performance.now() + SECONDS * 1000;
  const begun = Date.now();
  const say = (text: string) =>
    story.push(`${((Date.now() - begun) / 1000).toFixed(1)} s: ${text}`);
  while (performance.now() < end) {
    await sleep(random.below(3000));
    const nodes = [...cluster.nodes];
    const first = nodes.splice(random.below(nodes.length), 1)[0]!;
    const second = nodes[random.below(nodes.length)]!;
    const faults = [fault(cluster, first, random)];
    // Avoid two simultaneous partitions, because the same pair of nodes could be reconnected twice.
    if (random.is(0.3)) {
      const other = fault(cluster, second, random);
      if (!(other.what.startsWith("cut") && faults[0]!.what.startsWith("cut"))) faults.push(other);
    }
    for (const each of faults) {
      say(each.what);
      await each.begin();
      await sleep(random.below(1500));
    }
    await sleep(random.below(5000));
    for (const each of faults) {
      say(`repair: ${each.what}`);
      await each.end();
      await sleep(random.below(500));
    }
  }
}

async function live(cluster: Cluster, story: string[]): Promise<void> {
  const { network } = cluster;
  cluster.replicateOverBoth();
  await cluster.start();
  const poll = new AddressPoll(cluster);
  const writer = new Writer();
  const writing = writer.run(cluster);
  try {
    await Promise.race([injectFaults(cluster, new SeededRandom(SEED), story), writing]);
    // All faults have been repaired, so the cluster must recover without intervention.
    const owner = await cluster.waitForAnyOwner();
    await cluster.waitInSync(owner);
    writer.stop();
    await writing;
    const nbd = await owner.nbd();
    await writer.ledger.verify(nbd);
    await nbd.flush();
    await nbd.disconnect();
    await cluster.waitForSameData();
  } finally {
    writer.stop();
    await writing.catch(() => {});
    await poll.end();
  }
  const names = new Map<string, string>();
  for (const { name } of [cluster.alpha, cluster.beta]) names.set(await network.mac(name), name);
  for (const { at, macs } of poll.answers) {
    assert.ok(macs.length <= 1, `${new Date(at).toISOString()}: both nodes have the address`);
    for (const mac of macs) assert.ok(names.has(mac), `an unknown host has the address: ${mac}`);
  }
  assert.ok(writer.ledger.acknowledged > 100, `${writer.ledger.acknowledged} writes acknowledged`);
  const owners = poll.owners.map((mac) => names.get(mac)).join(", then ");
  // deno-lint-ignore no-console -- what happened differs from run to run, and so does what it proves
  console.log(
    `${story.length} events; ${writer.ledger.acknowledged} writes acknowledged; all read back at ` +
      `${writer.verified} failovers; the address was at ${owners}`,
  );
}

e2eTest(
  `${SECONDS} s of random kills, stops, cuts and pulled cables (seed ${SEED}): nothing that was ` +
    "acknowledged is lost, and two nodes never have the address at once",
  [],
  () =>
    withCluster({}, async (cluster) => {
      // Breaks when the guarantees P1 to P4 hold only in the simulator.
      assert.ok(SECONDS > 0, "BASCULE_FAULT_SECONDS is not a number");
      const story: string[] = [];
      try {
        await live(cluster, story);
      } catch (error) {
        const what = errorMessage(error);
        throw new Error(`seed ${SEED}:\n${story.join("\n")}\n${what}`, { cause: error });
      }
    }),
  SECONDS * 1000,
);

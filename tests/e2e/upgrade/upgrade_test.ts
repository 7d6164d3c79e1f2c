/** A cluster of the last release is upgraded node by node while a client writes. */
import assert from "node:assert/strict";
import { basculeExecutable } from "../../executable.ts";
import { LAST_RELEASE, releasedExecutable } from "../../released/releases.ts";
import { type Cluster, type ClusterOptions, DEADTIME, withCluster } from "../cluster.ts";
import { blocks, Ledger } from "../ledger.ts";
import { e2eTest } from "../network.ts";
import type { Node } from "../node.ts";
import { say } from "../restarts.ts";

/** Each step writes blocks of its own, so that a later step cannot hide a loss by overwriting it. */
const BLOCKS_PER_STEP = 128;

/** The steps of an upgrade. Each node runs its program through a link, which an installation changes. */
class Upgrade {
  readonly #ledger = new Ledger();
  #nextBlock = 0;
  owner: Node;

  constructor(readonly cluster: Cluster, readonly program: string) {
    this.owner = cluster.alpha;
  }

  /** Runs a step under write load, and verifies all acknowledged writes on the owner after it. */
  async underLoad(step: () => Promise<unknown>, owner = this.owner): Promise<void> {
    const { cluster } = this;
    const client = await this.owner.nbd();
    const before = this.#ledger.acknowledged;
    const load = this.#ledger.load(client, this.#freshBlocks());
    try {
      await cluster.until("writes are acknowledged", () => this.#ledger.acknowledged > before + 50);
      await step();
      await cluster.waitForOwner(this.owner = owner);
      await cluster.waitInSync(owner);
      await cluster.until("all nodes vote", async () => {
        const { quorum } = await owner.status() ?? {};
        return quorum?.votes === cluster.nodes.length && quorum.solo === undefined;
      });
    } finally {
      await client.close();
      await load;
    }
    await cluster.waitForSameData();
    const reader = await owner.nbd();
    await this.#ledger.verify(reader).finally(() => reader.close());
  }

  /** Installs the new program, and restarts the agent as a service manager does. */
  async stopAndStart(node: Node, owner = this.owner): Promise<void> {
    await this.underLoad(async () => {
      this.#install(node);
      assert.equal(await node.stop(), 0);
      // These blocks are written only once, so the upgraded node gets them only by a resync.
      await this.cluster.waitForOwner(owner);
      const writer = await owner.nbd();
      await this.#ledger.writeAll(writer, this.#freshBlocks()).finally(() => writer.close());
      node.start();
      await this.#runsNewProgram(node);
    }, owner);
  }

  /** Installs the new program, and lets the running agent become that program. */
  async inPlace(node: Node): Promise<void> {
    await this.underLoad(async () => {
      this.#install(node);
      await say(node, "restart", "--disconnect");
      await this.#runsNewProgram(node);
    });
  }

  /** Moves the group to the other node. */
  async move(): Promise<void> {
    const target = this.cluster.other(this.owner);
    await this.underLoad(() => say(this.owner, "move", "web", target.name), target);
  }

  #install({ executable }: Node): void {
    Deno.removeSync(executable);
    Deno.symlinkSync(this.program, executable);
  }

  async #runsNewProgram(node: Node): Promise<void> {
    await this.cluster.until(`${node.name} answers`, async () => await node.status() !== null);
    assert.equal(Deno.readLinkSync(`/proc/${node.pid}/exe`), Deno.realPathSync(this.program));
  }

  #freshBlocks(): number[] {
    this.#nextBlock += BLOCKS_PER_STEP;
    return blocks(this.#nextBlock, BLOCKS_PER_STEP);
  }
}

async function withReleasedCluster(
  { isEncrypted = false, ...options }: ClusterOptions & { isEncrypted?: boolean },
  test: (upgrade: Upgrade) => Promise<void>,
): Promise<void> {
  const [released, program] = [await releasedExecutable(), await basculeExecutable()];
  await withCluster({ sizeMiB: 16, ...options }, async (cluster) => {
    const { alpha, nodes } = cluster;
    // Raise deadtime, because a restart in place is refused if the new program needs a third of it
    // to start.
    if (options.pair === undefined) cluster.reconfigure([`"${DEADTIME}ms"`, `"20s"`]);
    if (isEncrypted) cluster.reconfigure(["[volumes.data]\n", "[volumes.data]\nencrypt = true\n"]);
    for (const node of nodes) {
      Deno.symlinkSync(released, node.executable = `${node.directory}/bascule`);
    }
    await cluster.createVolumes();
    for (const node of nodes) node.start();
    await cluster.waitForOwner(alpha);
    await cluster.waitInSync(alpha);
    await test(new Upgrade(cluster, program));
    assert.deepEqual(cluster.fences, []);
  });
}

/** With beta upgraded and alpha not, the group moves both ways and neither node waits for the other. */
async function operateMixedCluster(upgrade: Upgrade): Promise<void> {
  const { alpha, beta } = upgrade.cluster;
  await upgrade.underLoad(async () => {
    await say(beta, "maintenance", "on");
    await say(beta, "maintenance", "off");
    await say(beta, "cleanup", "web");
  });
  await upgrade.move();
  await upgrade.move();
  await say(beta, "unmove", "web");
  assert.doesNotMatch(beta.log, /search-overdue|stray-/);
  for (const node of [alpha, beta]) {
    await upgrade.cluster.until(`${node.name} has the events of the other version`, async () => {
      const { code, stderr } = await node.bascule("events", "--all");
      return code === 0 && stderr === "";
    });
    const { nodes = [] } = await node.status() ?? {};
    assert.deepEqual(
      nodes.map(({ sameConfig }) => sameConfig),
      upgrade.cluster.nodes.map(() => true),
    );
  }
  assert.doesNotMatch(alpha.log + beta.log, /frames-refused/);
}

e2eTest(
  `majority: an upgrade from ${LAST_RELEASE} under load loses no acknowledged write`,
  ["xz", "cc"],
  () =>
    withReleasedCluster({}, async (upgrade) => {
      const { alpha, beta, witness } = upgrade.cluster;
      await upgrade.stopAndStart(beta);
      await operateMixedCluster(upgrade);
      await upgrade.inPlace(witness);
      const encrypted = async () =>
        (await beta.status())!.nodes.filter(({ links }) => links[0]!.encrypted).map((it) =>
          it.name
        );
      assert.ok((await encrypted()).includes("alpha"));
      await upgrade.inPlace(alpha);
      await upgrade.move();
      assert.deepEqual(await encrypted(), ["alpha", "witness"]);
    }),
);

e2eTest(
  `fencing, encrypted: an upgrade from ${LAST_RELEASE} under load loses no acknowledged write`,
  ["xz", "cc"],
  () =>
    withReleasedCluster({ pair: "fencing", isEncrypted: true }, async (upgrade) => {
      const { alpha, beta } = upgrade.cluster;
      await upgrade.stopAndStart(beta);
      await operateMixedCluster(upgrade);
      await upgrade.stopAndStart(alpha, beta);
      await upgrade.move();
    }),
);

/** A cluster of the last release is upgraded and rolled back node by node while a client writes. */
import assert from "node:assert/strict";
import { createHash, randomBytes } from "node:crypto";
import { readAt } from "../../../src/disk/disk_content.ts";
import { SICK_DISK_NEEDS, SickDisk } from "../../dataplane/sick_disk.ts";
import { basculeExecutable } from "../../executable.ts";
import { long } from "../../long.ts";
import { LAST_RELEASE, releasedExecutable } from "../../released/releases.ts";
import { type Cluster, type ClusterOptions, DEADTIME, withCluster } from "../cluster.ts";
import { blocks, Ledger } from "../ledger.ts";
import { e2eTest, must } from "../network.ts";
import type { Node } from "../node.ts";
import { CAPTURED_WRITES, readableWrites } from "../replication_capture.ts";
import { say } from "../restarts.ts";
import { addStores, digest, snapshot, SNAPSHOT_TOOLS, waitForStores } from "../snapshots.ts";
import { prepareSsh } from "../vault.ts";

/** Each step writes blocks of its own, so that a later step cannot hide a loss by overwriting it. */
const BLOCKS_PER_STEP = 128;

/** The steps of an upgrade. Each node runs its program through a link, which an installation changes. */
class Upgrade {
  readonly #ledger = new Ledger();
  #nextBlock = 0;
  owner: Node;
  /** Checks the replicas after each step. */
  checkReplicas = (): Promise<void> => this.cluster.waitForSameData();

  /** `program` is the one that the next steps install. */
  constructor(readonly cluster: Cluster, public program: string) {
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
    await this.checkReplicas();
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

  /** Asserts what the status of each data node and a capture of the network show. */
  async assertLink(protections: readonly (string | undefined)[], readable: number): Promise<void> {
    const { alpha, beta } = this.cluster;
    const volumes = [await alpha.volume(), await beta.volume()];
    assert.deepEqual(volumes.map((volume) => volume!.peers[0]!.protection), protections);
    const client = await this.owner.nbd();
    assert.equal(
      await readableWrites(this.cluster, client).finally(() => client.close()),
      readable,
    );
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

interface ReleasedOptions extends ClusterOptions {
  readonly isEncrypted?: boolean;
  /** Runs before the replicas are created. */
  readonly prepare?: (cluster: Cluster, cleanup: AsyncDisposableStack) => Promise<void>;
}

async function withReleasedCluster(
  { isEncrypted = false, prepare, ...options }: ReleasedOptions,
  test: (upgrade: Upgrade) => Promise<void>,
): Promise<void> {
  const [released, program] = [await releasedExecutable(), await basculeExecutable()];
  await withCluster({ sizeMiB: 16, ...options }, async (cluster) => {
    await using cleanup = new AsyncDisposableStack();
    const { alpha, nodes } = cluster;
    await prepare?.(cluster, cleanup);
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
  ["xz", "cc", "tcpdump"],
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
      await upgrade.assertLink(["encrypted", "encrypted"], 0);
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

// Breaks when an upgrade leaves the writes readable, or when the link fails beside the old version.
long(e2eTest)(
  `plain replication of ${LAST_RELEASE} is encrypted by the upgrade, and works after the rollback`,
  ["xz", "cc", "tcpdump"],
  () =>
    withReleasedCluster({}, async (upgrade) => {
      const { alpha, beta } = upgrade.cluster;
      await upgrade.assertLink([undefined, undefined], CAPTURED_WRITES);
      await upgrade.stopAndStart(beta);
      await upgrade.assertLink([undefined, "authenticated"], CAPTURED_WRITES);
      await upgrade.inPlace(alpha);
      await upgrade.assertLink(["encrypted", "encrypted"], 0);
      upgrade.program = await releasedExecutable();
      await upgrade.stopAndStart(beta);
      await upgrade.assertLink(["authenticated", undefined], CAPTURED_WRITES);
      await upgrade.inPlace(alpha);
      await upgrade.assertLink([undefined, undefined], CAPTURED_WRITES);
    }),
);

const BLOCK = 4096;
/** It lies below the blocks that the steps write, and in the same extent as the first of them. */
const DISPUTED = 100;
/** The service appends a line to the file `starts` whenever it is started. */
const SERVICE = `{ kind = "process", name = "app", command = ["/bin/sh", "-c", "SCRIPT"] }`;

const sumOf = (bytes: Uint8Array) => createHash("sha256").update(bytes).digest("hex");
const disputedIn = (image: Uint8Array) => image.slice(DISPUTED * BLOCK, (DISPUTED + 1) * BLOCK);
const sumWithoutDisputed = (image: Uint8Array) =>
  sumOf(image.slice().fill(0, DISPUTED * BLOCK, (DISPUTED + 1) * BLOCK));

/** A disputed block, a snapshot and the backups on an ssh server, with the bytes that each must have. */
class Holdings {
  readonly #cluster: Cluster;
  readonly #disks: SickDisk[] = [];
  /** The SHA-256 of the disputed block on alpha and on beta. */
  #versions: string[] = [];
  #snapshot = "";
  /** The SHA-256 of each backup without the disputed block, by its number. */
  readonly #backups = new Map<string, string>();

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  /** Adds disks that can rot unnoticed, snapshot stores and the backup server. */
  async configure(cleanup: AsyncDisposableStack): Promise<void> {
    const cluster = this.#cluster;
    for (const node of [cluster.alpha, cluster.beta]) {
      const disk = cleanup.use(await SickDisk.attach(`${node.directory}/medium`, 2 * cluster.size));
      cleanup.defer(() => node.discard());
      Deno.symlinkSync(disk.path, node.disk);
      this.#disks.push(disk);
    }
    addStores(cluster, 'size = "64MiB"', ...await prepareSsh(cluster, "backup"), "keep = 2");
  }

  /** Takes the snapshot and a pinned backup, and then makes the replicas differ in one block. */
  async create(): Promise<void> {
    const { alpha, size } = this.#cluster;
    await waitForStores(this.#cluster, alpha);
    const first = randomBytes(size);
    await this.#write(0, first);
    await snapshot(alpha, "create", "kept");
    this.#snapshot = sumOf(first);
    await this.backUp(alpha, alpha);
    await say(alpha, "backup", "pin", "data", "1");
    // This write moves the block of the snapshots into the stores, so that the rot spares it.
    await this.#write(DISPUTED * BLOCK, randomBytes(BLOCK));
    this.#disks[1]!.rot(DISPUTED * BLOCK);
    this.#disks[1]!.dropCache();
    this.#versions = this.#media().map(disputedIn).map(sumOf);
    assert.notEqual(this.#versions[0], this.#versions[1]);
    await say(alpha, "volume", "verify", "data");
    await this.#cluster.until("the scrub ends", async () => !!(await alpha.volume())?.verified);
  }

  /** Asserts that the replicas differ only in the disputed block, and that both have the snapshot. */
  async check(owner: Node): Promise<void> {
    const cluster = this.#cluster;
    const client = await owner.nbd();
    await client.flush().finally(() => client.close());
    const media = this.#media();
    assert.deepEqual(media.map(disputedIn).map(sumOf), this.#versions);
    assert.equal(sumWithoutDisputed(media[0]!), sumWithoutDisputed(media[1]!));
    for (const node of [cluster.alpha, cluster.beta]) {
      await waitForStores(cluster, node);
      assert.deepEqual((await node.volume())!.integrity!.disputed, [DISPUTED, 1], node.name);
      assert.equal(await digest(node, "kept"), this.#snapshot, node.name);
    }
  }

  /** Selects the program on the backup server. */
  serveWith(program: string): void {
    const { directory } = this.#cluster.network;
    const command = `exec ${program} backup receive ${directory}/vault`;
    Deno.writeTextFileSync(`${directory}/fault`, command);
  }

  /** Makes a backup on one node, and restores it on another. */
  async backUp(maker: Node, restorer: Node): Promise<void> {
    const [, id] = /created backup (\d+)/.exec(await say(maker, "backup", "run", "data"))!;
    this.#backups.set(id!, sumWithoutDisputed(this.#media()[0]!));
    await this.restore(restorer, id!);
  }

  /** Restores a backup to a file. It may have either version of the disputed block. */
  async restore(node: Node, id: string): Promise<void> {
    const file = `${node.directory}/restored`;
    await say(node, "backup", "restore", "data", id, "--to", file);
    const image = Deno.readFileSync(file);
    Deno.removeSync(file);
    assert.equal(sumWithoutDisputed(image), this.#backups.get(id), `backup ${id}`);
    if (id === "1") assert.equal(sumOf(image), this.#snapshot);
    else assert.ok(this.#versions.includes(sumOf(disputedIn(image))), `backup ${id}`);
  }

  /** Ends the dispute with the version on alpha. */
  async resolve(owner: Node): Promise<void> {
    await say(owner, "volume", "repair", "data", "--keep", "alpha", "--yes");
    await this.#cluster.until(
      "both replicas have the chosen version",
      () => this.#media().every((image) => sumOf(disputedIn(image)) === this.#versions[0]),
    );
  }

  #media(): Uint8Array[] {
    return this.#disks.map(({ medium }) => new Uint8Array(readAt(medium, 0, this.#cluster.size)));
  }

  async #write(offset: number, bytes: Uint8Array): Promise<void> {
    const client = await this.#cluster.alpha.nbd();
    await client.write(offset, bytes).then(() => client.flush()).finally(() => client.close());
  }
}

// Breaks when either version overwrites a disputed block, or cannot use the other's state or copies.
long(e2eTest)(
  `a dispute, a snapshot and remote backups outlast an upgrade from ${LAST_RELEASE} and the rollback`,
  ["xz", "cc", "ssh", "sshd", ...SICK_DISK_NEEDS, ...SNAPSHOT_TOOLS],
  () => {
    let holdings: Holdings;
    const prepare = (cluster: Cluster, cleanup: AsyncDisposableStack) => {
      const script = `echo $BASCULE_NODE >>${cluster.network.directory}/starts; exec sleep 3600`;
      cluster.reconfigure(["SCRIPT", script]);
      holdings = new Holdings(cluster);
      return holdings.configure(cleanup);
    };
    const options = { resources: [SERVICE], prepare };
    return withReleasedCluster(options, (upgrade) => upgradeAndRollBack(upgrade, holdings));
  },
);

/** Each version is Primary beside the other, and sends backups to the other. */
async function upgradeAndRollBack(upgrade: Upgrade, holdings: Holdings): Promise<void> {
  const { cluster, program: current } = upgrade;
  const { alpha, beta, witness } = cluster;
  const released = await releasedExecutable();
  holdings.serveWith(released);
  await holdings.create();
  upgrade.checkReplicas = () => holdings.check(upgrade.owner);
  await upgrade.checkReplicas();

  await upgrade.stopAndStart(beta);
  await holdings.backUp(beta, alpha);
  await upgrade.move();
  holdings.serveWith(current);
  await holdings.backUp(alpha, beta);
  await upgrade.inPlace(witness);
  await upgrade.stopAndStart(alpha);
  await upgrade.move();
  await holdings.backUp(alpha, beta);
  await holdings.restore(beta, "1");
  await cluster.until(
    "the upgraded cluster has raised its protocol",
    async () => (await alpha.status())?.protocol?.inForce === 2,
  );

  upgrade.program = released;
  await upgrade.stopAndStart(beta);
  await holdings.backUp(beta, alpha);
  await upgrade.inPlace(witness);
  holdings.serveWith(released);
  await holdings.backUp(alpha, beta);
  await upgrade.inPlace(alpha);
  await upgrade.move();
  await holdings.backUp(beta, alpha);
  await holdings.restore(alpha, "1");
  assert.match(await say(alpha, "backup", "verify", "data"), /3 backups[^]*intact/);
  await holdings.resolve(beta);

  // The service was started once, and then only by each of the three moves.
  const starts = Deno.readTextFileSync(`${cluster.network.directory}/starts`);
  assert.deepEqual(starts.trim().split("\n"), ["alpha", "beta", "alpha", "beta"]);

  // After an installation, the new command meets the old agent until that is restarted.
  await say(beta, "stop", "web");
  await cluster.waitInSync(beta);
  beta.executable = current;
  await must(beta.command("backup", "restore", "data", "1", "--yes"));
  assert.equal(await digest(beta), await digest(beta, "kept"));
}

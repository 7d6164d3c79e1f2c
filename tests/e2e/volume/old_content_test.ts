/**
 * A black-box check of the checksums. A client remembers its acknowledged writes. After each fault,
 * one disk gets old content back, which a stale checksum would prefer.
 */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readAt } from "../../../src/disk/disk_content.ts";
import { writeAt } from "../../../src/os/disk/durable_file.ts";
import { SeededRandom } from "../../../src/sim/ground/seeded_random.ts";
import { basculeExecutable } from "../../executable.ts";
import { long, longIf } from "../../long.ts";
import { LAST_RELEASE, releasedExecutable } from "../../released/releases.ts";
import { type Cluster, withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";
import type { Node } from "../node.ts";
import { addStores, snapshot, SNAPSHOT_TOOLS, waitForStores } from "../snapshots.ts";

const [BLOCK, EXTENT, EXTENTS] = [4096, 4 << 20, 4];
const SIZE = EXTENT * EXTENTS;

/** What a client knows about the volume. */
class Model {
  readonly truth = new Uint8Array(SIZE);
  readonly #cluster: Cluster;
  readonly #random = new SeededRandom(1);
  /** The content at the last scrub, which the checksums describe. */
  #sealed = new Uint8Array(SIZE);

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  /** Writes to one block in each extent but the last, or to everything. */
  async write(node: Node, isAll = false): Promise<void> {
    await using cleanup = new AsyncDisposableStack();
    const client = cleanup.adopt(await node.nbd(), (it) => it.close());
    for (let extent = 0; extent < (isAll ? EXTENTS : EXTENTS - 1); extent++) {
      // The first blocks could hold a file system, whose changes the agent would notice.
      const at = extent * EXTENT + (isAll ? 0 : (300 + this.#random.below(700)) * BLOCK);
      const data = randomBytes(isAll ? EXTENT : BLOCK);
      await client.write(at, data);
      this.truth.set(data, at);
    }
    await client.flush();
  }

  async active(): Promise<Node> {
    const node = await this.#cluster.waitForAnyOwner();
    await this.#cluster.waitInSync(node);
    await waitForStores(this.#cluster, node);
    return node;
  }

  async seal(): Promise<void> {
    const node = await this.active();
    await this.#scrub(node);
    assert.equal((await node.volume())!.integrity!.coveredBytes, SIZE);
    this.#sealed = this.truth.slice();
  }

  /** Gives the written blocks of one disk their sealed content. A scrub must not spread it. */
  async undoOn(victim: Node): Promise<void> {
    const [active, other] = [await this.active(), this.#cluster.other(victim)];
    for (const node of [victim, other]) this.#assertDisk(node);
    const changed = Array.from({ length: SIZE / BLOCK }, (_, block) => block * BLOCK)
      .filter((at) =>
        this.truth.subarray(at, at + 16).some((byte, i) => byte !== this.#sealed[at + i])
      );
    assert.ok(changed.length > 0);
    using file = Deno.openSync(victim.disk, { write: true });
    for (const at of changed) writeAt(file, at, this.#sealed.subarray(at, at + BLOCK));
    file.syncSync();
    await this.#scrub(active);
    this.#assertDisk(other);
    assert.equal((await active.volume())!.integrity!.mismatched, undefined);
    await must(active.command("volume", "repair", "data", "--keep", other.name, "--yes"));
    for (const node of [victim, other]) this.#assertDisk(node);
  }

  /** Damages the extent that was never written again. Its checksums must still repair it. */
  async rotOn(victim: Node): Promise<void> {
    const active = await this.active();
    using file = Deno.openSync(victim.disk, { write: true });
    writeAt(file, SIZE - EXTENT / 2, randomBytes(BLOCK));
    file.syncSync();
    await this.#scrub(active);
    for (const node of [victim, this.#cluster.other(victim)]) this.#assertDisk(node);
  }

  #assertDisk({ name, disk }: Node): void {
    const wrong = readAt(disk, 0, SIZE).findIndex((byte, i) => byte !== this.truth[i]);
    assert.equal(wrong, -1, `the disk of ${name} lacks an acknowledged write at byte ${wrong}`);
  }

  async #scrub(node: Node): Promise<void> {
    const before = (await node.volume())!.verified?.at;
    await must(node.command("volume", "verify", "data"));
    await this.#cluster.until(
      "the scrub ends",
      async () => (await node.volume())!.verified?.at !== before,
    );
  }
}

type Fault = (cluster: Cluster, model: Model, active: Node, passive: Node) => Promise<void>;

const FAULTS: Record<string, Fault> = {
  async "a crash of the passive node"(_, model, active, passive) {
    await model.write(active);
    await passive.kill();
    passive.start();
  },
  async "a crash of both nodes"(_, model, active, passive) {
    await model.write(active);
    for (const node of [passive, active]) node.pause();
    for (const node of [passive, active]) await node.kill();
    for (const node of [passive, active]) node.start();
  },
  async "missed writes and a move"(cluster, model, active, passive) {
    await passive.stop();
    await model.write(active);
    passive.start();
    await cluster.waitInSync(active);
    await must(active.command("move", "web", passive.name));
    await cluster.waitForOwner(passive);
  },
  async "a new replica on the passive disk"(_, model, active, passive) {
    await passive.stop();
    await model.write(active);
    await must(passive.command("volume", "create", "data", "--force"));
    passive.start();
  },
  async "a rollback"(_, model, active) {
    await model.write(active);
    await snapshot(active, "create", "kept");
    const kept = model.truth.slice();
    await model.write(active);
    await must(active.command("stop", "web"));
    await must(active.command("snapshot", "rollback", "data", "kept", "--yes"));
    await must(active.command("start", "web"));
    model.truth.set(kept);
  },
};

for (const [name, fault] of Object.entries(FAULTS)) {
  longIf(name !== "a crash of both nodes", e2eTest)(
    `old content on one disk never wins after ${name}`,
    SNAPSHOT_TOOLS,
    () =>
      withCluster({ sizeMiB: SIZE >> 20 }, async (cluster) => {
        addStores(cluster, 'size = "32MiB"');
        await cluster.start();
        const [model, { alpha, beta }] = [new Model(cluster), cluster];
        await model.write(alpha, true);
        await model.seal();
        await fault(cluster, model, alpha, beta);
        for (const victim of [beta, alpha]) await model.undoOn(victim);
      }),
  );
}

/** Ends the agents of both data nodes, and starts them with these programs. */
type Install = (how: "stop" | "kill", alpha: Version, beta: Version) => Promise<Node>;
type Version = "released" | "current";

interface VersionChange {
  /** The version of all nodes at first. */
  readonly from: Version;
  run(model: Model, install: Install, cluster: Cluster): Promise<void>;
}

const VERSION_CHANGES: Record<string, VersionChange> = {
  "an upgrade with the checksum files of": {
    from: "released",
    async run(model, install, { alpha, beta }) {
      await model.write(alpha);
      await install("stop", "current", "current");
      for (const victim of [alpha, beta]) await model.rotOn(victim);
    },
  },
  "an upgrade after a crash of": {
    from: "released",
    async run(model, install, { alpha }) {
      await model.write(alpha);
      await install("kill", "current", "current");
    },
  },
  "writes on an active node with": {
    from: "current",
    async run(model, install, cluster) {
      await install("stop", "released", "current");
      await writeAlone(cluster, model, cluster.alpha);
    },
  },
  "writes beside a passive node with": {
    from: "current",
    async run(model, install, cluster) {
      await install("stop", "current", "released");
      await writeAlone(cluster, model, cluster.alpha);
    },
  },
  "a downgrade, writes and an upgrade from": {
    from: "current",
    async run(model, install) {
      await model.write(await install("stop", "released", "released"));
      await install("stop", "current", "current");
    },
  },
  "a downgrade, a scrub, writes and a crash of": {
    from: "current",
    async run(model, install) {
      await model.write(await install("stop", "released", "released"));
      await model.seal();
      await model.write(await model.active());
      await install("kill", "current", "current");
    },
  },
};

/** Both versions seal the volume together. The passive node then misses writes. */
async function writeAlone(cluster: Cluster, model: Model, node: Node): Promise<void> {
  await must((await model.active()).command("move", "web", node.name));
  await cluster.waitForOwner(node);
  await model.seal();
  await model.rotOn(node);
  await cluster.other(node).stop();
  await model.write(node);
  cluster.other(node).start();
}

for (const [name, { from, run }] of Object.entries(VERSION_CHANGES)) {
  long(e2eTest)(
    `old content on one disk never wins after ${name} ${LAST_RELEASE}`,
    [...SNAPSHOT_TOOLS, "xz", "cc"],
    async () => {
      const programs = { released: await releasedExecutable(), current: await basculeExecutable() };
      await withCluster({ sizeMiB: SIZE >> 20 }, async (cluster) => {
        const [model, { alpha, beta, nodes }] = [new Model(cluster), cluster];
        const install: Install = async (how, ...versions) => {
          for (const node of how === "kill" ? [beta, alpha] : []) node.pause();
          for (const node of [beta, alpha]) await node[how]();
          [alpha.executable, beta.executable] = [programs[versions[0]], programs[versions[1]]];
          for (const node of [beta, alpha]) node.start();
          return await model.active();
        };
        addStores(cluster, 'size = "32MiB"');
        for (const node of nodes) node.executable = programs[from];
        await cluster.start();
        await model.write(alpha, true);
        await model.seal();
        await run(model, install, cluster);
        for (const victim of [beta, alpha]) await model.undoOn(victim);
      });
    },
  );
}

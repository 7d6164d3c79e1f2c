/** The nodes agree on the numbers of their revisions, however a configuration has arrived. */
import assert from "node:assert/strict";
import { historyTransfers } from "../../src/admin/apply/shared_history.ts";
import { revisionNumber } from "../../src/admin/apply/plan/numbering.ts";
import type { Situation } from "../../src/admin/apply/plan/situation.ts";
import { RevisionKeeper } from "../../src/agent/state/revision_keeper.ts";
import { loadText } from "../../src/config/load.ts";
import type { Config } from "../../src/config/types.ts";
import type { RevisionHint } from "../../src/protocol/config_hints.ts";
import { createRandom, nextBetween } from "../../src/protocol/random.ts";
import { readOwnFiles } from "../../src/revisions/own_files.ts";
import type { Revision } from "../../src/revisions/revision.ts";
import { type NodeFile, RevisionStore } from "../../src/revisions/store.ts";
import { long } from "../long.ts";

/** A node with a real store. Its configuration and its script are each one of a few versions. */
class Node {
  readonly store: RevisionStore;
  keeper: RevisionKeeper;
  hint: RevisionHint | undefined;
  isUp = true;
  running = 0;
  script = 0;

  constructor(readonly name: string, readonly state: string) {
    this.store = new RevisionStore(state);
    this.keeper = new RevisionKeeper(state);
  }

  restart(): void {
    [this.isUp, this.keeper, this.hint] = [true, new RevisionKeeper(this.state), { digest: "" }];
  }
}

/** The agents exchange real hints. The register is one variable that a majority can change. */
class Cluster {
  readonly nodes: readonly Node[];
  pushed = 0;
  readonly #configs = new Map<number, Config>();

  constructor(readonly directory: string) {
    this.nodes = ["a", "b", "w"].map((name) => new Node(name, `${directory}/${name}`));
  }

  get up(): Node[] {
    return this.nodes.filter(({ isUp }) => isUp);
  }

  /** All nodes name the same script, so it gets the content that this node has. */
  fileOf(node: Node, version = node.running): NodeFile {
    const text = `[cluster]\nname = "web"\nquorum = "survivor"\ndeadtime = "${version + 2}s"
      alert = { command = ["${this.directory}/alert"] }
      [nodes]\na.links = ["udp://192.0.2.1:6940"]\nb.links = ["udp://192.0.2.2:6940"]`;
    if (!this.#configs.has(version)) this.#configs.set(version, loadText(text, "f", {}).config!);
    Deno.writeTextFileSync(`${this.directory}/alert`, `${node.script}`);
    return { node: node.name, text, config: this.#configs.get(version)! };
  }

  /** One agent reviews its revisions, and sends a heartbeat. */
  async step(node: Node): Promise<void> {
    const { up } = this;
    if (this.nodes.every((it) => it.isUp && it.running === node.running)) {
      this.pushed = node.running;
    }
    const peers = up.filter((it) => it !== node)
      .map((it) => ({ running: this.fileOf(it).config.hash, hint: it.hint }));
    const [file, isAgreed] = [this.fileOf(node), up.length > 1 && this.pushed === node.running];
    await node.keeper.update(file, { running: file.config.hash, isAgreed, peers });
    node.hint = node.keeper.hint(peers);
  }

  /** Runs the agents until each has sent its whole history without any change. */
  async settle(): Promise<void> {
    for (let round = 0, quiet = 0, before = "";; round++) {
      assert.ok(round < 500, "the histories keep changing");
      for (const node of this.up) await this.step(node);
      const digests = this.up.map(({ hint }) => hint!.digest);
      [quiet, before] = [`${digests}` === before ? quiet + 1 : 0, `${digests}`];
      const newest = Math.max(...this.up.map(({ hint }) => hint!.entries?.[0]?.number ?? 0));
      if (quiet > newest + 2) return;
    }
  }

  /** `apply` or `config push --copy`. An interrupted command reaches only `count` nodes. */
  async command(version: number, script: number, isApply: boolean, count = 3): Promise<void> {
    const hosts = [];
    for (const node of this.up) {
      const files = node.running === version && node.script === script ? [] : ["f"];
      const own = await readOwnFiles(this.fileOf(node).config, node.name);
      const digests = Object.fromEntries(own.map(({ path, digest }) => [path, digest]));
      hosts.push({ revisions: await node.store.list(), files, digests });
    }
    const { config } = this.fileOf(this.up[0]!, version);
    const number = isApply
      ? revisionNumber({ hosts, config, choices: {} } as unknown as Situation)
      : Math.max(...await Promise.all(this.up.map(({ store }) => store.nextNumber())));
    for (const node of this.up.slice(0, count)) {
      node.script = script;
      await node.store.received(this.fileOf(node, version), { author: "root" }, number);
      for (const each of this.up) await this.step(each);
    }
    if (count < this.up.length || this.up.length < 2) return;
    this.pushed = version;
    for (const node of this.up) node.running = version;
    if (!isApply) return;
    for (const node of this.up) await node.store.completed(this.fileOf(node));
    for (const { to, revision } of historyTransfers(await this.inventories(), ["w"])) {
      await this.nodes.find(({ name }) => name === to)!.store.import(revision, []);
    }
  }

  /** A copy with restarts, during which the other agents keep running. */
  async copy(nodes: readonly Node[], version: number, script: number): Promise<void> {
    for (const node of nodes) {
      [node.running, node.script] = [version, script];
      node.restart();
      for (const each of this.up) await this.step(each);
    }
  }

  inventories(): Promise<{ node: string; revisions: Revision[] }[]> {
    return Promise.all(
      this.up.map(async (it) => ({ node: it.name, revisions: await it.store.list() })),
    );
  }

  /** For each node, the numbers and versions of its applied revisions, the oldest first. */
  async histories(): Promise<string[]> {
    const versionOf = (hash: string) => [...this.#configs].find(([, it]) => it.hash === hash)![0];
    return (await this.inventories()).map(({ revisions }) =>
      revisions.filter(({ isApplied }) => isApplied)
        .map(({ number, hash }) => `${number}:${versionOf(hash)}`).reverse().join(" ")
    );
  }
}

async function withCluster(body: (cluster: Cluster) => Promise<void>): Promise<void> {
  const directory = Deno.makeTempDirSync({ dir: "/dev/shm", prefix: "bascule-" });
  try {
    const cluster = new Cluster(directory);
    await cluster.settle();
    await body(cluster);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

// Breaks when each node counts for itself.
Deno.test("an edit that only one node has run takes no number", () =>
  withCluster(async (cluster) => {
    await cluster.copy([cluster.nodes[1]!], 1, 0);
    await cluster.settle();
    await cluster.copy(cluster.nodes, 2, 0);
    await cluster.settle();
    assert.deepEqual(await cluster.histories(), Array(3).fill("1:0 2:2"));
  }));

Deno.test("a replaced node learns the current number, and gets the rest from apply", () =>
  withCluster(async (cluster) => {
    for (const version of [1, 2]) await cluster.command(version, 0, true);
    const node = cluster.nodes[1]!;
    Deno.removeSync(node.state, { recursive: true });
    node.restart();
    await cluster.settle();
    assert.equal((await cluster.histories())[1], "3:2");
    await cluster.command(2, 0, true);
    assert.deepEqual(await cluster.histories(), Array(3).fill("1:0 2:1 3:2"));
  }));

// Breaks when the numbers of a node that has counted for itself evict the history of the others.
Deno.test("a replaced node of version 0.4.0 gives up its own numbers", () =>
  withCluster(async (cluster) => {
    for (const version of [1, 2, 3]) {
      await cluster.copy(cluster.nodes, version, 0);
      await cluster.settle();
    }
    const node = cluster.nodes[1]!;
    const late = (await node.store.list()).slice(0, 2);
    Deno.removeSync(node.state, { recursive: true });
    for (const it of late) {
      await node.store.import({ ...it, number: it.number - 2, time: it.time + 60_000 }, []);
    }
    node.restart();
    await cluster.settle();
    assert.deepEqual(await cluster.histories(), ["1:0 2:1 3:2 4:3", "4:3", "1:0 2:1 3:2 4:3"]);
  }));

// Breaks when a node with an old script claims the revision that has replaced that script.
Deno.test("a node records a missed revision only when it has its scripts", () =>
  withCluster(async (cluster) => {
    const node = cluster.nodes[1]!;
    node.isUp = false;
    await cluster.command(0, 1, true);
    for (const [script, history] of [[0, "1:0"], [1, "1:0 2:0"]] as const) {
      await cluster.copy([node], 0, script);
      await cluster.settle();
      assert.equal((await cluster.histories())[1], history);
    }
  }));

// Breaks when a return to a revision could run a command that only the witness has vouched for.
Deno.test("a data node gets no revision from a witness, and a witness gets no script", () => {
  const revision = (number: number) => {
    const files = [{ path: "/s", digest: "", isStored: true, mode: 0 }];
    return { number, time: 0, hash: "", text: "", files, isApplied: true };
  };
  const transfers = historyTransfers([
    { node: "a", revisions: [3, 1].map(revision) },
    { node: "w", revisions: [3, 2].map(revision) },
  ], ["w"]);
  assert.deepEqual(transfers, [{ from: "a", to: "w", revision: { ...revision(1), files: [] } }]);
});

async function changeAtRandom(cluster: Cluster, seed: number): Promise<void> {
  const random = createRandom(seed);
  const below = (limit: number) => Math.floor(nextBetween(random, 0, limit)) % limit;
  for (let turn = 0; turn < 14; turn++) {
    const [node, version, script] = [cluster.nodes[below(3)]!, below(4), below(2)];
    const ways = [
      () => cluster.command(version, script, true),
      () => cluster.command(version, script, false),
      () => cluster.command(version, script, below(2) === 0, 1),
      () => cluster.copy(cluster.up, version, script),
      () => cluster.copy([node], version, script),
      () => {
        // A push, after which the agents may fail before they record anything.
        if (cluster.up.length > 1) cluster.pushed = version;
        for (const each of cluster.up) each.running = version;
      },
      () => node.isUp = cluster.up.length === 1 && node.isUp,
      () => node.isUp = cluster.up.length === 1 && node.isUp,
      () => node.restart(),
      () => {
        Deno.mkdirSync(node.state, { recursive: true });
        Deno.removeSync(node.state, { recursive: true });
        node.restart();
      },
    ];
    await ways[below(ways.length)]!();
    for (let steps = below(6); steps > 0; steps--) {
      await cluster.step(cluster.up[below(cluster.up.length)]!);
    }
  }
}

async function checkAgreement(seed: number): Promise<void> {
  await withCluster(async (cluster) => {
    await changeAtRandom(cluster, seed);
    const script = seed % 3;
    await cluster.copy(cluster.nodes, seed % 4, script);
    await cluster.settle();
    const histories = await cluster.histories();
    const message = `seed ${seed}: ${histories.join(" | ")}`;
    const [current, ...others] = new Set(histories.map((it) => it.split(" ").at(-1)));
    assert.ok(current!.endsWith(`:${seed % 4}`) && others.length === 0, message);
    const all = (await cluster.inventories()).flatMap(({ revisions }) => revisions);
    for (const same of Map.groupBy(all, ({ number }) => number).values()) {
      assert.equal(new Set(same.map(({ hash }) => hash)).size, 1, message);
    }
    await cluster.command(seed % 4, script, true);
    const [a, b] = await cluster.histories();
    assert.equal(a, b, message);
  });
}

// Breaks when some order of changes, failures and replacements leaves a number with two meanings.
Deno.test("nodes that end with equal files agree on their revisions", async () => {
  for (let seed = 1; seed <= 6; seed++) await checkAgreement(seed);
});

long<[() => Promise<void>]>(Deno.test)(
  "nodes agree on their revisions after many more orders of changes",
  async () => {
    for (let seed = 7; seed <= 64; seed++) await checkAgreement(seed);
  },
);

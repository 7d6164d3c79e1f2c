import assert from "node:assert/strict";
import { KeyRing } from "../../src/agent/links/key_ring.ts";
import { addKey, createKeyFile, loadKeys } from "../../src/config/secrets/key_file.ts";
import { configOf, edited } from "../config/sample.ts";
import { withDirectory } from "../status/fixtures.ts";
import { HEARTBEAT } from "../wire/heartbeat.ts";

const CLUSTER = configOf(edited()).cluster;

/** Two nodes with separate key files, whose heartbeats arrive if they can be authenticated. */
class Pair {
  readonly notes: string[] = [];
  readonly rings: readonly [KeyRing, KeyRing];
  changes = 0;
  now = 0;

  constructor(readonly directory: string) {
    createKeyFile(`${directory}/a`);
    Deno.copyFileSync(`${directory}/a`, `${directory}/b`);
    const ring = (node: string) =>
      new KeyRing(
        { ...CLUSTER, keyFile: `${directory}/${node}` },
        loadKeys(`${directory}/${node}`),
        {
          node,
          changed: () => void this.changes++,
          note: (level, _rule, text) => void this.notes.push(`${node} ${level} ${text}`),
        },
        () => this.now,
      );
    this.rings = [ring("a"), ring("b")];
  }

  /** Exchanges heartbeats, and returns whether both were accepted. */
  beat(): boolean {
    const [a, b] = this.rings;
    return [[a, b, "a", "b"] as const, [b, a, "b", "a"] as const].every(
      ([from, to, node, other]) => {
        const frame = { node, incarnation: 1, seq: 1, protocol: 1, body: HEARTBEAT };
        return to.open(from.signer(frame)(other, true))?.frame !== undefined;
      },
    );
  }

  /** Ids of the keys that a node holds. */
  held(index: 0 | 1): number[] {
    return [...this.rings[index].keysFor(index === 0 ? "b" : "a").keys.keys()];
  }

  close(): void {
    for (const ring of this.rings) ring.close();
  }
}

withDirectory(
  "nodes keep accepting each other's heartbeats during a key rotation",
  async (directory) => {
    // Breaks when a node signs with a key that its peer does not have yet.
    const pair = new Pair(directory);
    const [a, b] = pair.rings;
    assert.ok(pair.beat());
    assert.equal(addKey(`${directory}/a`), 2);
    a.read();
    for (let i = 0; i < 3; i++) assert.ok(pair.beat());
    assert.equal(a.keysFor("b").active, 1);

    await Deno.copyFile(`${directory}/a`, `${directory}/b`);
    b.read();
    for (let i = 0; i < 3; i++) assert.ok(pair.beat());
    assert.deepEqual([a.keysFor("b").active, b.keysFor("a").active], [2, 2]);
    assert.ok(pair.notes.includes("a info a now uses key 2 for messages to b"));

    const text = await Deno.readTextFile(`${directory}/a`);
    for (const [index, node] of ["a", "b"].entries()) {
      await Deno.writeTextFile(`${directory}/${node}`, text.replace(/^1 .*\n/m, ""));
      pair.rings[index]!.read();
      for (let i = 0; i < 3; i++) assert.ok(pair.beat());
    }
    assert.deepEqual([pair.held(0), pair.held(1)], [[2], [2]]);
    pair.close();
  },
);

withDirectory(
  "replacing the whole key file on one node after the other disconnects neither",
  (directory) => {
    // Breaks when the old key is dropped while it is still the other node's only key.
    const pair = new Pair(directory);
    const [a, b] = pair.rings;
    assert.ok(pair.beat());
    Deno.writeTextFileSync(`${directory}/a`, `7 ${"ab".repeat(32)}\n`);
    a.read();
    for (let i = 0; i < 3; i++) assert.ok(pair.beat());
    assert.match(
      pair.notes.join("\n"),
      /a warning b STILL USES KEY 1, .* run "bascule restart" on every other node/,
    );
    assert.deepEqual(a.removedKeys(), [{ node: "b", key: 1, refused: false }]);
    Deno.copyFileSync(`${directory}/a`, `${directory}/b`);
    b.read();
    for (let i = 0; i < 3; i++) assert.ok(pair.beat());
    assert.deepEqual([pair.held(0), pair.held(1)], [[7], [7]]);
    assert.deepEqual([a.removedKeys(), b.removedKeys()], [[], []]);
    pair.close();
    return Promise.resolve();
  },
);

withDirectory(
  "a key file is not loaded while it is still being written or is invalid",
  async (directory) => {
    const pair = new Pair(directory);
    const [a] = pair.rings;
    addKey(`${directory}/a`);
    a.poll();
    assert.deepEqual(pair.held(0), [1]);
    a.poll();
    assert.deepEqual(pair.held(0), [2, 1]);
    await Deno.writeTextFile(`${directory}/a`, "2 abcd\n");
    a.poll();
    a.poll();
    assert.deepEqual(pair.held(0), [2, 1]);
    assert.match(
      pair.notes.at(-1)!,
      /^a warning a did not reload its key file and keeps its current keys: .*a:1:1: the key has 2 bytes/,
    );
    await Deno.writeTextFile(`${directory}/a`, `1 ${"ab".repeat(32)}\n`);
    a.read();
    assert.match(
      pair.notes.at(-1)!,
      /key 1 in .* differs from the key 1 in use\. .*"bascule config key --add"/,
    );
    assert.deepEqual(pair.held(0), [2, 1]);
    assert.equal(pair.changes, 1);
    pair.close();
  },
);

for (const silence of ["before", "after"]) {
  withDirectory(
    `a node that is offline ${silence} the removal of its key is refused`,
    (directory) => {
      // Breaks when a removed key is kept for a node that is gone.
      const pair = new Pair(directory);
      const [a, b] = pair.rings;
      assert.ok(pair.beat());
      if (silence === "before") pair.now += CLUSTER.deadtime;
      Deno.writeTextFileSync(`${directory}/a`, `7 ${"ab".repeat(32)}\n`);
      a.read();
      if (silence === "after") pair.now += CLUSTER.deadtime;
      for (let i = 0; i < 3; i++) assert.equal(hears(a, b, "b"), false);
      assert.deepEqual(pair.held(0), [7]);
      assert.deepEqual(a.removedKeys(), [{ node: "b", key: 1, refused: true }]);
      assert.equal(pair.notes.filter((note) => /^a warning b IS REFUSED/.test(note)).length, 1);

      Deno.copyFileSync(`${directory}/a`, `${directory}/b`);
      b.read();
      assert.ok(pair.beat());
      assert.deepEqual(a.removedKeys(), []);
      pair.close();
      return Promise.resolve();
    },
  );
}

withDirectory("a removed key that one node still uses admits no other node", (directory) => {
  const pair = new Pair(directory);
  const [a, old] = pair.rings;
  assert.ok(hears(a, old, "b"));
  pair.now += CLUSTER.deadtime;
  assert.ok(hears(a, old, "w"));
  Deno.writeTextFileSync(`${directory}/a`, `7 ${"ab".repeat(32)}\n`);
  a.read();
  assert.deepEqual([hears(a, old, "w"), hears(a, old, "b")], [true, false]);
  // Replication links are given these.
  assert.deepEqual(["w", "b"].map((node) => [...a.keysFor(node).keys.keys()]), [[7, 1], [7]]);
  pair.close();
  return Promise.resolve();
});

/** Whether `a` accepts a heartbeat that `sender` signs under the name `node`. */
function hears(a: KeyRing, sender: KeyRing, node: string): boolean {
  const frame = { node, incarnation: 1, seq: 1, protocol: 1, body: HEARTBEAT };
  return a.open(sender.signer(frame)("a", true))?.frame !== undefined;
}

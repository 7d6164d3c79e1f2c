import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import fc from "../property.ts";
import type { Frame, Heartbeat, Message } from "../../src/protocol/messages.ts";
import { MAX_DATAGRAM, openFrame, signFrame } from "../../src/wire/frame.ts";
import { frames } from "./arbitraries.ts";
import { HEARTBEAT } from "./heartbeat.ts";

const CLUSTER = "web";
const KEY = new TextEncoder().encode("a key of thirty-two bytes or more");
const OTHER_KEY = new TextEncoder().encode("another key of thirty-two bytes..");
const KEYS = new Map([[7, KEY]]);

const FRAME: Frame = { node: "a", incarnation: 2, seq: 41, protocol: 1, body: HEARTBEAT };

/**
 * Builds a correctly authenticated datagram with an arbitrary body, as a faulty or hostile node
 * with the key could.
 */
function signBody(body: string | Uint8Array, change?: (view: DataView) => void): Uint8Array {
  const honest = signFrame(7, KEY, CLUSTER, FRAME);
  const bytes = typeof body === "string" ? new TextEncoder().encode(body) : body;
  const total = 40 + 1 + bytes.length + 32;
  const datagram = new Uint8Array(total);
  datagram.set(honest.subarray(0, 41));
  datagram.set(bytes, 41);
  const view = new DataView(datagram.buffer);
  view.setUint32(36, bytes.length);
  change?.(view);
  const mac = createHmac("sha256", KEY).update(datagram.subarray(0, total - 32)).digest();
  datagram.set(mac, total - 32);
  return datagram;
}

function refusal(datagram: Uint8Array, keys = KEYS, cluster = CLUSTER): string | undefined {
  return openFrame(keys, cluster, datagram).error;
}

Deno.test("any frame survives a round trip through the codec", () => {
  fc.assert(fc.property(frames, fc.nat(0xffff_ffff), (frame, keyId) => {
    const opened = openFrame(
      new Map([[keyId, KEY]]),
      CLUSTER,
      signFrame(keyId, KEY, CLUSTER, frame),
    );
    assert.equal(opened.error, undefined);
    assert.equal(opened.keyId, keyId);
    assert.equal(JSON.stringify(opened.frame), JSON.stringify(frame));
  }));
});

Deno.test("a datagram has the documented byte layout", () => {
  const datagram = signFrame(7, KEY, CLUSTER, FRAME);
  const view = new DataView(datagram.buffer);
  assert.equal(new TextDecoder().decode(datagram.subarray(0, 4)), "BSCL");
  assert.deepEqual([view.getUint16(4), view.getUint16(6), view.getUint32(8)], [1, 1, 7]);
  assert.deepEqual([view.getBigUint64(20), view.getBigUint64(28)], [2n, 41n]);
  assert.equal(datagram[40], "a".charCodeAt(0));
  assert.equal(datagram.length, 40 + 1 + view.getUint32(36) + 32);
});

Deno.test("a datagram with any single bit flipped is rejected", () => {
  const datagram = signFrame(7, KEY, CLUSTER, FRAME);
  for (let bit = 0; bit < datagram.length * 8; bit++) {
    datagram[bit >> 3]! ^= 1 << (bit & 7);
    assert.notEqual(
      refusal(datagram),
      undefined,
      `bit ${bit} was flipped, but the frame was accepted`,
    );
    datagram[bit >> 3]! ^= 1 << (bit & 7);
  }
  assert.equal(refusal(datagram), undefined);
});

Deno.test("a truncated or extended datagram is rejected for its length", () => {
  const datagram = signFrame(7, KEY, CLUSTER, FRAME);
  for (let size = 0; size < datagram.length; size++) {
    assert.equal(refusal(datagram.subarray(0, size)), "short", `${size} bytes`);
  }
  const longer = new Uint8Array(datagram.length + 1);
  longer.set(datagram);
  assert.equal(refusal(longer), "short");
});

Deno.test("a wrong cluster, key ID, key, magic or version each has its own error", () => {
  const datagram = signFrame(7, KEY, CLUSTER, FRAME);
  assert.equal(refusal(signFrame(7, KEY, "mail", FRAME)), "cluster");
  assert.equal(refusal(datagram, new Map([[8, KEY]])), "key");
  assert.equal(refusal(datagram, new Map([[7, OTHER_KEY]])), "hmac");
  assert.equal(refusal(signBody("{}", (view) => view.setUint32(0, 0x42534d4c))), "magic");
  assert.equal(refusal(signBody("{}", (view) => view.setUint16(4, 3))), "version");
});

Deno.test("a frame authenticated with the receiver's second key is accepted", () => {
  const keys = new Map([[7, KEY], [8, OTHER_KEY]]);
  const opened = openFrame(keys, CLUSTER, signFrame(8, OTHER_KEY, CLUSTER, FRAME));
  assert.equal(opened.frame === undefined ? undefined : opened.keyId, 8);
});

Deno.test("a datagram at an offset within a larger buffer is decoded correctly", () => {
  const datagram = signFrame(7, KEY, CLUSTER, FRAME);
  const slab = new Uint8Array(datagram.length + 64).fill(0xee);
  slab.set(datagram, 17);
  assert.equal(refusal(slab.subarray(17, 17 + datagram.length)), undefined);
});

Deno.test("random bytes with a wrong key are rejected before the body is parsed", () => {
  fc.assert(fc.property(fc.uint8Array({ maxLength: 300 }), (noise) => {
    assert.notEqual(refusal(noise), undefined);
    assert.equal(refusal(signBody(noise), new Map([[7, OTHER_KEY]])), "hmac");
  }));
});

Deno.test("a random body with the correct key is rejected without an exception", () => {
  fc.assert(fc.property(fc.oneof(fc.uint8Array({ maxLength: 200 }), fc.json()), (noise) => {
    assert.equal(refusal(signBody(noise)), "body");
  }));
});

Deno.test("a message is rejected if one of its numbers is replaced with an invalid value", () => {
  const spoiled = [NaN, -1, 1.5, 2 ** 53, "1", null, [], {}, true, "x".repeat(5000)];
  fc.assert(fc.property(frames, fc.nat(), fc.constantFrom(...spoiled), (frame, pick, bad) => {
    const body = JSON.parse(JSON.stringify(frame.body)) as Message;
    const leaves = numbersIn(body);
    fc.pre(leaves.length > 0);
    const leaf = leaves[pick % leaves.length]!;
    leaf.holder[leaf.key] = bad;
    assert.equal(refusal(signBody(JSON.stringify(body))), "body", JSON.stringify(body));
  }));
});

interface Leaf {
  readonly holder: Record<string, unknown>;
  readonly key: string;
}

function numbersIn(value: unknown): Leaf[] {
  if (typeof value !== "object" || value === null) return [];
  const holder = value as Record<string, unknown>;
  return Object.keys(holder).flatMap((key) =>
    typeof holder[key] === "number" ? [{ holder, key }] : numbersIn(holder[key])
  );
}

Deno.test("a heartbeat with a missing field is rejected, and the error names the field", () => {
  for (const field of Object.keys(HEARTBEAT)) {
    const body = { ...HEARTBEAT } as Record<string, unknown>;
    delete body[field];
    const opened = openFrame(KEYS, CLUSTER, signBody(JSON.stringify(body)));
    assert.equal(opened.error, "body");
    assert.match(opened.detail, new RegExp(`${field} is missing`));
  }
});

Deno.test("messages with unknown types, mismatched records or unsafe structures are rejected", () => {
  const ballot = { n: 1, node: "a", incarnation: 1 };
  const group = { version: 1, epoch: 1, owner: null, volumes: {} };
  const cluster = {
    version: 1,
    voters: [],
    votersVersion: 1,
    lineage: "",
    standby: [],
    maintenance: false,
  };
  const accept = { type: "ACCEPT", votersVersion: 1, ballot };
  const cases: readonly (readonly [string, unknown])[] = [
    ["an unknown type", { type: "PROMOTE" }],
    ["a type from Object.prototype", { type: "constructor" }],
    ["a list", []],
    ["an unknown register", { ...accept, register: "volume:x", proposal: { value: group } }],
    ["an empty group", { ...accept, register: "group:", proposal: { value: group } }],
    ["a group's value for the cluster", {
      ...accept,
      register: "cluster",
      proposal: { value: group },
    }],
    ["the cluster's value for a group", {
      ...accept,
      register: "group:g",
      proposal: { value: cluster },
    }],
    ["takes in the cluster's register", {
      ...accept,
      register: "cluster",
      proposal: { value: cluster, takes: { node: "a", incarnation: 1, epoch: 1 } },
    }],
    ["a stored value with an unknown field", {
      ...accept,
      register: "group:g",
      proposal: { value: { ...group, fence: true } },
    }],
    ["a map with too many entries", { ...HEARTBEAT, asks: entries(1025) }],
    ["a list in place of a map", { ...HEARTBEAT, asks: [1, 2] }],
  ];
  for (const [what, body] of cases) {
    assert.equal(refusal(signBody(JSON.stringify(body))), "body", what);
  }
  const polluted = JSON.stringify(HEARTBEAT).replace('"asks":{', '"asks":{"__proto__":{"x":1},');
  assert.equal(refusal(signBody(polluted)), "body");
  assert.equal(refusal(signBody("[".repeat(50_000))), "body");
  assert.equal(({} as Record<string, unknown>)["x"], undefined);
});

function entries(many: number): Record<string, number> {
  return Object.fromEntries(Array.from({ length: many }, (_, index) => [`g${index}`, index]));
}

Deno.test("unknown fields of a newer agent's heartbeat are dropped", () => {
  const opened = openFrame(
    KEYS,
    CLUSTER,
    signBody(JSON.stringify({ ...HEARTBEAT, load: 3, __proto__: undefined })),
  );
  assert.equal(opened.error, undefined);
  assert.equal(Object.hasOwn(opened.frame.body, "load"), false);
});

Deno.test("the maps in a decoded frame inherit no properties from Object.prototype", () => {
  const opened = openFrame(KEYS, CLUSTER, signFrame(7, KEY, CLUSTER, FRAME));
  const body = opened.frame?.body as Heartbeat;
  assert.equal(body.asks["constructor"], undefined);
  assert.equal(body.failed["toString"], undefined);
});

Deno.test("encoding throws for a frame that every receiver would reject", () => {
  const failed = Object.fromEntries(
    Array.from({ length: 30 }, (_, index) => [
      `g${index}`,
      { reason: crypto.getRandomValues(new Uint8Array(2500)).toBase64(), count: 1 },
    ]),
  );
  assert.throws(
    () => signFrame(7, KEY, CLUSTER, { ...FRAME, body: { ...HEARTBEAT, failed } }),
    new RegExp(`exceeds the ${MAX_DATAGRAM}`),
  );
  assert.throws(() => signFrame(7, KEY, CLUSTER, { ...FRAME, node: "" }), /node name/);
  assert.throws(() => signFrame(7, KEY, CLUSTER, { ...FRAME, seq: 2 ** 53 }), /whole numbers/);
  assert.throws(() => signFrame(-1, KEY, CLUSTER, FRAME), /key id/);
});

Deno.test("an encrypted frame hides its body, and is refused if any byte is changed", () => {
  const nonce = (fill: number) => new Uint8Array(24).fill(fill);
  for (const configHash of ["short", "x".repeat(64)]) {
    const frame = { ...FRAME, body: { ...HEARTBEAT, configHash } };
    const [one, other] = [1, 2].map((n) => signFrame(7, KEY, CLUSTER, frame, true, nonce(n)));
    assert.equal((openFrame(KEYS, CLUSTER, one!).frame!.body as Heartbeat).configHash, configHash);
    assert.doesNotMatch(new TextDecoder().decode(one), /HEARTBEAT/);
    assert.notDeepEqual(one!.subarray(66, 98), other!.subarray(66, 98));
    one!.forEach((byte, at) => assert.ok(refusal(one!.with(at, byte ^ 1))));
  }
  for (const length of [1, 24, 25, 40]) {
    assert.equal(refusal(signBody(new Uint8Array(length).fill(1))), "body");
  }
});

import assert from "node:assert/strict";
import fc from "../property.ts";
import {
  createChallenge,
  type LinkChallenge,
  type LinkKeys,
  type LinkNames,
  type LinkStep,
} from "../../src/wire/link_auth.ts";
import { LINK_VERSIONS } from "../../src/wire/link_versions.ts";

const KEY = new TextEncoder().encode("a key of thirty-two bytes or more");
const KEYS: LinkKeys = { active: 7, keys: new Map([[7, KEY]]) };
const A: LinkNames = { cluster: "web", node: "a", peers: ["b"], volumes: ["data"] };
const B: LinkNames = { cluster: "web", node: "b", peers: ["a"], volumes: ["mail", "data"] };
const NONCE_A = new Uint8Array(32).fill(0xaa);
const NONCE_B = new Uint8Array(32).fill(0xbb);

interface Ends {
  readonly keysA?: LinkKeys;
  readonly keysB?: LinkKeys;
  readonly a?: Partial<LinkNames>;
  readonly b?: Partial<LinkNames>;
}

function initiator(ends: Ends = {}, nonce = NONCE_A): LinkChallenge {
  return createChallenge("initiator", ends.keysA ?? KEYS, { ...A, ...ends.a }, nonce);
}

function acceptor(ends: Ends = {}, nonce = NONCE_B): LinkChallenge {
  return createChallenge("acceptor", ends.keysB ?? KEYS, { ...B, ...ends.b }, nonce);
}

/** Runs a whole handshake and returns the final step of each side. */
function converse(ends: Ends = {}): { a: LinkStep; b: LinkStep } {
  const [one, two] = [initiator(ends), acceptor(ends)];
  const first = two.consume(one.opening);
  const a = one.consume(first.send);
  const b = first.outcome === "more" && a.outcome === "ok" ? two.consume(a.send) : first;
  return { a, b };
}

/** Returns the three messages of a successful handshake. */
function transcript(): { hello: Uint8Array; challenge: Uint8Array; proof: Uint8Array } {
  const [one, two] = [initiator(), acceptor()];
  const challenge = two.consume(one.opening).send;
  return { hello: one.opening, challenge, proof: one.consume(challenge).send };
}

function reasonOf(step: LinkStep): string {
  return step.outcome === "refused" ? step.reason : step.outcome;
}

Deno.test("two nodes with the same key complete the handshake and learn each other's names", () => {
  const { a, b } = converse();
  assert.ok(a.outcome === "ok" && b.outcome === "ok");
  assert.deepEqual([a.peer, a.volume, a.version], ["b", "data", LINK_VERSIONS.newest]);
  assert.deepEqual([b.peer, b.volume, b.version], ["a", "data", LINK_VERSIONS.newest]);
});

Deno.test("the handshake accepts chunks of any size and returns the bytes that follow it", () => {
  const { hello, challenge, proof } = transcript();
  const frames = new Uint8Array([1, 2, 3, 4, 5]);
  fc.assert(fc.property(fc.array(fc.integer({ min: 1, max: 40 }), { minLength: 20 }), (sizes) => {
    const two = acceptor();
    const all = new Uint8Array([...hello, ...proof, ...frames]);
    const said: number[] = [];
    let at = 0;
    let step: LinkStep | undefined;
    for (let turn = 0; step?.outcome !== "ok"; turn++) {
      const size = sizes[turn % sizes.length]!;
      step = two.consume(all.subarray(at, at + size));
      assert.notEqual(step.outcome, "refused");
      said.push(...step.send);
      at += size;
    }
    assert.deepEqual(said, [...challenge]);
    assert.deepEqual([...step.rest, ...all.subarray(at)], [...frames]);
  }));
});

Deno.test("a mismatch of cluster, key, volume or node is refused with the corresponding reason", () => {
  const other = { active: 7, keys: new Map([[7, new Uint8Array(32).fill(1)]]) };
  const later = { active: 9, keys: new Map([[7, KEY], [9, KEY]]) };
  const cases: readonly (readonly [Ends, string, string])[] = [
    [{ a: { cluster: "mail" } }, "cluster", "cluster"],
    [{ keysA: later }, "key", "key"],
    [{ keysA: other }, "proof", "more"],
    [{ keysB: other }, "proof", "more"],
    [{ a: { volumes: ["logs"] } }, "volume", "volume"],
    [{ b: { peers: ["c"] } }, "node", "node"],
    [{ a: { peers: ["c"] } }, "node", "more"],
    [{ a: { node: "b" } }, "self", "self"],
    [{ b: { node: "c" } }, "node", "more"],
  ];
  for (const [ends, a, b] of cases) {
    const met = converse(ends);
    assert.deepEqual([reasonOf(met.a), reasonOf(met.b)], [a, b], JSON.stringify(ends));
  }
});

Deno.test("a refused initiator reports how to fix the problem", () => {
  const { a } = converse({ a: { volumes: ["logs"] } });
  assert.ok(a.outcome === "refused");
  assert.match(a.detail, /does not serve this volume\. Compare the configuration files/);
});

Deno.test("the acceptor accepts any key that it holds, even if it is not the active key", () => {
  const both = { active: 8, keys: new Map([[7, KEY], [8, new Uint8Array(32)]]) };
  const { a, b } = converse({ keysB: both });
  assert.deepEqual([a.outcome, b.outcome], ["ok", "ok"]);
});

Deno.test("a reflected HELLO or a reflected proof is refused", () => {
  const { hello, challenge, proof } = transcript();
  // Reflection: HELLO sent back to its sender's own acceptor.
  const own = createChallenge("acceptor", KEYS, { ...A, peers: ["a", "b"] }, NONCE_B);
  assert.equal(reasonOf(own.consume(hello)), "self");
  // Send the acceptor's own proof back as the initiator's proof.
  const two = acceptor();
  two.consume(hello);
  const borrowed = Uint8Array.from(proof);
  borrowed.set(challenge.subarray(challenge.length - 32), borrowed.length - 32);
  assert.equal(reasonOf(two.consume(borrowed)), "proof");
});

Deno.test("a replayed handshake is refused by both sides", () => {
  const { hello, challenge, proof } = transcript();
  const two = acceptor({}, new Uint8Array(32).fill(0xbc));
  assert.equal(two.consume(hello).outcome, "more");
  assert.equal(reasonOf(two.consume(proof)), "proof");
  const one = initiator({}, new Uint8Array(32).fill(0xab));
  assert.equal(reasonOf(one.consume(challenge)), "proof");
});

Deno.test("the acceptor refuses a HELLO that contains its own nonce", () => {
  const one = initiator({}, NONCE_A);
  assert.equal(reasonOf(acceptor({}, NONCE_A).consume(one.opening)), "self");
});

Deno.test("the handshake fails on at least one side if any single bit is flipped", () => {
  const { hello, challenge, proof } = transcript();
  for (const [part, whole] of [hello, challenge, proof].entries()) {
    for (let bit = 0; bit < whole.length * 8; bit++) {
      const spoiled = Uint8Array.from(whole);
      spoiled[bit >> 3]! ^= 1 << (bit & 7);
      const [one, two] = [initiator(), acceptor()];
      const b1 = two.consume(part === 0 ? spoiled : hello);
      const a = part === 1
        ? one.consume(spoiled)
        : b1.outcome === "more" && b1.send.length > 0
        ? one.consume(b1.send)
        : b1;
      const b2 = a.outcome === "ok" && b1.outcome === "more" && b1.send.length > 0
        ? two.consume(part === 2 ? spoiled : a.send)
        : b1;
      assert.ok(!(a.outcome === "ok" && b2.outcome === "ok"), `message ${part}, bit ${bit}`);
      if (part < 2) assert.notEqual(a.outcome, "ok", `initiator, message ${part}, bit ${bit}`);
    }
  }
});

Deno.test("the handshake selects the newest common version, and fails if there is none", () => {
  const chosen = (oldest: number, newest: number) => {
    const step = offered(oldest, newest);
    if (step.outcome !== "more") return reasonOf(step);
    return new DataView(step.send.buffer, step.send.byteOffset).getUint16(8);
  };
  const offered = (oldest: number, newest: number) => {
    const hello = Uint8Array.from(initiator().opening);
    const view = new DataView(hello.buffer);
    view.setUint16(8, oldest);
    view.setUint16(10, newest);
    return acceptor().consume(hello);
  };
  const { newest } = LINK_VERSIONS;
  assert.equal(chosen(1, 8), 8, "the offer of 0.6.0");
  assert.equal(chosen(1, newest + 2), newest);
  assert.equal(chosen(newest, newest + 2), newest);
  assert.equal(reasonOf(offered(newest + 1, newest + 2)), "version");
  assert.equal(reasonOf(offered(0, 0)), "version");
  assert.equal(reasonOf(offered(newest, 1)), "version");
});

// Breaks when a node that is too old for the link only seems to close its connections.
Deno.test("an older peer is refused in both roles, with the intermediate step of the upgrade", () => {
  const { hello, challenge } = transcript();
  assert.deepEqual([...hello.subarray(8, 10)], [0, 1], "an older acceptor must accept the offer");
  const refusal = acceptor().consume(hello.with(11, 7));
  const answers = [refusal.send, challenge.with(9, 7)].map((bytes) => initiator().consume(bytes));
  for (const step of [refusal, ...answers]) {
    assert.ok(step.outcome === "refused" && step.reason === "version");
    assert.match(step.detail, /upgrade it to 0\.6\.0 first/);
  }
  assert.deepEqual(answers.map(({ send }) => send.length), [0, 0]);
});

Deno.test("an encrypted link gets new keys for each connection", () => {
  const sendKey = () => {
    const [one, two] = [
      initiator({}, crypto.getRandomValues(new Uint8Array(32))),
      acceptor({}, crypto.getRandomValues(new Uint8Array(32))),
    ];
    const a = one.consume(two.consume(one.opening).send);
    const b = two.consume(a.send);
    assert.ok(a.outcome === "ok" && b.outcome === "ok" && a.encryption && b.encryption);
    assert.deepEqual(a.encryption.send, b.encryption.receive);
    assert.deepEqual(a.encryption.receive, b.encryption.send);
    assert.notDeepEqual(a.encryption.send, a.encryption.receive);
    return a.encryption.send;
  };
  assert.notDeepEqual(sendKey(), sendKey());
});

Deno.test("random bytes never complete the handshake or cause an exception", () => {
  fc.assert(fc.property(fc.uint8Array({ maxLength: 400 }), fc.nat(12), (noise, keep) => {
    const { hello } = transcript();
    const start = new Uint8Array([...hello.subarray(0, keep), ...noise]);
    for (const side of [initiator(), acceptor()]) {
      assert.notEqual(side.consume(start).outcome, "ok");
    }
    const two = acceptor();
    two.consume(hello);
    assert.notEqual(two.consume(noise).outcome, "ok");
  }));
});

Deno.test("a peer of another protocol is refused at its first byte", () => {
  const step = acceptor().consume(new TextEncoder().encode("G"));
  assert.equal(reasonOf(step), "protocol");
  assert.ok(step.send.length > 0);
});

Deno.test("the handshake throws on invalid arguments and on use after it has ended", () => {
  assert.throws(() => initiator({}, new Uint8Array(31)), /nonce/);
  assert.throws(() => initiator({ a: { volumes: [] } }), /one volume/);
  assert.throws(() => initiator({ keysA: { active: 1, keys: new Map() } }), /active key/);
  assert.throws(() => initiator({ a: { node: "x".repeat(256) } }), /255 bytes/);
  const two = acceptor();
  two.consume(new Uint8Array([1]));
  assert.throws(() => two.consume(new Uint8Array([1])), /over/);
});

const PLAIN = { encrypt: false };
const PROVED = { encrypt: false, authenticate: true };

// Breaks when one node alone can turn encryption off, or when the ends disagree about the result.
Deno.test("a link is encrypted unless both ends decline, and then authenticated if either asks", () => {
  const settings = [{}, { encrypt: true }, { authenticate: true }, PLAIN, PROVED];
  for (const one of settings) {
    for (const other of settings) {
      const { a, b } = converse({ a: one, b: other });
      assert.ok(a.outcome === "ok" && b.outcome === "ok");
      const declines = [one, other].every((each) => each === PLAIN || each === PROVED);
      const used = declines ? "proofs" : "encryption";
      assert.equal(a[declines ? "encryption" : "proofs"], null);
      assert.equal(a[used] === null, one === PLAIN && other === PLAIN);
      for (const keys of ["proofs", "encryption"] as const) {
        assert.deepEqual(b[keys], a[keys] && { send: a[keys].receive, receive: a[keys].send });
      }
    }
  }
});

// Breaks when a third party can turn encryption off by changing the handshake in transit.
Deno.test("a changed version or request fails the handshake", () => {
  const olderOffer = initiator();
  const answer = acceptor().consume(olderOffer.opening.with(11, 8)).send;
  assert.equal(reasonOf(olderOffer.consume(answer)), "proof");

  const challenge = acceptor().consume(initiator({ a: PLAIN }).opening).send;
  for (const changed of [challenge.with(9, 8), challenge.with(-33, 0)]) {
    assert.equal(reasonOf(initiator({ a: PLAIN }).consume(changed)), "proof");
  }

  const [one, two] = [initiator(), acceptor({ b: PLAIN })];
  const proof = one.consume(two.consume(one.opening).send).send;
  assert.equal(reasonOf(two.consume(proof.with(-33, 0))), "proof");
});

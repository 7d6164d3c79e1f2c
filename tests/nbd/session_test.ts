import assert from "node:assert/strict";
import fc from "../property.ts";
import { NBD_CMD, NBD_ERROR } from "../../src/nbd/mod.ts";
import {
  bytes,
  contextData,
  DATA,
  feed,
  infoData,
  option,
  request,
  startSession,
  transmitting,
} from "./fixtures.ts";

const { READ, WRITE, DISC, FLUSH } = NBD_CMD;

/**
 * The complete input of a connection: accepted and rejected options, valid and invalid requests,
 * and DISC.
 */
const STREAM = bytes(
  "00000003",
  option(99, "010203"),
  option(3),
  option(8),
  option(10, contextData("data", "base:allocation")),
  option(6, infoData("nothing")),
  option(7, infoData("data", 3)),
  request(READ, { cookie: "0000000000000001", offset: 4096, length: 512 }),
  request(WRITE, { cookie: "0000000000000002", offset: 8192, length: 40 }),
  new Uint8Array(40).map((_, i) => i),
  request(WRITE, { cookie: "0000000000000003", offset: DATA.size, length: 30 }),
  new Uint8Array(30).fill(0x25),
  request(77, { cookie: "0000000000000004", length: 9 }),
  request(WRITE, { cookie: "0000000000000005", length: 0 }),
  request(WRITE, { cookie: "0000000000000006", flags: 1, length: 1 }),
  "7f",
  request(FLUSH, { cookie: "0000000000000007" }),
  request(NBD_CMD.BLOCK_STATUS, { cookie: "0000000000000008", length: 65536 }),
  request(DISC),
  "00112233445566778899",
);

function whole() {
  const { session, sink } = startSession();
  feed(session, STREAM);
  return sink;
}

Deno.test("a session passes all messages of a connection to the sink in order", () => {
  const calls = whole().calls.map(({ what, cookie, error }) =>
    [what, cookie?.slice(-1), error].filter((part) => part !== undefined)
  );
  assert.deepEqual(calls, [
    ["established"],
    ["request", "1"],
    ["writeReady", "2"],
    ["reject", "3", NBD_ERROR.ENOSPC],
    ["reject", "4", NBD_ERROR.EINVAL],
    ["reject", "5", NBD_ERROR.EINVAL],
    ["writeReady", "6"],
    ["request", "7"],
    ["request", "8"],
    ["finish"],
  ]);
});

Deno.test("splitting, pausing or directly receiving the stream does not change the sink's calls", () => {
  const expected = whole();
  const run = fc.array(fc.record({ count: fc.nat(60), direct: fc.boolean(), free: fc.nat(2) }), {
    minLength: 1,
    maxLength: 60,
  });
  fc.assert(
    fc.property(run, fc.constantFrom(1, 3, Infinity), (steps, most) => {
      const { session, sink } = startSession();
      sink.most = most;
      let at = 0;
      // Repeat the steps until the stream is consumed. The first step of each round always makes
      // progress.
      for (let i = 0; at < STREAM.length; i++) {
        const { count, direct, free } = steps[i % steps.length]!;
        sink.free = i % steps.length === 0 ? Math.max(1, free) : free;
        session.resume();
        const end = Math.min(STREAM.length, at + count + (i % steps.length === 0 ? 1 : 0));
        if (direct && session.wanted > 0) {
          const length = Math.min(session.wanted, end - at);
          if (length === 0) continue;
          session.target.buffer.set(STREAM.subarray(at, at + length), session.wantedAt);
          session.received(length);
          at += length;
        } else {
          // The stream may start anywhere in the caller's slab.
          const slab = bytes("ffffff", STREAM.subarray(at, end), "ffff");
          const taken = session.consume(slab, 3, 3 + end - at);
          assert.ok(taken === 3 + end - at || session.paused);
          at += taken - 3;
        }
      }
      assert.deepEqual(sink.calls, expected.calls);
      assert.equal(sink.sent, expected.sent);
    }),
    { numRuns: 300 },
  );
});

Deno.test("if the sink rejects a WRITE midway, the rest of its payload is discarded", () => {
  const { session, sink } = transmitting();
  sink.most = 2;
  const first = bytes(request(WRITE, { length: 6 }), "0102");
  assert.equal(feed(session, first), first.length);
  assert.equal(session.paused, true);
  sink.continueWrite = () => {
    session.refuseOffered(NBD_ERROR.EIO);
    return false;
  };
  assert.equal(session.resume(), true);
  const rest = bytes("03040506", request(FLUSH));
  assert.equal(feed(session, rest), rest.length);
  assert.deepEqual(sink.calls.map(({ what, error }) => [what, error]), [
    ["reject", NBD_ERROR.EIO],
    ["request", undefined],
  ]);
});

Deno.test("a rejection by the sink affects only the offered request", () => {
  const { session, sink } = transmitting();
  const { request: request_, write } = sink;
  let refusals = 2;
  const refuse = () => {
    if (refusals-- > 0) session.refuseOffered(NBD_ERROR.ENOSPC);
    return false;
  };
  sink.write = refuse;
  sink.request = refuse;
  const first = bytes(request(WRITE, { length: 4 }), "01020304", request(FLUSH));
  assert.equal(feed(session, first), first.length);
  assert.deepEqual(sink.calls.map(({ what, error }) => [what, error]), [
    ["reject", NBD_ERROR.ENOSPC],
    ["reject", NBD_ERROR.ENOSPC],
  ]);
  Object.assign(sink, { request: request_, write });
  const next = bytes(request(WRITE, { length: 4 }), "01020304", request(FLUSH));
  assert.equal(feed(session, next), next.length);
  assert.deepEqual(sink.calls.slice(2).map(({ what }) => what), ["writeReady", "request"]);
});

Deno.test("a full sink pauses the session, and resume offers the request again", () => {
  for (
    const [message, after] of [
      [request(READ, { length: 512 }), 0],
      [request(WRITE, { length: 4 }), 4],
      [request(99), 0],
      // The payload of a rejected WRITE is discarded before the reply.
      [bytes(request(WRITE, { offset: DATA.size, length: 4 }), "01020304"), 0],
    ] as const
  ) {
    const { session, sink } = transmitting();
    sink.free = 0;
    const rest = bytes(new Uint8Array(after), request(FLUSH));
    assert.equal(feed(session, message, rest), message.length);
    assert.equal(session.paused, true);
    assert.equal(session.wanted, 0);
    assert.equal(session.resume(), false);
    assert.equal(feed(session, rest), 0);
    assert.deepEqual(sink.calls, []);
    sink.free = 1;
    assert.equal(session.resume(), true);
    assert.equal(session.paused, false);
    assert.equal(feed(session, rest), rest.length);
    assert.equal(sink.calls.length, 1);
    assert.equal(session.paused, true);
  }
});

Deno.test("wanted and wantedAt track the position in the sink's buffer as a payload arrives", () => {
  const { session, sink } = transmitting();
  feed(session, request(WRITE, { length: 6 }), "0102");
  assert.deepEqual([session.wanted, session.wantedAt, session.target.at], [4, 5, 3]);
  session.target.buffer.set([3, 4, 5], session.wantedAt);
  session.received(3);
  assert.deepEqual([session.wanted, session.wantedAt], [1, 8]);
  feed(session, "06");
  assert.equal(sink.calls[0]?.payload, "010203040506");
  assert.equal(session.wanted, 0);
});

Deno.test("an invalid count of received bytes or a target that is too small throws", () => {
  const { session, sink } = transmitting();
  assert.throws(() => session.received(1), /1 payload bytes received where 0 are wanted/);
  feed(session, request(WRITE, { length: 6 }));
  for (const count of [0, -1, 7, NaN]) assert.throws(() => session.received(count));
  session.received(6);
  sink.write = (_taken, target) => {
    target.buffer = new Uint8Array(5);
    target.at = 0;
    return true;
  };
  assert.throws(() => feed(session, request(WRITE, { length: 6 })), /do not fit/);
});

Deno.test("bad magic drops the connection and nothing after it is read", () => {
  const { session, sink } = transmitting();
  const junk = bytes("25609514", new Uint8Array(24), request(READ, { length: 1 }));
  assert.equal(feed(session, junk), junk.length);
  assert.deepEqual(sink.calls.map(({ what }) => what), ["drop"]);
  assert.equal(session.closed, true);
  assert.equal(session.resume(), true);
});

Deno.test("DISC ends the session cleanly, regardless of its other fields", () => {
  const { session, sink } = transmitting();
  feed(session, request(DISC, { flags: 0xffff, offset: 7, length: 7 }), request(FLUSH));
  assert.deepEqual(sink.calls, [{ what: "finish" }]);
});

Deno.test("after a shutdown, requests are neither executed nor answered", () => {
  for (const free of [0, 2]) {
    const { session, sink } = transmitting();
    sink.free = free;
    // Depending on `free`, this WRITE is either deferred or partly received.
    feed(session, request(WRITE, { length: 2 }), "01");
    session.shutdown();
    sink.free = 2;
    session.resume();
    feed(session, "02", request(READ, { length: 1 }), request(99), request(DISC));
    assert.deepEqual(sink.calls, []);
    assert.equal(session.closed, true);
  }
});

Deno.test("refuse() rejects all requests until it is called with OK", () => {
  const { session, sink } = transmitting();
  session.refuse(NBD_ERROR.EIO);
  feed(session, request(READ, { length: 1 }), request(WRITE, { length: 2 }), "0102");
  session.refuse(NBD_ERROR.OK);
  feed(session, request(READ, { length: 1 }));
  assert.deepEqual(sink.calls.map(({ what, error }) => [what, error]), [
    ["reject", NBD_ERROR.EIO],
    ["reject", NBD_ERROR.EIO],
    ["request", undefined],
  ]);
});

Deno.test("a session stops consuming input when the sink hands the connection over", () => {
  const { session, sink } = startSession([DATA, { ...DATA, name: "other" }]);
  sink.elsewhere = "other";
  const hello = bytes("00000003", option(7, infoData("other")));
  const stream = bytes(hello, request(READ, { length: 1 }), "0102");
  assert.equal(session.consume(stream, 0, stream.length), hello.length);
  assert.deepEqual(sink.calls, [{ what: "established" }]);
  assert.equal(session.closed, true);
  assert.equal(session.consume(stream, hello.length, stream.length), hello.length);
  assert.equal(sink.calls.length, 1);
});

Deno.test("resize() allows requests up to the new size", () => {
  const { session, sink } = transmitting();
  const last = () => {
    feed(session, request(READ, { offset: DATA.size, length: 4096 }));
    return sink.calls.at(-1)!;
  };
  assert.deepEqual([last().what, last().error], ["reject", NBD_ERROR.EINVAL]);
  session.resize({ ...DATA, size: DATA.size + 4096 });
  assert.equal(last().what, "request");
});

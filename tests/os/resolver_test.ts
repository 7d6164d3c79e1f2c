/** The agent's resolver, and the HTTP client that connects through it. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { SingleUseClient } from "../../src/os/net/http_request.ts";
import { exchange } from "../../src/os/net/http_exchange.ts";
import { Resolver, resolver } from "../../src/os/net/resolver.ts";
import { withFullPool } from "./full_pool.ts";

Deno.test("the last good addresses replace a lookup that is slow or fails", async () => {
  // Breaks when a silent name server uses up the timeout of every request.
  let [answer, lookups] = [Promise.resolve<string[]>([]), 0];
  const names = new Resolver(() => (lookups++, answer));
  const first = async () => (await names.addresses("api.test"))[0];
  await assert.rejects(first(), /api.test cannot be resolved/);
  for (const address of ["192.0.2.1", "192.0.2.2"]) {
    answer = Promise.resolve([address]);
    assert.equal(await first(), address);
  }
  const slow = Promise.withResolvers<string[]>();
  [answer, lookups] = [slow.promise, 0];
  for (let request = 0; request < 50; request++) assert.equal(await first(), "192.0.2.2");
  assert.equal(lookups, 1);
  slow.resolve(["192.0.2.3"]);
  await names.current("api.test");
  answer = Promise.reject(new Error("EAI_AGAIN"));
  assert.equal(await first(), "192.0.2.3");
});

Deno.test("the lookups of many names leave most of the thread pool free", async () => {
  const slow = Promise.withResolvers<string[]>();
  let lookups = 0;
  const names = new Resolver(() => (lookups++, slow.promise));
  const all = Array.from({ length: 40 }, (_, index) => names.addresses(`host${index}.test`));
  assert.equal(lookups, 8);
  slow.resolve(["192.0.2.1"]);
  await Promise.all(all);
  assert.equal(lookups, 40);
});

Deno.test("a request to a known name succeeds while no lookup ends", async () => {
  // Breaks when a request bypasses the resolver.
  await using server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    () => new Response(),
  );
  const url = `http://localhost:${server.addr.port}`;
  await resolver.current("localhost");
  await withFullPool(async () => {
    using client = new SingleUseClient({ certificates: null, proxy: { url } });
    assert.ok((await client.fetch(url, { signal: new AbortController().signal })).ok);
  });
  await resolver.current("localhost");
});

async function parsed(text: string, step: number, failure?: Error): Promise<string> {
  let rest = Buffer.from(text.replaceAll("\n", "\r\n").replaceAll("<LF>", "\n"));
  const { status, body } = await exchange({
    write: (bytes) => Promise.resolve(bytes.length),
    read(into) {
      const count = rest.copy(into, 0, 0, step);
      rest = rest.subarray(count);
      return failure && count === 0 ? Promise.reject(failure) : Promise.resolve(count || null);
    },
  }, {});
  return `${status} ${Buffer.concat(await Array.fromAsync(body ?? []))}`;
}

Deno.test("a response is read in every framing, and a damaged one is rejected", async () => {
  const [ok, chunked] = ["HTTP/1.1 200 OK\n", "HTTP/1.1 200 OK\nTransfer-Encoding: chunked\n\n"];
  const valid = {
    [`${ok}Content-Length: 2\n\nabc`]: "200 ab",
    [`${chunked}2;x=y\nab\nA\n0123456789\n0\n\n`]: "200 ab0123456789",
    "HTTP/1.1 103 Hints\nContent-Length: 0\n\nHTTP/1.0 503\n\nabc": "503 abc",
    "HTTP/1.1 204 No Content\n\nabc": "204 ",
    "HTTP/1.1 200 OK<LF>A: b<LF><LF>abc": "200 abc",
  };
  const truncated = ["", ok, `${ok}Content-Length: 4\n\nabc`, `${chunked}2\nab\n`];
  const invalid = [
    "SSH-2.0\n",
    `${ok}Content-Length: -1\n\n`,
    `${chunked}z\n`,
    `${chunked}1\nab\n`,
  ];
  for (const step of [1, 1000]) {
    for (const [text, is] of Object.entries(valid)) assert.equal(await parsed(text, step), is);
    for (const text of truncated) await assert.rejects(parsed(text, step), /was closed/);
    for (const text of invalid) await assert.rejects(parsed(text, step), /valid HTTP|was closed/);
  }
  // Breaks when a timeout or a reset completes a body that has no length.
  await assert.rejects(parsed(`${ok}\nabc`, 1000, new Error("cancelled")), /cancelled/);
  // Breaks when a server that ends TLS without notice loses its complete response.
  const long = `${ok}Content-Length: 200000\n\n${"a".repeat(200_000)}`;
  assert.equal((await parsed(long, 16_000, new Error("no close_notify"))).length, 200_004);
  for (const endless of ["a", "a: b\n"]) {
    await assert.rejects(parsed(ok + endless.repeat(50_000), 1000), /valid HTTP/);
  }
});

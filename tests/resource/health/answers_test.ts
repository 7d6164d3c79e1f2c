/** The kinds of answers by which the nodes of a group are compared. */
import assert from "node:assert/strict";
import { createSocket } from "node:dgram";
import { Prober } from "../../../src/agent/endpoints/prober.ts";
import { requestEndpoint } from "../../../src/resource/health/request.ts";
import { EndpointObserver } from "../../../src/status/endpoints/observer.ts";
import { until } from "../../wait.ts";

/** A server that sends `text` to each client, and counts them. */
function serve(text: string) {
  const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const serving = (async () => {
    for await (using client of listener) {
      await client.write(Uint8Array.from(text, (it) => it.charCodeAt(0))).catch(() => {});
      await client.closeWrite().catch(() => {});
      while (await client.read(new Uint8Array(512)).catch(() => null) !== null);
    }
  })();
  const close = () => (listener.close(), serving);
  return { port: listener.addr.port, [Symbol.asyncDispose]: close };
}

async function kindAt(url: string, port: number): Promise<string | undefined> {
  let kind: string | undefined;
  const options = { timeout: 60_000, answered: (given: string) => kind = given };
  await requestEndpoint({ url, address: "127.0.0.1", port }, undefined, options);
  return kind;
}

Deno.test("a refusal differs from a normal answer, and a busy server has not answered yet", async () => {
  const cases = [
    ["http", "HTTP/1.1 200 OK\r\n\r\n", "HTTP status 200"],
    ["http", "HTTP/1.1 403 Forbidden\r\n\r\n", "HTTP status 403"],
    ["http", "HTTP/1.1 500 Error\r\n\r\n", "HTTP status 500"],
    ["http", "HTTP/1.1 503 Unavailable\r\n\r\n", undefined],
    ["smtp", "220 node1 ready\r\n", undefined],
    ["smtp", "550 access denied\r\n", "a refusal"],
    ["redis", "+PONG\r\n", undefined],
    ["redis", "-DENIED protected mode\r\n", "a refusal"],
    ["redis", "-LOADING\r\n", undefined],
    ["postgresql", "N", undefined],
    ["postgresql", "E\0\0\0\x10SFATAL\0C28000\0\0", "a refusal"],
    ["mysql", "\x05\0\0\0\xff\x6a\x04no", "a refusal"],
    ["ldap", "\x30\x0c\x02\x01\x01\x61\x07\x0a\x01\x00\x04\x00\x04\x00", undefined],
    ["ldap", "\x30\x0c\x02\x01\x01\x61\x07\x0a\x01\x30\x04\x00\x04\x00", "a refusal"],
  ] as const;
  for (const [scheme, text, expected] of cases) {
    await using server = serve(text);
    assert.equal(await kindAt(`${scheme}://h`, server.port), expected, JSON.stringify(text));
  }
});

Deno.test("the answer of a name server is its result code", async () => {
  for (const [code, name] of [[0, "NOERROR"], [2, "SERVFAIL"]] as const) {
    const server = createSocket("udp4").on("message", (query, from) => {
      query.set([0x80, code], 2);
      server.send(query, from.port, from.address);
    });
    await new Promise<void>((bound) => server.bind(0, "127.0.0.1", bound));
    try {
      const kind = await kindAt("dns://h/example.org", server.address().port);
      assert.equal(kind, `the DNS result code ${name}`);
    } finally {
      await new Promise<void>((closed) => server.close(closed));
    }
  }
});

// Breaks when the rare requests of a mail server credit the answer of the previous node to the next.
Deno.test("each epoch needs a request of its own", async () => {
  await using server = serve("220 ready\r\n");
  const observer = new EndpointObserver("b", 1);
  const endpoint = { url: "smtp://h", address: "127.0.0.1", port: server.port };
  const prober = new Prober(observer, { endpoint, endpointInterval: 1e9 });
  let now = 0;
  try {
    for (const epoch of [1, 2]) {
      prober.follow(epoch);
      assert.equal(observer.report(now, false).answer, undefined);
      await until("the server has answered", () => {
        prober.tick(now += 1000, "remote", true);
        return observer.answer !== undefined;
      });
      const expected = { epoch, text: "a normal answer", served: true };
      assert.deepEqual(observer.report(now, false).answer, expected);
    }
  } finally {
    prober.rest();
  }
});

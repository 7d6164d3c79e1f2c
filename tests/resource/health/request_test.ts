/** Requests to an endpoint, against real servers on the loopback interface. */
import assert from "node:assert/strict";
import { StatusReader } from "../../../src/resource/health/http_status.ts";
import { requestEndpoint } from "../../../src/resource/health/request.ts";
import { makeCertificates } from "../../dataplane/certificates.ts";
import { testWith } from "../../needs.ts";

const LOCAL = { hostname: "127.0.0.1", port: 0, onListen() {} };

const ask = (url: string, { port }: Deno.NetAddr, signal?: AbortSignal) =>
  requestEndpoint({ url, address: LOCAL.hostname, port }, signal);

function respond(request: Request): Response {
  const { host, search } = new URL(request.url);
  const status = host === "shop.example" ? Number(search.slice(1)) : 500;
  return new Response(new Uint8Array(1 << 20), { status, headers: { location: "/?500" } });
}

Deno.test("an HTTP endpoint is sent its host name, and is served by any status below 500", async () => {
  await using server = Deno.serve(LOCAL, respond);
  for (const status of [200, 302, 401]) {
    assert.equal(await ask(`http://shop.example/?${status}`, server.addr), null);
  }
  assert.match((await ask("http://shop.example/?503", server.addr))!, /status 503/);
  assert.notEqual(await ask("https://shop.example/?200", server.addr), null);
  assert.equal(await ask("tcp://shop.example:1", server.addr), null);
});

testWith("openssl")("an HTTPS endpoint may have a certificate of a private authority", async () => {
  const directory = Deno.makeTempDirSync();
  try {
    const { tls } = await makeCertificates(`${directory}/tls`);
    const [cert, key] = [Deno.readTextFileSync(tls.certificate), Deno.readTextFileSync(tls.key)];
    await using server = Deno.serve({ ...LOCAL, cert, key }, respond);
    assert.equal(await ask("https://shop.example/?200", server.addr), null);
    assert.match((await ask("https://127.0.0.1/", server.addr))!, /status 500/);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});

Deno.test("a server that speaks another protocol, streams for ever or hangs gives a result", async () => {
  using listener = Deno.listen(LOCAL);
  const cases = [["SSH-2.0\r\n\r\n", /not HTTP/], ["HTTP/1.1 200 OK\r\n\r\n", /null/], [
    "",
    /cancelled/,
  ]] as const;
  for (const [sent, expected] of cases) {
    const limit = new AbortController();
    const result = ask("http://shop.example/", listener.addr, limit.signal);
    using connection = await listener.accept();
    await connection.read(new Uint8Array(1000));
    if (sent === "") limit.abort();
    else await connection.write(new TextEncoder().encode(sent));
    assert.match(String(await result), expected);
  }
});

Deno.test("only the final status line of a response matters", async () => {
  // Breaks when a server that browsers accept counts as down.
  using listener = Deno.listen(LOCAL);
  const cases = [
    ["HTTP/1.0 200 OK\nA: b\n\nok", null],
    ["HTTP/1.1 200\r\nContent-Length: 2\r\nContent-Length: 2\r\n\r\nok, and more", null],
    [`HTTP/1.1 200 OK\r\nA: ${"x".repeat(20_000)}\r\n\r\n`, null],
    ["HTTP/1.1 101 Switching Protocols\r\n\r\n", null],
    [
      "HTTP/1.1 103 Early Hints\r\nA: b\r\n\r\nHTTP/1.1 503 No\n\n",
      "the response has HTTP status 503",
    ],
    ["HTTP/1.1 2000\r\n", "the response is not HTTP"],
  ] as const;
  for (const [sent, expected] of cases) {
    const result = ask("http://shop.example/", listener.addr);
    const connection = await listener.accept();
    await connection.read(new Uint8Array(1000));
    await new Blob([sent]).stream().pipeTo(connection.writable);
    assert.equal(await result, expected);
    const reader = new StatusReader();
    const steps = [...sent].values().map((letter) => reader.take(letter));
    assert.equal(steps.find((step) => step !== undefined), expected);
  }
});

Deno.test("a TLS server may decline this client, but must not report a fault of its own", async () => {
  using listener = Deno.listen(LOCAL);
  // RFC 8446, section 6. Only 80 (internal_error) and 112 (unrecognized_name) affect all clients.
  for (const alert of [40, 42, 70, 71, 116, 80, 112]) {
    const result = ask("https://shop.example/", listener.addr);
    using connection = await listener.accept();
    await connection.read(new Uint8Array(4096));
    await connection.write(Uint8Array.of(21, 3, 3, 0, 2, 2, alert));
    assert.equal(await result === null, ![80, 112].includes(alert), `${alert}: ${await result}`);
  }
});

/** Requests to an endpoint, against real servers on the loopback interface. */
import assert from "node:assert/strict";
import { requestEndpoint } from "../../src/agent/endpoints/request.ts";
import { makeCertificates } from "../dataplane/certificates.ts";
import { testWith } from "../needs.ts";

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

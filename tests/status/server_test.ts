/** Tests the status port's HTTP server with slow, excessive and malformed requests. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { sleep } from "../../src/os/process/timers.ts";
import { HttpServer, plain, type ServerSettings } from "../../src/status/web/server.ts";
import { exchange, readAll } from "./exchange.ts";
import { freePort } from "../ports.ts";

function serverTest(
  name: string,
  body: (port: number) => Promise<void>,
  settings: Partial<ServerSettings> = {},
): void {
  Deno.test(`status server: ${name}`, async () => {
    const port = freePort();
    const server = new HttpServer({
      host: "127.0.0.1",
      port,
      allowed: () => [],
      answer: ({ path }) => Promise.resolve(plain(200, path)),
      refused: () => {},
      ...settings,
    });
    try {
      await body(port);
    } finally {
      await server.close();
    }
  });
}

const GET = "GET /x%20y HTTP/1.0\r\n\r\n";

function silent(port: number): Promise<Deno.TcpConn> {
  return Deno.connect({ hostname: "127.0.0.1", port });
}

serverTest("a fragmented request is answered, but an incomplete one is not", async (port) => {
  const connection = await silent(port);
  for (const letter of GET) await connection.write(new TextEncoder().encode(letter));
  assert.match(await readAll(connection), /^HTTP\/1\.1 200 [^]*\r\n\r\n\/x y\n$/);
  connection.close();
  const left = await silent(port);
  await left.write(new TextEncoder().encode("GET / HTTP/1.0\r\n"));
  await left.closeWrite();
  assert.equal(await readAll(left), "");
  left.close();
});

serverTest("a stalled client is disconnected after the timeout", async (port) => {
  const connection = await silent(port);
  await connection.write(new TextEncoder().encode("GET / HTTP/1.1\r\nX: "));
  assert.equal(await readAll(connection).catch(() => ""), "");
  connection.close();
}, { timeoutMs: 200 });

serverTest("a request larger than 8 KiB is rejected", async (port) => {
  const answer = await exchange(port, `GET / HTTP/1.1\r\nX: ${"x".repeat(8200)}`);
  assert.match(answer, /^HTTP\/1\.1 431 /);
});

serverTest("idle connections are limited, and do not lock out other clients", async (port) => {
  const held: Socket[] = [];
  const ended = new Set<Socket>();
  for (const localAddress of ["127.0.0.2", "127.0.0.3", "127.0.0.4", "127.0.0.5"]) {
    for (let n = 0; n < 20; n++) {
      const socket = connect({ host: "127.0.0.1", port, localAddress });
      socket.on("error", () => {}).on("close", () => ended.add(socket)).resume();
      await once(socket, "connect");
      held.push(socket);
    }
  }
  // Each client keeps only its 16 newest connections, and the new request displaces one more.
  assert.match(await exchange(port, GET), /^HTTP\/1\.1 200 /);
  for (let tries = 0; ended.size < 17 && tries < 500; tries++) {
    await sleep(10);
  }
  assert.equal(ended.size, 17);
  assert.ok(
    held.slice(0, 4).every((socket) => ended.has(socket)),
    "the oldest connections must be closed",
  );
  for (const socket of held) socket.destroy();
  await Promise.all(held.map((socket) => ended.has(socket) || once(socket, "close")));
});

serverTest("a malformed request gets status 400", async (port) => {
  for (
    const text of [
      "\0\x01\r\n\r\n",
      "GET http://a/ HTTP/1.1\r\n\r\n",
      "GET /%zz HTTP/1.0\r\n\r\n",
      "GET / HTTP/1.0\r\nbad header\r\n\r\n",
    ]
  ) {
    assert.match(await exchange(port, text), /^HTTP\/1\.1 400 /, JSON.stringify(text));
  }
});

serverTest("a header with thousands of spaces does not stall the parser", async (port) => {
  // A regular expression that backtracks over these spaces would take minutes.
  const spaces = " ".repeat(8000);
  const began = performance.now();
  assert.match(
    await exchange(port, `GET / HTTP/1.0\r\nX:${spaces}\rx\r\n\r\n`),
    /^HTTP\/1\.1 400 /,
  );
  assert.match(await exchange(port, `GET / HTTP/1.0\r\nX:${spaces}x\r\n\r\n`), /^HTTP\/1\.1 200 /);
  const took = performance.now() - began;
  assert.ok(took < 20_000, `${took} ms`);
});

serverTest("the server keeps working after clients disconnect abruptly", async (port) => {
  for (let n = 0; n < 50; n++) {
    const connection = await silent(port);
    if (n % 2 === 0) await connection.write(new TextEncoder().encode(GET));
    connection.close();
  }
  while (await exchange(port, GET) === "") await sleep(10);
});

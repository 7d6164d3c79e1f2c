import assert from "node:assert/strict";
import { HttpConnection } from "../../src/backup/storage/http_connection.ts";

// Breaks when each attempt on a slow line is abandoned while the kernel is still sending its data.
Deno.test("an upload may be silent for longer than a download", async () => {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const url = new URL(`http://127.0.0.1:${listener.addr.port}/`);
  using connection = new HttpConnection(url, undefined, { rate: Infinity, timeoutMs: 10 });
  const expectSilence = (method: string, bytes: number, seconds: number) =>
    assert.rejects(connection.send(method, url, new Headers(), new Uint8Array(bytes)), {
      message: `the server was silent for ${seconds} s`,
    });
  await expectSilence("PUT", 1, 0.06);
  await expectSilence("GET", 0, 0.01);
});

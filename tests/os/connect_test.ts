/** Opens TCP connections that are aborted at an inconvenient moment. */
import assert from "node:assert/strict";
import { connectTo } from "../../src/os/net/connect.ts";

// Breaks when the descriptor is lost, which the runner reports as a leak.
Deno.test("a connection that is aborted just as it is established is closed or returned", async () => {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  for (let round = 0; round < 100; round++) {
    const limit = new AbortController();
    const accepted = listener.accept().then((peer) => (limit.abort("too late"), peer.close()));
    await connectTo("127.0.0.1", listener.addr.port, limit.signal)
      .then((connection) => connection.close(), (error) => assert.equal(error, "too late"));
    await accepted;
  }
});

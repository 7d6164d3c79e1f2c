/** Opens TCP connections that are aborted at an inconvenient moment. */
import assert from "node:assert/strict";
import { connectTo } from "../../src/os/net/connect.ts";
import { sleep } from "../../src/os/process/timers.ts";

// Breaks when the descriptor is lost, which the runner reports as a leak.
Deno.test("a connection that is aborted just as it is established is closed or returned", async () => {
  // The backlog holds every connection, and nothing is accepted.
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  for (let round = 0; round < 100; round++) {
    const limit = new AbortController();
    const aborted = sleep(0).then(() => limit.abort("too late"));
    // A timer that is already due fires between the end of the system call and its result.
    const connecting = connectTo("127.0.0.1", listener.addr.port, limit.signal);
    for (let turn = round % 20; turn > 0; turn--) await Promise.resolve();
    for (const end = performance.now() + 2; performance.now() < end;);
    await connecting.then((it) => it.close(), (error) => assert.equal(error, "too late"));
    await aborted;
  }
});

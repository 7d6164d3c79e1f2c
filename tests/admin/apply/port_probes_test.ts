/** Tests the probes of new ports with real sockets. */
import assert from "node:assert/strict";
import { PortProbes } from "../../../src/admin/apply/host/port_probes.ts";
import { freePort } from "../../ports.ts";

for (const protocol of ["UDP", "TCP"] as const) {
  // Breaks when an edit with two stages is refused because of the probe of its own first stage.
  Deno.test(`a ${protocol} port is in use during its probe, and free directly afterwards`, async () => {
    const [probes, other] = [new PortProbes(), new PortProbes()];
    const socket = { protocol, host: "127.0.0.1", port: freePort() };
    try {
      for (let stage = 0; stage < 20; stage++) {
        assert.deepEqual(await probes.listen([socket], "token"), [null]);
        assert.deepEqual(await other.listen([socket], "token"), ["EADDRINUSE"]);
        await probes.listen([], "token");
      }
    } finally {
      await Promise.all([probes.close(), other.close()]);
    }
  });
}

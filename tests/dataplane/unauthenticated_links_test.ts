/** Tests unauthenticated connections to the replication port. */
import { sleep } from "../../src/os/process/timers.ts";
import { withRig } from "./fixtures.ts";
import { Pair } from "./pair.ts";

/** Twice the number of link slots. */
const STRANGERS = 32;

Deno.test("repeated idle connections to the replication port do not lock the peer out", () =>
  withRig(async (rig) => {
    const pair = await Pair.start(rig);
    let over = false;
    const open = new Set<Deno.TcpConn>();
    const strange = async () => {
      while (!over) {
        const connection = await Deno.connect({ hostname: "127.0.0.1", port: pair.ports.b });
        open.add(connection);
        try {
          while (
            await connection.read(new Uint8Array(4096)) !== null
          ) { /* Read and discard, without ever sending anything. */ }
        } catch {
          // The replica has reset the connection.
        }
        open.delete(connection);
        connection.close();
        // At this rate, the real peer has about a third of a second to authenticate before it is
        // displaced.
        if (!over) await sleep(1000);
      }
    };
    const strangers = Array.from({ length: STRANGERS }, strange);
    try {
      await pair.promote(pair.a);
      await pair.connected();
    } finally {
      over = true;
      for (const connection of open) await connection.closeWrite().catch(() => {});
      await Promise.all(strangers);
    }
  }));

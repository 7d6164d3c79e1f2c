/** Connections to a replica's port that are nobody's. */
import { sleep } from "../../src/os/process/timers.ts";
import { withRig } from "./fixtures.ts";
import { Pair } from "./pair.ts";

/** As many as take all places twice. */
const STRANGERS = 32;

Deno.test("strangers who connect again and again, and say nothing, keep no replica out", () =>
  withRig(async (rig) => {
    const pair = await Pair.start(rig);
    let over = false;
    const open = new Set<Deno.TcpConn>();
    const strange = async () => {
      while (!over) {
        const connection = await Deno.connect({ hostname: "127.0.0.1", port: pair.ports.b });
        open.add(connection);
        try {
          while (await connection.read(new Uint8Array(4096)) !== null) { /* It says nothing. */ }
        } catch {
          // It was cut off.
        }
        open.delete(connection);
        connection.close();
        // A peer that proves itself within a third of a second is not overtaken.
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

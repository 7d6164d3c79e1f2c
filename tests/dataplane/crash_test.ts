/** Tests the recovery after the process is killed with writes in progress. */
import assert from "node:assert/strict";
import { NbdConnection } from "../../src/nbd_client/nbd_connection.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { MIB, randomBytes, withRig } from "./fixtures.ts";
import { Pair } from "./pair.ts";

const PIECE = 8192;

async function firstLine(stream: ReadableStream<Uint8Array>): Promise<string> {
  const reader = stream.getReader();
  const decoder = new TextDecoder();
  let text = "";
  while (!text.includes("\n")) {
    const { value, done } = await reader.read();
    if (done) throw new Error(`the child ended after "${text}"`);
    text += decoder.decode(value, { stream: true });
  }
  await reader.cancel();
  return text.split("\n")[0]!;
}

for (const taker of ["a", "b"] as const) {
  Deno.test(`after both replicas are killed, replica ${taker} takes over with every acknowledged write`, () =>
    withRig(async (rig) => {
      const module = new URL("./crash_child.ts", import.meta.url).href;
      const child = new Deno.Command(Deno.execPath(), {
        args: ["run", "-A", "--quiet", "--no-check", module, rig.directory],
        stdout: "piped",
      }).spawn();
      /** The last acknowledged data at each offset. */
      const acknowledged = new Map<number, Uint8Array>();
      const attempted = new Map<number, Uint8Array[]>();
      let left;
      try {
        left = JSON.parse(await firstLine(child.stdout));
        const client = await NbdConnection.open(left.socket, "data");
        try {
          const writer = async (lane: number) => {
            for (let n = 0;; n++) {
              // Each writer repeatedly overwrites its own set of offsets.
              const at = lane * 2 * MIB + (n % 100) * PIECE;
              const data = randomBytes(PIECE);
              attempted.set(at, [...attempted.get(at) ?? [], data]);
              await client.write(at, data);
              acknowledged.set(at, data);
              attempted.set(at, []);
            }
          };
          const lanes = Array.from({ length: 16 }, (_, lane) => writer(lane).catch(() => {}));
          // Wait for enough writes, which can take a long time on a busy machine.
          for (let tries = 0; tries < 70 || acknowledged.size <= 50; tries++) {
            assert.ok(tries < 6000, `${acknowledged.size} writes were acknowledged`);
            await sleep(10);
          }
          child.kill("SIGKILL");
          await Promise.all(lanes);
        } finally {
          await client.close();
        }
      } finally {
        try {
          child.kill("SIGKILL");
        } catch {
          // The child has already exited.
        }
        await child.status;
      }

      const pair = await Pair.resume(rig, left);
      // As in a failover, the new Primary is the only member, and the other replica rejoins after a
      // resync.
      const replica = pair[taker];
      pair.upToDate = [replica.report.replicaId];
      await pair.promote(replica);
      await replica.until("the other one is back in the set", () => pair.upToDate.length === 2);
      const client = await NbdConnection.open(replica.socket, "data");
      try {
        for (const [at, data] of acknowledged) {
          const found = await client.read(at, PIECE);
          // An unacknowledged write may have overwritten all or part of this range.
          if ((attempted.get(at) ?? []).length > 0) continue;
          assert.deepEqual(found, data, `the write at ${at} is lost`);
        }
        await client.flush();
      } finally {
        await client.close();
      }
      pair.assertSame();
    }));
}

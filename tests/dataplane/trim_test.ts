/** Tests TRIM when one disk cannot punch holes. */
import assert from "node:assert/strict";
import { NbdConnection } from "../../src/nbd_client/nbd_connection.ts";
import { formatReplica, MIB, must, randomBytes, toolTest, withRig } from "./fixtures.ts";
import { Pair } from "./pair.ts";

for (const [whose, key] of [["Primary", "diskA"], ["Secondary", "diskB"]] as const) {
  toolTest(
    ["mount", "umount"],
    `TRIM is ignored if the ${whose}'s disk cannot punch holes`,
    () =>
      withRig(async (rig) => {
        // Breaks when the discard of mkfs writes zeroes to the whole volume, or makes the replicas
        // differ.
        const directory = `${rig.directory}/ramfs`;
        Deno.mkdirSync(directory);
        await must("mount", ["-t", "ramfs", "none", directory]);
        try {
          const size = 8 * MIB;
          formatReplica(`${directory}/disk`, size);
          const pair = await Pair.start(rig, { size, timeout: 30_000, [key]: `${directory}/disk` });
          await pair.promote(pair.a);
          await pair.connected();
          const client = await NbdConnection.open(pair.a.socket, "data");
          try {
            const data = randomBytes(4096);
            await client.write(0, data);
            await Promise.all(
              Array.from({ length: 500 }, () => client.trim(0, size, { fua: true })),
            );
            assert.deepEqual(await client.read(0, data.length), data);
            pair.assertSame();
          } finally {
            await client.close();
          }
        } finally {
          await must("umount", ["--lazy", directory]);
        }
      }),
  );
}

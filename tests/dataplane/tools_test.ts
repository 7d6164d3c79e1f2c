/** Tests the export with third-party NBD clients. */
import assert from "node:assert/strict";
import { ENGINES, MIB, must, randomBytes, Replica, toolTest, withRig } from "./fixtures.ts";
import { Pair } from "./pair.ts";

function uri(replica: Replica): string {
  return `nbd+unix:///data?socket=${replica.socket}`;
}

for (const engine of ENGINES) {
  toolTest(
    ["nbdinfo"],
    `${engine}: nbdinfo reports the capabilities of the export`,
    () =>
      withRig(async (rig) => {
        const replica = await rig.serve({ engine });
        const info = JSON.parse(await must("nbdinfo", ["--json", uri(replica)]));
        assert.equal(info.protocol, "newstyle-fixed");
        assert.equal(info.structured, true);
        const [one] = info.exports;
        assert.equal(one["export-size"], replica.size);
        assert.deepEqual(one.contexts, ["base:allocation"]);
        const abilities = ["flush", "fua", "trim", "zero", "multi_conn", "df", "cache"];
        for (const ability of abilities) assert.equal(one[`can_${ability}`], true, ability);
        assert.equal(one.is_read_only, false);
        const list = JSON.parse(await must("nbdinfo", ["--list", "--json", uri(replica)]));
        assert.equal(list.exports[0]["export-name"], "data");
      }),
  );

  toolTest(
    ["qemu-nbd", "nbd-client"],
    `${engine}: qemu-nbd and nbd-client list the export`,
    () =>
      withRig(async (rig) => {
        const replica = await rig.serve({ engine, io: "direct" });
        const listed = await must("qemu-nbd", ["--list", "-k", replica.socket]);
        for (
          const fact of [
            /export: 'data'/,
            new RegExp(`size: +${replica.size}\n`),
            /\( flush fua trim zeroes df multi cache fast-zero \)/,
            /min block: 1\n/,
            /max block: 33554432\n/,
            /available meta contexts: 1\n +base:allocation\n/,
          ]
        ) assert.match(listed, fact);
        assert.match(await must("nbd-client", ["-unix", replica.socket, "-l"]), /^data: bascule/m);
      }),
  );

  toolTest(
    ["nbdcopy"],
    `${engine}: nbdcopy copies data to the volume and back unchanged`,
    () =>
      withRig(async (rig) => {
        const replica = await rig.serve({ engine });
        const [source, copy] = [`${rig.directory}/source`, `${rig.directory}/copy`];
        const data = randomBytes(replica.size);
        // Include zeroed ranges, for which nbdcopy uses different requests.
        data.fill(0, 8 * MIB, 24 * MIB);
        data.fill(0, 30 * MIB + 1000, 31 * MIB);
        Deno.writeFileSync(source, data);
        await must("nbdcopy", ["--flush", source, uri(replica)]);
        await must("nbdcopy", [uri(replica), copy]);
        assert.deepEqual(Deno.readFileSync(copy), data);
        assert.deepEqual(Deno.readFileSync(replica.disk).subarray(0, data.length), data);
        await must("nbdcopy", ["--destination-is-zero", "--requests=64", source, uri(replica)]);
        await must("nbdcopy", [uri(replica), copy]);
        assert.deepEqual(Deno.readFileSync(copy), data);
      }),
  );

  toolTest(
    ["qemu-io"],
    `${engine}: qemu-io reads back the patterns that it wrote`,
    () =>
      withRig(async (rig) => {
        const replica = await rig.serve({ engine });
        const script = [
          "write -P 0xab 0 1M",
          "write -P 0xcd 65k 3k",
          "aio_write -P 0x11 2M 512k",
          "aio_write -P 0x22 4M 512k",
          "aio_flush",
          "flush",
          "write -f -P 0x33 6M 4k",
          "write -z 256k 128k",
          "write -z -u 512k 128k",
          "discard 768k 64k",
          "read -P 0xab 0 65k",
          "read -P 0xcd 65k 3k",
          "read -P 0xab 68k 188k",
          "read -P 0 256k 128k",
          "read -P 0xab 384k 128k",
          "read -P 0 512k 128k",
          "read -P 0 768k 64k",
          "read -P 0x11 2M 512k",
          "read -P 0x22 4M 512k",
          "read -P 0x33 6M 4k",
          "alloc 0 1M",
        ];
        const args = script.flatMap((command) => ["-c", command]);
        const nbd = `nbd:unix:${replica.socket}:exportname=data`;
        const said = await must("qemu-io", ["-f", "raw", ...args, nbd]);
        assert.doesNotMatch(said, /Pattern verification failed|error/i);
      }),
  );

  toolTest(
    ["fio"],
    `${engine}: fio verifies every block that it wrote`,
    () =>
      withRig(async (rig) => {
        const replica = await rig.serve({ engine });
        const said = await must("fio", [
          "--name=verify",
          "--ioengine=nbd",
          `--uri=${uri(replica)}`,
          "--rw=randwrite",
          "--bsrange=512-64k",
          "--blockalign=512",
          "--iodepth=32",
          "--io_size=48M",
          "--verify=crc32c",
          "--verify_state_save=0",
          "--verify_fatal=1",
          "--output-format=json",
        ], 60);
        const [job] = JSON.parse(said.slice(said.indexOf("{"))).jobs;
        assert.equal(job.error, 0);
        assert.ok(job.read.total_ios > 0, "nothing was verified");
      }),
  );
}

toolTest(
  ["nbdinfo", "qemu-io"],
  "nbdinfo maps both the dirty blocks and the allocated blocks",
  () =>
    withRig(async (rig) => {
      const pair = await Pair.start(rig);
      await pair.promote(pair.a);
      await pair.connected();
      await pair.b.worker.close();
      await must("qemu-io", ["-f", "raw", "-c", "write -P 1 1M 8k", uri(pair.a)]);
      const map = async (context: string) => {
        const said = await must("nbdinfo", ["--json", `--map=${context}`, uri(pair.a)]);
        return JSON.parse(said).map((extent: Record<string, number>) =>
          [extent.offset, extent.length, extent.type].join()
        );
      };
      const end = pair.a.size - MIB - 8192;
      assert.deepEqual(await map("x-bascule:dirty"), [
        `0,${MIB},0`,
        `${MIB},8192,1`,
        `${MIB + 8192},${end},0`,
      ]);
      assert.deepEqual(await map("base:allocation"), [
        `0,${MIB},3`,
        `${MIB},8192,0`,
        `${MIB + 8192},${end},3`,
      ]);
    }),
);

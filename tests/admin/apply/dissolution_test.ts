/** What `bascule apply --release` erases, and what it must keep. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { dissolveReplica, forgetCluster } from "../../../src/admin/apply/host/dissolution.ts";
import { lockDisk, releaseDisk } from "../../../src/disk/disk.ts";
import { createReplica } from "../../../src/disk/volume_create.ts";
import { examineReplica } from "../../../src/disk/wrong_disk.ts";
import { namesIn } from "../../../src/os/best_effort.ts";
import { configOf } from "../../config/sample.ts";

const SIZE = 4 << 20;

/** A node in a temporary directory, with paths relative to it. Its volume has a dot in its name. */
function temporaryNode(disk: string, meta?: string) {
  const directory = Deno.makeTempDirSync({ prefix: "bascule-test-" });
  const [file, state] = [`${directory}/bascule.toml`, `${directory}/state`];
  const metaDisk = meta === undefined ? "internal" : `${directory}/${meta}`;
  const parsed = configOf(`cluster.name = "web"
    paths = { state = "${state}", runtime = "${directory}/run" }
    nodes.a.links = ["udp://192.0.2.1:6940"]
    nodes.b.links = ["udp://192.0.2.2:6940"]
    nodes.c.links = ["udp://192.0.2.3:6940"]
    groups.web.resources = ["volume:db.1"]
    [volumes."db.1"]
    size = "4MiB"
    replicas.a = { disk = "${directory}/${disk}", meta_disk = "${metaDisk}", address = "192.0.2.1:6941" }
    replicas.b = { disk = "/disk", address = "192.0.2.2:6941" }`);
  Deno.mkdirSync(state);
  Deno.writeTextFileSync(file, "");
  return {
    config: { ...parsed, file },
    volume: parsed.volumes[0]!,
    disk: `${directory}/${disk}`,
    state,
    [Symbol.dispose]: () => Deno.removeSync(directory, { recursive: true }),
  };
}

for (const [place, meta] of [["behind the data", undefined], ["on a meta_disk", "meta"]]) {
  Deno.test(`a release erases the metadata ${place}, and no byte of the data`, () => {
    using node = temporaryNode("disk", meta);
    const { config, volume, disk } = node;
    const data = randomBytes(SIZE);
    Deno.writeFileSync(disk, data);
    createReplica(volume, "a", { keepData: true, force: false });
    const isReplica = () => examineReplica(config, volume, "a") !== null;

    dissolveReplica(config, volume, "c");
    // Breaks when a release erases a replica that an agent still has open.
    const { fd } = lockDisk(volume.replicas[0]!.metaDisk.replace(/^internal$/, disk), {
      direct: false,
    });
    assert.throws(() => dissolveReplica(config, volume, "a"), /in use|locked/);
    releaseDisk(fd);
    assert.ok(isReplica());

    // Breaks when the offset is wrong, a superblock survives, or a repeated release fails.
    for (const _ of ["first", "repeated"]) {
      dissolveReplica(config, volume, "a");
      assert.ok(!isReplica());
      assert.ok(data.equals(Deno.readFileSync(disk).subarray(0, SIZE)));
    }
    const erased = meta === undefined
      ? Deno.readFileSync(disk).subarray(SIZE)
      : Deno.readFileSync(volume.replicas[0]!.metaDisk);
    assert.ok(erased.length > 0 && erased.every((byte) => byte === 0));
  });
}

Deno.test("a release sets the cluster's entries aside, and leaves all other files", () => {
  using node = temporaryNode("state/checksums-archive.img");
  const { config, state } = node;
  const moved = `apply-pending.json apply-restore-db.1.json checksums-db.1 disk-db.1.json hold
    known-files.json owner.json replacement-db.1.json replica-db.1.json revisions
    running-config.json seen-votes.json voter.log voter.mark`.split(/\s+/);
  const kept = `checksums-archive.img db.1.meta disk-1.img incarnation journal.jsonl
    voter.lock`.split(/\s+/);
  for (const name of [...moved, ...kept].filter((it) => it !== "revisions")) {
    Deno.writeTextFileSync(`${state}/${name}`, name);
  }
  // Breaks when a later agent would find old votes, or a backing file is taken for an entry.
  for (const keepsFile of [true, false, false]) {
    Deno.mkdirSync(`${state}/revisions`);
    Deno.writeTextFileSync(`${state}/revisions/1.json`, "");
    forgetCluster(config, keepsFile);
    assert.deepEqual(namesIn(`${state}/released`), moved);
    assert.deepEqual(namesIn(state), [...kept, "released"].sort());
    assert.equal(existsSync(config.file), keepsFile);
    assert.equal(existsSync(`${config.file}.released`), !keepsFile);
  }
});

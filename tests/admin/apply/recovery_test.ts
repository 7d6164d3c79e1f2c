/** `bascule apply` on blank machines whose volume has backups or an off-site copy. */
import assert from "node:assert/strict";
import { NoLocationError } from "../../../src/backup/patch.ts";
import { Bucket } from "../../../src/backup/storage/bucket.ts";
import type { HostFacts } from "../../../src/admin/apply/facts.ts";
import { findCopies } from "../../../src/admin/apply/host/copies.ts";
import { againstEmpty } from "../../../src/admin/apply/plan/copies.ts";
import type { Situation } from "../../../src/admin/apply/plan/situation.ts";
import { BackupKey } from "../../../src/backup/encryption.ts";
import { EMPTY, writeState } from "../../../src/backup/offsite/state.ts";
import type { Config, VolumeConfig } from "../../../src/config/types.ts";
import { labelOf } from "../../backup/images.ts";
import { open, save } from "../../backup/repositories.ts";
import { CREDENTIALS, CREDENTIALS_TEXT, S3_TOOLS, startS3 } from "../../backup/s3_server.ts";
import { testWith } from "../../needs.ts";
import { siteTest } from "./site.ts";

/** Why a blank node with these tables would not start empty. Its credentials are not copied yet. */
async function obstacleWith(tables: object): Promise<string | null> {
  const volume = {
    name: "data",
    replicas: [{ node: "a", disk: "/d" }],
    ...tables,
  } as unknown as VolumeConfig;
  const host = { replicas: [{ volume: "data", disk: { holds: "nothing" } }], remembers: [] };
  const copies = await findCopies(
    { volumes: [volume], groups: [] } as unknown as Config,
    host as unknown as HostFacts,
    [
      {
        path: "/not/copied",
        kind: "secret",
        base64: btoa(CREDENTIALS_TEXT),
        mode: 0,
        folderMode: 0,
      },
    ],
  );
  return againstEmpty({ choices: {}, host: () => ({ copies }) } as unknown as Situation, volume);
}

testWith(...S3_TOOLS)(
  "a blank node finds encrypted backups on S3, and an off-site copy",
  async () => {
    await using cleanup = new AsyncDisposableStack();
    const directory = await Deno.makeTempDir({ prefix: "bascule-copies-" });
    cleanup.defer(() => Deno.remove(directory, { recursive: true }));
    const { bucket } = cleanup.use(await startS3(directory));
    const onS3 = (url: string) =>
      obstacleWith({ backup: { to: `s3:${url}`, credentialsFile: "/not/copied" } });
    const storage = (url: string) => () => new Bucket(`${url}/data`, CREDENTIALS, {});
    assert.equal(await onS3(bucket), null);
    assert.match((await onS3(`${bucket}-gone`))!, /cannot check.*NoSuchBucket/);
    await assert.rejects(open(storage(`${bucket}-gone`)), NoLocationError);
    const key = BackupKey.parse(BackupKey.generate(), "key");
    await save(cleanup.use(await open(storage(bucket), "write", key)), new Uint8Array(4096));
    assert.match((await onS3(bucket))!, /has 1 backup .*--empty data/);

    const offsite = { to: directory };
    assert.equal(await obstacleWith({ offsite }), null);
    writeState(`${directory}/data.state`, { ...EMPTY, snapshot: labelOf(new Uint8Array(4096)) });
    assert.match((await obstacleWith({ offsite }))!, /has an off-site copy/);
  },
);

// Breaks when a cluster with a copy of the configuration and of its key counts as the owner.
siteTest(
  "a lost site is recovered from its backups, which the new cluster does not delete",
  async (admin) => {
    const sh = (script: string) => admin.sh("node1", script);
    const ids = () => admin.sh("witness", "cd /var/vault/data/backups; echo *");
    await admin.init();
    await admin.edit(
      's|:6941" }|:6941", store = "/var/data.store" }|; ' +
        '$a [volumes.data.backup]\\nto = "ssh://root@10.88.0.9/var/vault"\\nkeep = 2',
    );
    await admin.refuses(/cannot check.*vault does not exist/);
    await admin.sh("witness", "mkdir /var/vault");
    await sh("echo precious >/var/data.img");
    await admin.apply("applied", "--yes --adopt data=node1");
    await sh("bascule backup run data; bascule backup run data");
    for (const host of ["witness", "node2", "node1"]) {
      await admin.sh(host, "systemctl disable --now bascule; rm -rf /var/lib/bascule /var/data.*");
    }

    await admin.edit("s/^keep = 2/keep = 1/");
    await admin.refuses(/has 2 backups.*--adopt data=node1.*--empty data/, "--yes --ignore-checks");
    await admin.apply("pending", "--dry-run --empty data");
    await sh("bascule backup restore data 2 --to /var/data.img");
    await admin.apply("applied", "--yes --adopt data=node1");
    assert.equal(await admin.sh("node2", "head -c 8 /var/data.img"), "precious");
    for (
      const words of ["run data", "expire data --yes", "prune data --keep 1 --yes", "unpin data 1"]
    ) {
      const { stderr } = await admin.site.run("node1", `bascule backup ${words}`);
      assert.match(stderr, /belong to another cluster/);
    }
    assert.match((await admin.site.run("node1", "bascule status --json")).stdout, /backup-foreign/);
    await sh("bascule backup accept data --yes; bascule backup expire data --yes");
    await admin.sh("node2", "bascule backup run data; bascule backup run data");
    assert.equal(await ids(), "1 2 4\n");

    // A machine without a replica can compare only the name of the cluster.
    await admin.edit("s|ssh://root@10.88.0.9||", "witness");
    await admin.sh("witness", "bascule backup prune data --keep 2 --yes");
    await admin.edit('s/^name = "web"/name = "staging"/', "witness");
    const staging = await admin.site.run("witness", "bascule backup prune data --keep 1 --yes");
    assert.match(staging.stderr, /another cluster than staging/);
    assert.equal(await ids(), "2 4\n");
  },
);

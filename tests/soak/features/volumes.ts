/** Volumes with their exports, snapshots and backups, the faults of disks, and their commands. */
import assert from "node:assert/strict";
import type { NbdConnection } from "../../../src/nbd_client/nbd_connection.ts";
import { makeCertificates } from "../../dataplane/certificates.ts";
import { VIRTUAL_ADDRESS } from "../../e2e/cluster.ts";
import { blocks, Ledger } from "../../e2e/ledger.ts";
import { must, run } from "../../e2e/network.ts";
import { sh } from "../../shell.ts";
import { withExport, Writer } from "../clients.ts";
import type { Feature, Turn } from "../types.ts";
import { reversible } from "./groups.ts";
import { mayHaveMetBadSectors } from "./sectors.ts";
import * as toml from "./toml.ts";
import { BackupKey } from "../../../src/backup/encryption.ts";

const RESTORE_TEST = '{ every = "120s", command = ["/bin/sh", "-c", "cksum $BASCULE_IMAGE"] }';

const holdsDisk = ({ server }: Turn) => [`disk of ${server.name}`];

/** An encrypted volume with direct I/O, and everything that concerns any volume. */
export const volumes: Feature = {
  configure(site) {
    site.clients.push(new Writer("job", "queue", toml.sockets(site, "queue")));
    // Avoid direct I/O with --keep-agents, because a hung disk would then require a restart of the
    // agent.
    const io = site.settings.keepAgents ? "buffered" : "direct";
    return toml.volume(site, "queue", `encrypt = true\nio = "${io}"\non_io_error = "hand-over"`);
  },
  actions: {
    "disk-errors": {
      // Exclude other faults that reduce redundancy, because no remedy helps if both replicas lose
      // writes.
      holds: (turn) => [...holdsDisk(turn), "redundancy"],
      async begin({ site, server, random }) {
        const file = random.pick(["data.store", ...site.writers.map((it) => `${it.volume}.img`)]);
        site.report.log(`writes to ${file} fail on ${server.name}`);
        // ext4 also refuses writes to an immutable file that is already open.
        await sh(server.disk, `chattr +i ${file}`);
        return () => sh(server.disk, `chattr -i ${file}`);
      },
    },
    "disk-hang": {
      // Exclude faults of this agent, because it cannot be killed while it waits for the disk.
      holds: (turn) => [...holdsDisk(turn), `agent of ${turn.server.name}`],
      begin({ server }) {
        server.freezeDisk();
        return () => server.thawDisk();
      },
    },
    "disk-full": {
      holds: holdsDisk,
      async begin({ server }) {
        // fallocate is expected to fail, but only after it has filled the disk.
        await run(["fallocate", "-l", "256M", `${server.disk}/filler`]);
        return () => Deno.remove(`${server.disk}/filler`);
      },
    },
    "disconnect": reversible(({ site, random }) => {
      const name = random.pick(site.volumes);
      return [`volume disconnect ${name}`, `volume connect ${name}`];
    }, true),
    "verify": {
      begin({ site, random, bascule }) {
        const { volume, group } = random.pick(site.writers);
        return bascule(`volume verify ${volume}`, site.active(group));
      },
    },
    "resize": {
      holds: ({ machine }) => [toml.editorOn(machine)],
      begin({ site, random, bascule }) {
        const { volume, group } = random.pick(site.writers);
        toml.distribute(site, toml.grown(toml.configuration(site), volume));
        return bascule(`volume resize ${volume}`, site.active(group));
      },
    },
  },
  verify(site) {
    for (const server of site.servers) {
      for (const { name, size, verified } of server.status!.volumes) {
        const replica = `volume ${name} on ${server.name}`;
        const expected = 1024 * toml.numberAfter(site, toml.sizeKey(name));
        assert.equal(size, expected, `${replica} has ${size} bytes instead of ${expected}`);
        if (verified?.repaired && mayHaveMetBadSectors(site, name, verified.at)) continue;
        assert.ok(!verified?.differing, `the verification of ${replica} found differences`);
      }
    }
  },
};

/** A volume with a TCP export, scheduled snapshots, backups and an off-site copy. */
export const backups: Feature = {
  async configure(site) {
    await sh(site.directory, "mkdir backups offsite");
    await Deno.writeTextFile(`${site.directory}/backup.key`, BackupKey.generate(), { mode: 0o600 });
    site.clients.push(new Writer("web", "data", [{ hostname: VIRTUAL_ADDRESS, port: 10809 }]));
    return toml.volume(
      site,
      "data",
      `export = { address = "tcp://${VIRTUAL_ADDRESS}:10809", tls = "none", allow = ["10.88.0.0/24"] }
      snapshots = { size = "80MiB", every = "15s", keep = 3 }
      backup = { to = "${site.directory}/backups", every = "90s", keep = 8, keep_daily = 2, key_file = "${site.directory}/backup.key", test = ${RESTORE_TEST} }
      offsite = { to = "${site.directory}/offsite", every = "60s" }`,
    );
  },
  actions: {
    "snapshot": reversible(({ random }) => {
      const name = `manual${random.below(3)}`;
      return [`snapshot create data ${name}`, `snapshot delete data ${name}`];
    }, true),
    "backup": { begin: ({ bascule, server }) => bascule("backup run data", server) },
    "backup-cancel": { begin: ({ bascule, server }) => bascule("backup cancel data", server) },
    "restore-test": { begin: ({ bascule, server }) => bascule("backup test data", server) },
    "pin": reversible(() => ["backup pin data 1", "backup unpin data 1"], true),
    "expire": { begin: ({ bascule, server }) => bascule("backup expire data --yes", server) },
    "offsite": { begin: ({ bascule, server }) => bascule("offsite run data", server) },
  },
  verify({ servers }) {
    for (const { name, status } of servers) {
      const { snapshots } = status!.volumes.find((it) => it.name === "data")!.store!;
      const isRecent = snapshots.some(({ at }) => Date.now() - at < 45_000);
      assert.ok(isRecent, `${name} has no recent snapshot`);
    }
  },
};

/** A shared volume and a group that runs everywhere. `quorum = "survivor"` permits only the group. */
export const sharing: Feature = {
  configure(site) {
    const group = (...first: string[]) =>
      `[groups.all]
      everywhere = true
      resources = [${[...first, toml.processResource(site, "all", 8004)]}]`;
    if (site.settings.mode === "survivor") return group();
    site.clients.push(new Writer("@pool", "pool", toml.sockets(site, "pool")));
    const volume = toml.volume(site, "pool", "shared = true\nauthenticate = true");
    return `${volume}\n${group('"volume:pool"')}`;
  },
  actions: {
    "move-primary": reversible(() => ["move @pool", "unmove @pool"]),
    "stop-instances": reversible(() => ["stop all", "start all"]),
  },
};

/** A volume with protocol B that is exported with TLS. */
export const tls: Feature = {
  async configure(site) {
    const { tls } = await makeCertificates(`${site.directory}/pki`, "IP:10.88.0.13");
    const settings = `protocol = "B"
      export.address = "tcp://10.88.0.13:10810"
      export.allow = ["10.88.0.0/24"]
      export.tls = { certificate = "${tls.certificate}", key = "${tls.key}" }`;
    return `${toml.volume(site, "sealed", settings)}
      [groups.tls]
      resources = ["volume:sealed", "ip:10.88.0.13/24"]`;
  },
  verify: ({ directory }) =>
    must([
      ...["qemu-io", "--object", `tls-creds-x509,id=tls,endpoint=client,dir=${directory}/pki`],
      ...["--image-opts", "driver=nbd,host=10.88.0.13,port=10810,export=sealed,tls-creds=tls"],
      ...["-c", "write -P 7 0 64k", "-c", "read -P 7 0 64k"],
    ]),
};

/** Overwrites two volumes after a snapshot. If the rollback succeeds, the old data must be back. */
async function rollBack({ site, bascule }: Turn): Promise<void> {
  const server = site.active("trial");
  const ledgers = Object.entries({ draft: new Ledger(), notes: new Ledger() });
  const use = async (work: (nbd: NbdConnection, ledger: Ledger) => Promise<void>) =>
    (await Promise.all(
      ledgers.map(([name, ledger]) =>
        withExport(
          `${server.directory}/run/${name}.sock`,
          name,
          (nbd) => work(nbd, ledger).then(() => true),
        )
      ),
    )).every(Boolean);
  const prepare = async (words: string) => (await site.run(server, `bascule ${words}`)).code === 0;
  await prepare("snapshot delete draft good --group");
  const isDone = await use((nbd, ledger) => ledger.writeAll(nbd, blocks(0, 64))) &&
    await prepare("snapshot create draft good --group") &&
    await use((nbd) => nbd.write(0, new Uint8Array(1 << 20))) && await prepare("stop trial") &&
    await bascule("snapshot rollback draft good --group --no-undo --yes", server);
  if (!isDone) return;
  await use((nbd, ledger) =>
    ledger.verify(nbd).then(() => site.report.count("rollbacks checked"), (error) => {
      if (!(error instanceof assert.AssertionError) || site.maySplit) return;
      site.find("snapshots", `after a rollback, ${error.message}`);
    })
  );
  await bascule("start trial");
}

/** Two volumes that are rolled back together. */
export const rollbacks: Feature = {
  configure: (site) =>
    `${toml.volume(site, "draft", 'snapshots = { size = "16MiB" }')}
    ${toml.volume(site, "notes", 'snapshots = { size = "16MiB" }')}
    [groups.trial]
    resources = ["volume:draft", "volume:notes"]`,
  actions: { rollback: { holds: () => ["draft"], begin: rollBack } },
};

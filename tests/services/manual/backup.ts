/** The procedures of docs/backup. */
import assert from "node:assert/strict";
import type { Change } from "../../guides/runner.ts";
import { PROJECT } from "../../soak/host/host.ts";
import { GROUP, type Name, SIZE_MIB } from "../machines.ts";
import { FILE } from "../trial.ts";
import {
  APPLY,
  type Cluster,
  DATA,
  DATA_NODES,
  INSTALL_SERVICE,
  NODES,
  REPORT,
} from "./cluster.ts";
import type { Help, Play } from "./play.ts";

const PUBLIC_KEY = "$(cat /root/.ssh/id_ed25519.pub)";
/** The directory on vault with the files that the manual says to keep for a recovery. */
const KEPT = "/root/kept";
const KEEP_FILES = `mkdir -p ${KEPT}; ssh node1 tar -C /etc -c bascule passwd | tar -C ${KEPT} -x`;
const APPEND_TABLE: Help = {
  byHand: (cluster, _, [table]) => cluster.configure((text) => `${text}\n${table}`),
};
const IN_DATA: Change = ["/reports/june.ods", REPORT];
const ACTIVE_NODE = { "the node whose replica is Primary": "node1" } as const;
const NEWEST_BACKUP =
  `$(bascule backup list ${GROUP} --json | grep -oP '"id": ?\\K\\d+' | sort -n | tail -1)`;
const SAME_KEYS = "All machines have the same key, which vault accepts already.";

/** Creates the service's account with the IDs in a copy of `/etc/passwd`. */
async function createAccount(cluster: Cluster, host: Name): Promise<void> {
  const [, , uid, gid] = (await cluster.on("vault", `grep ^redis: ${KEPT}/passwd`)).split(":");
  await cluster.on(
    host,
    `groupadd --system --gid ${gid} redis
    useradd --system --uid ${uid} --gid ${gid} --home-dir ${DATA} redis`,
  );
}

export const SET_UP_BACKUPS: Play = {
  procedure: "backup/backups: Setting up backups",
  keepsRunning: true,
  changes: [["adduser", "adduser --comment ''"], ['"5GiB"', '"128MiB"']],
  steps: {
    "Create a user": { byHand: (cluster, host) => cluster.on(host, cluster.installProgram) },
    "add the public ssh key": {
      byHand: (cluster, host, [lines]) =>
        cluster.on(
          host,
          `cat >~archive/.ssh/authorized_keys <<END\n${
            lines!.replace(/ssh-ed25519 .*/g, PUBLIC_KEY)
          }\nEND`,
        ),
    },
    "give each replica": {
      byHand(cluster, _, [tables]) {
        const [store] = /store = "[^"]+"/.exec(tables!)!;
        const snapshots = tables!.slice(tables!.lastIndexOf("["));
        return cluster.configure((text) =>
          `${text.replace(/^node\d = \{ disk = "[^"]+"/gm, `$&, ${store}`)}\n${snapshots}`
        );
      },
    },
    "`backup` table": APPEND_TABLE,
    "Copy the two lines": { on: ["vault"], byHand: KEEP_FILES },
    "shows the first backup": {
      on: ["node1"],
      byHand: (cluster, host) =>
        cluster.eventually(host, `bascule backup list ${GROUP} --json | grep '"id"'`),
    },
  },
};

export const RESTORE_IMAGE: Play = {
  procedure: "backup/restoring: Restoring an image",
  on: "vault",
  changes: [["backup.key", `${KEPT}/bascule/backup.key`]],
  async around(cluster, follow) {
    await follow();
    const read = `cd; debugfs -R 'cat ${REPORT}' ${GROUP}.img; rm ${GROUP}.img`;
    assert.match(await cluster.on("vault", read), /figures/);
  },
};

/** Restores a deleted file on the active node, while something else is mounted on /mnt. */
async function restoresFile(cluster: Cluster, follow: () => Promise<void>): Promise<void> {
  await cluster.on("node1", `rm ${REPORT}; mount -t tmpfs other /mnt`);
  await follow();
  await cluster.on("node1", `grep figures /root/june.ods; mv /root/june.ods ${REPORT}`);
  // The agent's checks of the mounts are less frequent than the writes.
  await cluster.on("node1", "sleep 15; umount /mnt");
}

export const ATTACH_BACKUP: Play = {
  procedure: "backup/restoring: Attaching a backup",
  keepsRunning: true,
  changes: [IN_DATA],
  around: restoresFile,
};

const SNAPSHOT = `${GROUP} before-upgrade`;
/** The machines have no NBD driver. The lab's trial `snapshot-rescue` runs the real commands. */
const WITHOUT_DRIVER: readonly Change[] = [
  [
    /bascule snapshot attach (\S+) ([\w-]+)/g,
    `: >/run/snapshot; python3 ${PROJECT}/tests/soak/host/device.py /run/snapshot \\
      /run/bascule/${GROUP}@snapshots.sock ${GROUP}@$2 ${SIZE_MIB << 20} 10 &>/dev/null &
    until [ -s /run/snapshot ]; do sleep 0.1; done; losetup --read-only --find --show /run/snapshot`,
  ],
  [/bascule snapshot detach .*/g, 'losetup --detach "$device"; umount --lazy /run/snapshot'],
];

export const READ_SNAPSHOT: Play = {
  procedure: "backup/restoring: Reading a snapshot",
  keepsRunning: true,
  changes: [IN_DATA, ...WITHOUT_DRIVER],
  async around(cluster, follow) {
    // Without a replay of the journal, only files that have reached their final place are visible.
    await cluster.on("node1", `fsfreeze -f ${DATA}; fsfreeze -u ${DATA}`);
    await cluster.on("node1", `bascule snapshot create ${SNAPSHOT}`);
    await restoresFile(cluster, follow);
    await cluster.on("node1", `bascule snapshot delete ${SNAPSHOT}`);
  },
};

export const ROLL_BACK: Play = {
  procedure: "backup/restoring: Rolling back",
  roles: ACTIVE_NODE,
  async around(cluster, follow) {
    const time = await cluster.afterPendingWrite();
    await cluster.on("node1", `bascule snapshot create ${SNAPSHOT}`);
    await cluster.client.writes();
    await follow();
    cluster.client.expectLoss(time);
  },
};

export const RESTORE_VOLUME: Play = {
  procedure: "backup/restoring: Restoring the volume",
  roles: ACTIVE_NODE,
  async around(cluster, follow) {
    await cluster.backUp();
    await follow();
    cluster.client.expectLoss(cluster.backedUp);
  },
};

export const UNDO_RESYNC: Play = {
  procedure: "backup/restoring: Undoing an unfinished resync",
  on: "node2",
  async around(cluster, follow) {
    const limit = '\nresync = { rate_max = "1MiB" }';
    await cluster.configure((text) => text.replace(`[volumes.${GROUP}]`, `$&${limit}`));
    await cluster.on("node1", APPLY);
    const time = await cluster.afterPendingWrite();
    await cluster.on("node2", "systemctl stop bascule");
    await cluster.on("node1", `head -c 24M /dev/urandom >${DATA}/filler; sync ${DATA}/filler`);
    await cluster.client.writes();
    await cluster.on("node2", "systemctl start bascule");
    await cluster.until("node2", ({ volumes }) => volumes[0]?.disk === "Inconsistent");
    await cluster.client.writes();
    await cluster.machines.cutPower("node1");
    cluster.client.expectLoss(time);
    await follow();
    await cluster.client.writes();
    // The later procedures need the lost node again.
    await cluster.machines.powerOn("node1");
    await cluster.until("node1", ({ volumes }) => volumes[0]?.connection === "StandAlone");
    await cluster.on("node1", `bascule volume discard ${GROUP} --yes --force`);
    await cluster.configure((text) => text.replace(limit, ""));
    await cluster.on("node1", APPLY);
  },
};

export const LOSE_BOTH_REPLICAS: Play = {
  procedure: "backup/restoring: Recovering from the loss of both replicas",
  losesSnapshots: true,
  roles: { "one data node": "node1", "the other data node": "node2" },
  // After a forced promotion, the repository has two histories, and "latest" is ambiguous.
  changes: [[/\b17\b/g, NEWEST_BACKUP]],
  steps: {
    "must not exist yet": {
      byHand: (cluster, host) => cluster.on(host, `rm ${cluster.machines.disk(host)}`),
    },
    "If the command refuses": { omits: { "--keep-data": "This is an option of the command." } },
    "does not start the group yet": { on: ["node1"] },
  },
  async around(cluster, follow) {
    await cluster.backUp();
    for (const node of DATA_NODES) await cluster.replaceDisk(node);
    await follow();
    cluster.client.expectLoss(cluster.backedUp);
    await cluster.backUp();
  },
};

export const SET_UP_OFFSITE: Play = {
  procedure: "backup/backups: The off-site copy",
  keepsRunning: true,
  roles: { "the remote machine": "vault" },
  changes: [["lyon", "vault"]],
  steps: {
    "Enable snapshots": { needless: "The backups have enabled them." },
    "create a directory": { byHand: "mkdir /srv/offsite" },
    "Set up ssh": {
      byHand: `echo 'restrict,command="bascule offsite receive /srv/offsite"' ${PUBLIC_KEY} \\
        >/root/.ssh/authorized_keys`,
    },
    "`offsite` table": APPEND_TABLE,
    "files for a recovery": { on: ["vault"], byHand: KEEP_FILES },
  },
};

/** Replaces all three nodes with bare machines. */
async function loseSite({ machines }: Cluster): Promise<void> {
  for (const node of NODES) await machines.cutPower(node);
  for (const node of NODES) await machines.install(node);
}

/** The kept configuration, with vault in the place of node1, and without the copies of the volume. */
async function configureRemoteSite(cluster: Cluster): Promise<void> {
  await cluster.on("vault", `cp -a ${KEPT}/bascule /etc`);
  await cluster.configure(
    (text) =>
      text.replaceAll(cluster.machines.disk("node1"), `/srv/offsite/${GROUP}.img`)
        .replaceAll("node1", "vault").replace(/(10\.88\.\d)\.1\b/g, "$1.8")
        .replace(/^\[volumes\.\w+\.(offsite|backup|snapshots)\]\n(.+\n?)*/gm, "")
        .replace(/, store = "[^"]+"/g, ""),
    "vault",
  );
}

const REMOTE_DATA_NODES = ["vault", "node2"] as const;
const REMOTE_NODES = [...REMOTE_DATA_NODES, "witness"] as const;

/** The writes at the remote site are an exercise, so the next play discards them. */
export const START_FROM_OFFSITE: Play = {
  procedure: "backup/restoring: Starting from the off-site copy",
  endsCluster: true,
  roles: {
    "the remote machine": "vault",
    "the machine with the copy": "vault",
    "the other data node": "node2",
  },
  steps: {
    "Write the configuration": {
      byHand: async (cluster) => {
        await configureRemoteSite(cluster);
        await cluster.replaceDisk("node2");
      },
    },
    "copy the configuration file": {
      on: ["node2", "witness", "vault"],
      async byHand(cluster, host) {
        if (host !== "vault") await cluster.on("vault", `scp -rp /etc/bascule ${host}:/etc`);
        const unit = `${PROJECT}/config/bascule.service`;
        await cluster.on(host, `${cluster.installProgram}; cp ${unit} /etc/systemd/system`);
      },
    },
    "create the mount points": {
      on: REMOTE_DATA_NODES,
      async byHand(cluster, host) {
        // The client's package has created this account on vault.
        await cluster.on(host, "! getent passwd redis || userdel redis");
        await createAccount(cluster, host);
        await cluster.on(
          host,
          `${INSTALL_SERVICE}; systemctl disable --now redis-server
          mkdir -p $(grep -oP 'path = "\\K[^"]+' ${FILE})`,
        );
      },
    },
    "bascule check --host": { on: REMOTE_NODES },
    "systemctl enable": { on: REMOTE_NODES },
  },
  async around(cluster, follow) {
    const time = await cluster.afterPendingWrite();
    await cluster.eventually("node1", `bascule offsite run ${GROUP}`);
    await cluster.client.writes();
    await loseSite(cluster);
    cluster.client.expectLoss(time);
    await follow();
  },
};

export const LOSE_SITE: Play = {
  procedure: "backup/restoring: Recovering from the loss of the site",
  changes: [[/ssh-keygen$/g, "ssh-keygen -t ecdsa -N '' -f .ssh/id_ecdsa"]],
  steps: {
    "install the distribution": { needless: "The machines are installed with their addresses." },
    "Restore `/etc/bascule`": {
      async byHand(cluster, host) {
        await cluster.on("vault", `scp -rp ${KEPT}/bascule ${host}:/etc`);
        await cluster.on(host, cluster.installProgram);
      },
    },
    "create blank": { byHand: (cluster, host) => cluster.replaceDisk(host) },
    "access to the repository": { needless: SAME_KEYS },
    "create the users": {
      byHand: createAccount,
      omits: {
        "ls -ln": "There is a copy of /etc/passwd.",
        "usermod": "The IDs are free.",
        "groupadd": "The example has the account of another service.",
      },
    },
    "install your services": { byHand: INSTALL_SERVICE },
  },
  async around(cluster, follow) {
    await cluster.on(
      "vault",
      `systemctl disable --now bascule; rm -r /var/lib/bascule /etc/bascule
      bascule offsite reset ${GROUP} /srv/offsite --yes`,
    );
    await loseSite(cluster);
    cluster.client.expectLoss(cluster.backedUp);
    await follow();
    await cluster.backUp();
  },
};

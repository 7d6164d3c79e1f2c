/** The procedures of docs/repair. */
import type { Change } from "../../guides/runner.ts";
import { GROUP, type Name } from "../machines.ts";
import {
  type Cluster,
  type Condition,
  DATA,
  DATA_NODES,
  isInSync,
  REPORT,
  reports,
} from "./cluster.ts";
import type { Play } from "./play.ts";

const [STOP, START] = ["systemctl stop bascule", "systemctl start bascule"];
/** The snapshot store is smaller than the volume. */
const FORCE_DISCARD: Change = [/volume discard \w+/g, "$& --force"];
const isStandAlone: Condition = ({ volumes }) => volumes[0]?.connection === "StandAlone";

export const TROUBLESHOOT: Play = {
  procedure: "repair/troubleshooting: Where to start",
  keepsRunning: true,
  roles: { "the affected node": "node1" },
  changes: [["UNIT", "redis-server"]],
};

export const REPLACE_DISK: Play = {
  procedure: "repair/procedures: Replacing a failed disk",
  roles: { "the active node": "node1" },
  steps: {
    "install a [blank]": { byHand: (cluster, host) => cluster.replaceDisk(host) },
    "Without SSH": { omits: { "bascule volume create": "The nodes have SSH." } },
    "wait until both disks": {
      omits: { "bascule status --watch": "It never ends." },
      until: isInSync,
    },
  },
};

export const REPLACE_NODE: Play = {
  procedure: "repair/procedures: Replacing a failed node",
  roles: { "the new machine": "node2" },
  steps: {
    "install the same distribution": { byHand: ({ machines }, host) => machines.install(host) },
    "backing disk": { needless: "The disk is a file." },
    // The entry that the step removes is the only one, and applies to all machines.
    "old SSH host key": { byHand: "echo StrictHostKeyChecking accept-new >>/root/.ssh/config" },
  },
  async around(cluster, follow) {
    await cluster.on("node1", "cd /root/.ssh; cp known_hosts all_hosts");
    await cluster.on(
      "node1",
      `cd /root/.ssh; for name in node2 witness vault 10.88.{0,1}.{2,9}; do
        sed "s/^\\*/$name/" all_hosts; done >known_hosts`,
    );
    await cluster.machines.cutPower("node2");
    await follow();
    await cluster.on("node1", "cd /root/.ssh; mv all_hosts known_hosts; rm config");
  },
};

export const READ_REPLICA: Play = {
  procedure: "repair/procedures: Reading a replica without bascule",
  changes: [[/^umount/g, `grep figures /run/restore${REPORT}; umount`]],
};

/** Lets the active node acknowledge writes that the passive node lacks, and stops both agents. */
async function stopOneByOne(cluster: Cluster, passive: Name, active: Name) {
  const from = await cluster.afterPendingWrite();
  await cluster.on(passive, STOP);
  await cluster.client.writes();
  await cluster.on(active, STOP);
  return [from, Date.now()] as const;
}

/** Afterwards node1 is serving. Returns the period of the writes that only node2 has. */
async function splitBrain(cluster: Cluster) {
  await cluster.moveTo("node2");
  const period = await stopOneByOne(cluster, "node1", "node2");
  await cluster.on("node1", START);
  await cluster.eventually("node1", `bascule volume promote ${GROUP} --force --yes`);
  await cluster.client.writes();
  await cluster.on("node2", START);
  return period;
}

export const KEEP_SERVING_REPLICA: Play = {
  procedure: "repair/procedures: Recovering from split brain",
  changes: [FORCE_DISCARD],
  steps: { "wait until": { until: isStandAlone } },
  async around(cluster, follow) {
    cluster.client.expectLoss(...await splitBrain(cluster));
    await follow();
  },
};

export const KEEP_OTHER_REPLICA: Play = {
  procedure: "repair/procedures: Recovering from split brain (2)",
  changes: [FORCE_DISCARD],
  steps: { "wait until": { until: reports("split-brain") } },
  async around(cluster, follow) {
    const [, promoted] = await splitBrain(cluster);
    await cluster.until("node2", reports("split-brain"));
    await follow();
    cluster.client.expectLoss(promoted);
  },
};

/** Mounts a backing disk as a forgotten line of /etc/fstab would, and writes a file. */
function misuse(cluster: Cluster, node: Name): Promise<string> {
  const disk = cluster.machines.disk(node);
  return cluster.on(node, `mount ${disk} /srv; touch /srv${DATA}/outside; sync -f /srv`);
}

export const RELEASE_CHANGED_DISK: Play = {
  procedure: "repair/procedures: Recovering a disk that was used outside bascule",
  losesSnapshots: true,
  keepsRunning: true,
  roles: { "the affected node": "node2" },
  steps: {
    "remove the cause": { reports: /mounted on \/srv/ },
    "copy any files": { byHand: `cp /srv${DATA}/outside /root` },
  },
  async around(cluster, follow) {
    await cluster.on("node2", STOP);
    await misuse(cluster, "node2");
    await cluster.on("node2", START);
    await cluster.until("node2", reports("replica-unavailable"));
    await follow();
    await cluster.until("node2", isInSync);
    await cluster.on("node1", `test ! -e ${DATA}/outside`);
  },
};

/** Changes the only up-to-date disk, which is that of node1. Returns the period that node2 lacks. */
async function changeNewestDisk(cluster: Cluster) {
  const period = await stopOneByOne(cluster, "node2", "node1");
  await misuse(cluster, "node1");
  await cluster.on("node1", "umount /srv");
  await cluster.on(DATA_NODES, START);
  await cluster.until("node1", reports("disk-changed"));
  return period;
}

export const KEEP_CHANGED_DISK: Play = {
  procedure: "repair/procedures: Recovering a disk that was used outside bascule (2)",
  losesSnapshots: true,
  roles: { "the node with that disk": "node1" },
  steps: { "permanently lost": { needless: "No node is lost." } },
  async around(cluster, follow) {
    await changeNewestDisk(cluster);
    await follow();
    await cluster.settle();
    await cluster.on("node1", `rm ${DATA}/outside`);
  },
};

export const KEEP_UNCHANGED_DISK: Play = {
  procedure: "repair/procedures: Recovering a disk that was used outside bascule (3)",
  losesSnapshots: true,
  changes: [FORCE_DISCARD],
  roles: { "the node with the unchanged disk": "node2", "the node with the changed disk": "node1" },
  async around(cluster, follow) {
    cluster.client.expectLoss(...await changeNewestDisk(cluster));
    await follow();
    await cluster.settle();
    await cluster.on("node1", `test ! -e ${DATA}/outside`);
  },
};

/** The agent is stopped meanwhile, so that the copy is consistent. */
const copyDisk = (disk: string) => `cp --sparse=always ${disk} ${disk}.old`;
const restoreDisk = (disk: string) => `cp --sparse=always ${disk}.old ${disk}; rm ${disk}.old`;

export const RESTORE_NODE: Play = {
  procedure: "repair/procedures: Restoring a node from a backup or snapshot",
  losesSnapshots: true,
  roles: { "the restored node": "node2" },
  on: "node2",
  steps: {
    "Restore the machine": {
      omits: { "systemd.unit": "The machines have no kernel command line." },
      async byHand(cluster, host) {
        const { machines } = cluster;
        await machines.cutPower(host);
        machines.edit(
          host,
          `rm -r /var/lib/bascule; mv /var/lib/old /var/lib/bascule
          rm /etc/systemd/system/multi-user.target.wants/bascule.service`,
        );
        await machines.powerOn(host);
        await cluster.on(host, `${restoreDisk(machines.disk(host))}; systemctl enable bascule`);
      },
    },
  },
  async around(cluster, follow) {
    const disk = cluster.machines.disk("node2");
    await cluster.on("node2", `${STOP}; cp -a /var/lib/{bascule,old}; ${copyDisk(disk)}; ${START}`);
    await cluster.settle();
    await cluster.moveTo("node2");
    await cluster.client.writes();
    await cluster.moveTo("node1");
    await follow();
    // Only the restored node can show whether its replica has been corrected.
    await cluster.settle();
    await cluster.moveTo("node2");
  },
};

export const CONTINUE_FROM_OLD_DISKS: Play = {
  procedure: "repair/procedures: Continuing from old copies of both disks",
  losesSnapshots: true,
  steps: {
    "wait until": { until: ({ volumes }) => volumes[0]!.disk !== "Diskless" },
  },
  async around(cluster, follow) {
    const withoutAgents = async (script: (disk: string) => string) => {
      await cluster.on(["node2", "node1"], STOP);
      const time = Date.now();
      for (const node of DATA_NODES) await cluster.on(node, script(cluster.machines.disk(node)));
      await cluster.on(DATA_NODES, START);
      return time;
    };
    const copied = await withoutAgents(copyDisk);
    await cluster.settle();
    await cluster.client.writes();
    cluster.client.expectLoss(copied, await withoutAgents(restoreDisk));
    await cluster.until("node1", ({ volumes }) => volumes[0]?.disk === "Diskless");
    await follow();
  },
};

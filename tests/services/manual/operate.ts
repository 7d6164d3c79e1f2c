/** The procedures of docs/operate. */
import assert from "node:assert/strict";
import { GROUP, LOOP_DEVICES, type Name } from "../machines.ts";
import { append, VIRTUAL } from "../service.ts";
import { FILE } from "../trial.ts";
import { type Cluster, DATA, isInSync, runsOn } from "./cluster.ts";
import type { Help, Play } from "./play.ts";

const KEY = "/etc/bascule/key";

const edit = (change: (text: string) => string): Help => ({
  byHand: (cluster) => cluster.configure(change),
});

/** Copies a file from node1 to the other nodes. Only the witness then runs the step's command. */
const copyToOthers = (path: string): Help => ({
  on: ["witness"],
  byHand: (cluster) =>
    cluster.on("node1", `scp -p ${path} node2:${path}; scp -p ${path} witness:${path}`),
});

export const ROTATE_KEY: Play = {
  procedure: "operate/security: Rotating the cluster key",
  keepsRunning: true,
  steps: {
    "Copy the key file": copyToOthers(KEY),
    "until it shows": {
      byHand: (cluster, host) =>
        cluster.eventually(
          host,
          "for node in node2 witness; do bascule events | grep key-change.*$node; done",
        ),
    },
    "delete the line": { byHand: `sed -i '/^1 /d' ${KEY}; test $(grep -c '^[0-9]' ${KEY}) = 1` },
  },
};

export const PUSH_BY_HAND: Play = {
  procedure: "operate/apply: Working without SSH (2)",
  keepsRunning: true,
  steps: {
    "edit the file": edit((text) => text.replace('deadtime = "10s"', 'deadtime = "12s"')),
    "Copy the file": copyToOthers(FILE),
  },
  async around(cluster, follow) {
    await follow();
    await cluster.eventually("witness", `bascule config show | grep 'deadtime = "12s"'`);
  },
};

/** The new executable is the same version, because tests/e2e/upgrade compares the versions. */
export const upgrade = (node: Name): Play => ({
  procedure: "operate/operating: Rolling upgrade",
  keepsRunning: true,
  roles: { "the node to upgrade": node },
  // The stand-in for the driver is an NBD client, which reconnects.
  changes: [[/bascule restart$/g, "$& --disconnect"]],
  steps: {
    "Continue only if": { until: isInSync },
    "restarts the agent in place": {
      byHand: (cluster, host) => cluster.on(host, `cp ${cluster.executable} /root`),
      omits: { "apt install": "The nodes have the standalone executable." },
    },
    "If the restart was refused": { needless: "A refusal fails the previous step." },
  },
});

const NUMBER = "$(ip -4 -br address show eth0 | grep -oP '10.88.0.\\K[129]\\b')";

export const CHANGE_ADDRESSES: Play = {
  procedure: "operate/apply: Changing the IP addresses of nodes",
  steps: {
    "add the new address": { byHand: `ip address add 10.88.2.${NUMBER}/24 dev eth1` },
    "change the addresses": edit((text) => text.replaceAll("10.88.1.", "10.88.2.")),
    "remove the old address": { byHand: `ip address del 10.88.1.${NUMBER}/24 dev eth1` },
  },
};

export const RENAME_NODE: Play = {
  procedure: "operate/apply: Renaming a node",
  roles: { "another node": "node1", "the node to rename": "node2", "the node of step 1": "node1" },
  changes: [["NAME", "node3"]],
  steps: {
    "can log in": { byHand: "echo 10.88.0.2 node3 >>/etc/hosts; ssh node3 true" },
    "move `voter.log`": { byHand: "mv /var/lib/bascule/voter.{log,mark} /root" },
    "change the name": edit((text) => text.replace(/(?<!\/)\bnode2\b/g, "node3")),
  },
  async around(cluster, follow) {
    await cluster.moveTo("node2");
    await follow();
    await cluster.settle();
    await cluster.moveTo("node2");
    await cluster.until("node1", runsOn("node3"));
  },
};

export const REMOVE_WITNESS: Play = {
  procedure: "operate/apply: Changing the nodes",
  steps: {
    "remove the witness": edit((text) =>
      text.replace(/^\[nodes\.witness\]\n(.+\n)*/m, "").replace(/^quorum = .*\n/m, "")
        .replace("[cluster]", '$&\nquorum = "survivor"')
    ),
    "systemctl disable": { on: ["node2", "node1", "witness"] },
  },
};

/** Deletes every table of the group and of its volume. */
function withoutGroup(text: string): string {
  return text.split(/^(?=\[)/m).filter((table) => !/^\[(groups|volumes)\./.test(table)).join("");
}

async function survivesReboot(cluster: Cluster): Promise<void> {
  await cluster.client.verify();
  // The disk in /etc/fstab is a file, and these machines begin without loop devices.
  const unit = append(
    "/etc/systemd/system/loop.service",
    ...[
      "[Unit]",
      "DefaultDependencies=no",
      "Before=local-fs-pre.target",
      "Wants=local-fs-pre.target",
    ],
    ...["[Service]", "Type=oneshot", "ExecStart=/bin/bash /root/loop.sh"],
    ...["[Install]", "WantedBy=local-fs.target"],
  );
  await cluster.on("node1", `${append("/root/loop.sh", LOOP_DEVICES)}${unit}systemctl enable loop`);
  await cluster.machines.cutPower("node1");
  await cluster.machines.powerOn("node1");
  await cluster.on("node1", `ip address add ${VIRTUAL}/24 dev eth0`);
  assert.match(await cluster.on("node1", `findmnt -no SOURCE ${DATA}`), /^\/dev\/loop/);
}

export const TAKE_OUT_SERVICE: Play = {
  procedure: "operate/apply: Taking one service out of the cluster",
  endsCluster: true,
  changes: [["UNIT", "redis-server"], ["/var/lib/app", DATA]],
  steps: {
    "Check in": { until: (status) => isInSync(status) && runsOn("node1")(status) },
    "still has their tables": {
      byHand: (cluster, host, [lines]) => cluster.on(host, append(`/root/${GROUP}.fstab`, lines!)),
    },
    "delete the group": edit(withoutGroup),
    "add the virtual IP address": { byHand: `ip address add ${VIRTUAL}/24 dev eth0` },
  },
  async around(cluster, follow) {
    await follow();
    await survivesReboot(cluster);
  },
};

/** Broken situations: how each is caused, what every node must report, and the physical repair. */
import assert from "node:assert/strict";
import { createKeyFile } from "../../../src/config/secrets/key_file.ts";
import type { Step, Verdict } from "../../../src/status/health_types.ts";
import { sh } from "../../shell.ts";
import type { Cluster, ClusterOptions } from "../cluster.ts";
import type { Inbox } from "../inbox.ts";
import { must } from "../network.ts";
import type { Node } from "../node.ts";

/** A verdict, followed by the ids of all problems. */
export type Report = readonly [Verdict, ...string[]];

/** One row of the table. */
export interface Situation {
  readonly name: string;
  /** Set if the test runs only in the full set. */
  readonly long?: true;
  readonly needs?: readonly string[];
  readonly cluster?: ClusterOptions;
  /** Edits the configuration before the nodes receive their copies. */
  configure?(cluster: Cluster): unknown;
  /** Replaces the usual start, after which every node reports OK. */
  start?(cluster: Cluster): Promise<void>;
  cause(cluster: Cluster, inbox: Inbox): Promise<unknown>;
  /** The reports, by the names of the nodes. The repair script reads the status of the first node. */
  readonly reports: Readonly<Record<string, Report>>;
  /** All notifications before the repair. The repair adds exactly one `resolved` for each problem. */
  readonly notifies: readonly string[];
  /** The problems that exist between two steps of the repair, and are reported if the steps are slow. */
  readonly reveals?: readonly string[];
  readonly planned?: true;
  /** The nodes whose data the remedies of the first problem offer to destroy. */
  readonly destroys?: readonly string[];
  /** The node whose data the administrator gives up. */
  readonly mayLose?: string;
  /** Does the manual work that a step asks for. Returns false if it cannot be done. */
  work?(cluster: Cluster, step: Step): Promise<boolean>;
  /** Commands that the repair must include. */
  readonly runs?: readonly string[];
  /** Checks the repaired cluster. */
  check?(cluster: Cluster): Promise<unknown>;
}

const ALL = "alpha beta witness";
const MIB = 1 << 20;
/** Without the health check, a broken service that is slow to exit would count as a failover. */
const SERVICE = `{ kind = "process", name = "serve", command = ["ETC/serve"], restarts = 0, ` +
  `health = ["test", "!", "-e", "ETC/../broken"] }`;

/**
 * Returns a handler that runs `work` if a remedy's manual step is for `node` and matches `text`.
 */
function when(
  node: string,
  text: RegExp,
  work: (cluster: Cluster) => Promise<unknown>,
): NonNullable<Situation["work"]> {
  return async (cluster, step) => {
    if (step.node !== node || !text.test(step.text)) return false;
    await work(cluster);
    return true;
  };
}

function plugIn(node: string): NonNullable<Situation["work"]> {
  return when(node, /^Power on/, ({ network }) => network.plug(node, true));
}

/**
 * Handles manual steps, but refuses to power on the other nodes until alpha serves without them.
 */
async function lostUntilAlphaServes({ alpha, network }: Cluster, step: Step): Promise<boolean> {
  if (/is powered off/.test(step.text)) return true;
  if (!/^Power on/.test(step.text) || (await alpha.group())?.state !== "running") return false;
  await network.plug(step.node, true);
  return true;
}

async function powerCutOfAll({ nodes, alpha }: Cluster): Promise<void> {
  for (const node of nodes) node.pause();
  for (const node of nodes) await node.powerCut();
  await alpha.powerOn();
}

async function write(node: Node, byte: number, mebibytes = 1): Promise<void> {
  const client = await node.nbd();
  for (let at = 0; at < mebibytes; at++) {
    await client.write(at * MIB, new Uint8Array(MIB).fill(byte));
  }
  await client.disconnect();
}

/** Returns a check that both replicas are identical and begin with this byte. */
function holds(byte: number): NonNullable<Situation["check"]> {
  return async (cluster) => {
    await cluster.waitForSameData();
    assert.equal(Deno.readFileSync(cluster.beta.disk)[0], byte);
  };
}

/** Installs a service that runs until the file `broken` exists. */
function installService({ network }: Cluster, node: Node): Promise<void> {
  const loop = `while [ ! -e ${network.directory}/broken ]; do sleep 0.2; done; exit 1`;
  return Deno.writeTextFile(`${node.directory}/etc/serve`, `#!/bin/sh\n${loop}\n`, { mode: 0o755 });
}

async function blockReplication({ network }: Cluster, verb: "add" | "del"): Promise<void> {
  for (const node of ["alpha", "beta"]) {
    await must(network.on(node, ["ip", "rule", verb, "ipproto", "tcp", "blackhole"]));
  }
}

const NO_CARRIER = "client-network-down:alpha:eth0";
const PARTITION = [
  "failover",
  `problem ${NO_CARRIER}`,
  "problem node-unreachable:alpha",
  "problem node-unreachable:beta",
];

async function splitBrain(cluster: Cluster, inbox: Inbox): Promise<void> {
  const { alpha, beta, network } = cluster;
  await network.plug("alpha", false);
  await cluster.waitForOwner(beta);
  await cluster.waitForOwner(alpha);
  await write(alpha, 0xaa);
  await write(beta, 0xbb);
  await inbox.holds(PARTITION);
  await network.plug("alpha", true);
}

const SPLIT_BRAIN = {
  cluster: { pair: "survivor" },
  cause: splitBrain,
  reports: { "beta alpha": ["DEGRADED", "split-brain:data"] },
  notifies: [
    ...PARTITION,
    `resolved ${NO_CARRIER}`,
    "resolved node-unreachable:alpha",
    "resolved node-unreachable:beta",
    "problem split-brain:data",
  ],
  destroys: ["alpha", "beta"],
} as const;

/**
 * The path of the file that fills the witness's state disk, which is mounted only in its agent's
 * namespace.
 */
function filler({ witness }: Cluster): string {
  return `/proc/${witness.pid}/root${witness.state}/filler`;
}

/** The situations. */
export const SITUATIONS: readonly Situation[] = [{
  name: "the witness is down",
  long: true,
  cause: ({ witness }) => witness.powerCut(),
  reports: { "alpha beta": ["DEGRADED", "node-unreachable:witness"] },
  notifies: ["problem node-unreachable:witness"],
  work: plugIn("witness"),
}, {
  name: "the passive node is down",
  cause: ({ beta }) => beta.powerCut(),
  reports: { "alpha witness": ["DEGRADED", "node-unreachable:beta"] },
  notifies: ["problem node-unreachable:beta"],
  work: plugIn("beta"),
}, {
  name: "one link is down",
  long: true,
  cause: ({ network }) => network.plug("beta", false, [0]),
  reports: { [ALL]: ["DEGRADED", "client-network-down:beta:eth0", "link-down:0"] },
  notifies: ["problem client-network-down:beta:eth0", "problem link-down:0"],
  work: when("beta", /cable/, ({ network }) => network.plug("beta", true)),
}, {
  name: "the active node is isolated",
  cause: ({ network }) => network.plug("alpha", false),
  reports: {
    "beta witness": ["DEGRADED", "node-unreachable:alpha"],
    "alpha": ["DOWN", "no-quorum:e2e", NO_CARRIER],
  },
  // The test's sendmail works even on the isolated node.
  notifies: [
    "failover",
    `problem ${NO_CARRIER}`,
    "problem node-unreachable:alpha",
    "problem no-quorum:e2e",
  ],
  work: plugIn("alpha"),
}, {
  name: "the service fails on both nodes",
  cluster: { resources: [SERVICE] },
  // The stop on beta drops alpha's replica unless that has reconnected in an eighth of the timeout.
  configure: (cluster) =>
    cluster.reconfigure(["[volumes.data]", '[volumes.data]\ntimeout = "40s"']),
  async start(cluster) {
    for (const node of [cluster.alpha, cluster.beta]) await installService(cluster, node);
    await cluster.start();
  },
  cause: ({ network }) => sh(network.directory, "touch broken"),
  reports: { [ALL]: ["DOWN", "group-failed:web"] },
  notifies: ["problem group-failed:web"],
  async work({ network }, { text }) {
    if (text.startsWith("Fix the cause")) await sh(network.directory, "rm -f broken");
    return text.startsWith("Fix the cause");
  },
  // The group returns on alpha without a command, and only the ban of beta remains to be lifted.
  runs: ["beta: bascule cleanup web"],
}, {
  name: "the disk of the active node is dead",
  needs: ["losetup", "blockdev"],
  // The loop device is detached when the network's directory is removed.
  configure: ({ alpha }) =>
    sh(alpha.directory, 'truncate -s 64M below; ln -s "$(losetup --find --show below)" disk.img'),
  async cause({ alpha }) {
    await must(["blockdev", "--setro", alpha.disk]);
    try {
      await write(alpha, 0xaa);
    } finally {
      await must(["blockdev", "--setrw", alpha.disk]);
    }
  },
  reports: { "witness alpha beta": ["DEGRADED", "disk-failed:data:alpha"] },
  notifies: ["problem disk-failed:data:alpha"],
  work: when("alpha", /^Replace the disk/, ({ alpha }) => Deno.remove(alpha.disk)),
  runs: ["alpha: bascule move web beta", "alpha: bascule volume create data"],
  check: holds(0xaa),
}, {
  name: "the backing file of the active node is deleted",
  async cause({ alpha }) {
    await write(alpha, 0xaa);
    await Deno.remove(alpha.disk);
  },
  reports: { "witness alpha beta": ["DEGRADED", "disk-file-lost:data:alpha"] },
  notifies: ["problem disk-file-lost:data:alpha"],
  reveals: ["disk-failed:data:alpha"],
  check: holds(0xaa),
}, {
  name: "one node has a wrong key",
  long: true,
  async cause({ beta }) {
    await beta.stop();
    await Deno.remove(`${beta.directory}/etc/key`);
    createKeyFile(`${beta.directory}/etc/key`);
    beta.start();
  },
  reports: {
    "beta": ["DOWN", "key-mismatch:beta"],
    "alpha witness": ["DEGRADED", "key-mismatch:beta"],
  },
  // A wrong key is a partition, so both sides report it.
  notifies: ["problem key-mismatch:beta", "problem key-mismatch:beta"],
}, {
  name: "one node has a different configuration file",
  async cause({ beta }) {
    await beta.stop();
    await sh(beta.directory, `sed -i 's/prefer = .*/prefer = ["beta"]/' etc/bascule.toml`);
    beta.start();
  },
  reports: { [ALL]: ["DEGRADED", "config-mismatch:beta"] },
  notifies: ["problem config-mismatch:beta"],
  reveals: ["config-not-applied:beta"],
  check: ({ network }) => sh(network.directory, "cmp bascule.toml beta/etc/bascule.toml"),
}, {
  name: "a resync is interrupted",
  configure: (cluster) =>
    cluster.reconfigure(["[groups.web]", `[volumes.data.resync]\nrate_max = "1MiB"\n[groups.web]`]),
  async cause(cluster) {
    const { alpha, beta, witness } = cluster;
    await beta.stop();
    await write(alpha, 0xaa, 12);
    beta.start();
    await cluster.until("even the witness reports the resync", async () => {
      const { verdict, problems } = (await witness.status())!.health!;
      return verdict === "DEGRADED" && problems[0]?.id === "resync-running:data:beta";
    });
    await blockReplication(cluster, "add");
  },
  reports: { [ALL]: ["DEGRADED", "replication-down:data"] },
  notifies: ["problem replication-down:data"],
  work: when("alpha", /firewall/, (cluster) => blockReplication(cluster, "del")),
  check: holds(0xaa),
}, {
  name: "split brain",
  ...SPLIT_BRAIN,
  mayLose: "alpha",
  runs: ["alpha: bascule volume discard data"],
  check: holds(0xbb),
}, {
  name: "only one server is back after a power cut",
  async cause(cluster) {
    await write(cluster.alpha, 0xaa);
    await powerCutOfAll(cluster);
    await cluster.until("alpha has waited for the others", async () => {
      const document = await cluster.alpha.status();
      return document !== null && !document.starting;
    });
  },
  reports: { alpha: ["DOWN", "no-quorum:e2e"] },
  notifies: ["problem no-quorum:e2e"],
  reveals: ["node-unreachable:beta", "node-unreachable:witness", "split-brain:data"],
  destroys: ["beta"],
  mayLose: "beta",
  work: lostUntilAlphaServes,
  runs: ["alpha: bascule volume promote data --force"],
  check: holds(0xaa),
}, {
  name: "a program is missing on the passive node",
  long: true,
  cluster: { resources: [SERVICE] },
  // The program is missing from the start, because an agent would need a minute to notice its
  // removal.
  async start(cluster) {
    await installService(cluster, cluster.alpha);
    await cluster.start();
  },
  cause: () => Promise.resolve(),
  reports: { [ALL]: ["DEGRADED", "group-unready:web:beta"] },
  notifies: ["problem group-unready:web:beta"],
  work: when("beta", /^Install/, (cluster) => installService(cluster, cluster.beta)),
}, {
  name: "a state directory is full",
  async start(cluster) {
    const { witness } = cluster;
    const { enter, state } = witness;
    const mount = `mkdir -p ${state}; mount -t tmpfs -o size=16m,mode=700 state ${state}`;
    witness.enter = [...enter, "sh", "-ec", `${mount}; exec "$@"`, "sh"];
    await cluster.start();
    witness.enter = enter;
  },
  cause: (cluster) => assert.rejects(Deno.writeFile(filler(cluster), new Uint8Array(16 * MIB))),
  reports: { [ALL]: ["DEGRADED", "state-directory:witness"] },
  notifies: ["problem state-directory:witness"],
  work: when("witness", /^Free space/, (cluster) => Deno.remove(filler(cluster))),
}, {
  name: "maintenance mode is left on",
  cause: ({ alpha }) => must(alpha.command("maintenance", "on")),
  reports: { [ALL]: ["DEGRADED", "maintenance:e2e"] },
  notifies: [],
  planned: true,
}, {
  name: "the passive node is shut down",
  long: true,
  cause: ({ beta }) => beta.stop(),
  reports: { "alpha witness": ["DEGRADED", "node-stopped:beta"] },
  notifies: [],
  planned: true,
  runs: ["beta: systemctl start bascule"],
}, {
  name: "only one server of a pair without a volume is back",
  long: true,
  cluster: { pair: "fencing" },
  configure(cluster) {
    const [volume] = /\[volumes\.data\][^]*(?=\[groups)/.exec(
      Deno.readTextFileSync(cluster.configuration),
    )!;
    cluster.reconfigure([volume, ""], ['"volume:data",', ""]);
  },
  async start(cluster) {
    for (const node of cluster.nodes) node.start();
    await cluster.waitForOwner(cluster.alpha);
  },
  async cause(cluster) {
    await powerCutOfAll(cluster);
    await cluster.until("alpha has waited for beta", async () => {
      const document = await cluster.alpha.status();
      return document !== null && !document.starting;
    });
  },
  reports: { alpha: ["DOWN", "waiting-for-peer:e2e"] },
  notifies: ["problem waiting-for-peer:e2e"],
  reveals: ["node-unreachable:beta"],
  work: lostUntilAlphaServes,
  runs: ["alpha: bascule confirm-off beta"],
}, {
  name: "split brain, keeping the data of the passive node",
  ...SPLIT_BRAIN,
  mayLose: "beta",
  reveals: ["group-down:web"],
  runs: ["beta: bascule volume discard data"],
  check: holds(0xaa),
}, {
  name: "the backing file of the passive node is replaced",
  async cause({ alpha, beta }) {
    await write(alpha, 0xaa);
    await sh(beta.directory, "cp disk.img copy; mv copy disk.img");
  },
  reports: { "witness alpha beta": ["DEGRADED", "disk-file-lost:data:beta"] },
  notifies: ["problem disk-file-lost:data:beta"],
  reveals: ["disk-failed:data:beta"],
  destroys: ["beta"],
  mayLose: "beta",
  check: holds(0xaa),
}];

/** Three machines with the Debian package of a release are upgraded and rolled back. */
import assert from "node:assert/strict";
import meta from "../../../deno.json" with { type: "json" };
import { NbdConnection } from "../../../src/nbd_client/nbd_connection.ts";
import type { Problem } from "../../../src/status/health_types.ts";
import { NATIVE } from "../../../tools/compile/architectures.ts";
import { writePackage } from "../../../tools/package/debian.ts";
import { ROOT } from "../../../tools/source_tree.ts";
import { blocks, Ledger } from "../../e2e/ledger.ts";
import { basculeExecutable } from "../../executable.ts";
import { must } from "../../e2e/network.ts";
import { long } from "../../long.ts";
import { whyNot } from "../../needs.ts";
import { releasedExecutable } from "../../released/releases.ts";
import { until } from "../../wait.ts";
import { type Administrator, LONG_LEASE, siteTest } from "./site.ts";

const BLOCKS_PER_STEP = 128;
/** The commit of version 0.5.0. */
const OLD = "6c17572";

/** The machines share the files of the test's machine, so dpkg gets a /usr of its own, and nothing else. */
const PREPARE = `mount -o remount,bind,ro /
mkdir -p /run/usr/{upper,work,root} /var/lib/dpkg/{info,updates} /etc/systemd/system/bascule.service.d
cd /run/usr; mount -t overlay -o lowerdir=/usr,upperdir=$PWD/upper,workdir=$PWD/work usr root
mount --bind /usr/lib/systemd/system root/lib/systemd/system; mount --rbind root /usr
rm -f /usr/local/bin/bascule; touch /var/lib/dpkg/status
printf '[Service]\\nOOMScoreAdjust=\\nStandardOutput=append:/var/log/bascule\\n' \\
  >/etc/systemd/system/bascule.service.d/test.conf`;

interface Package {
  readonly path: string;
  readonly executable: string;
}

/** Both packages have the present scripts, because the archive of a release has only its program. */
async function packageOf(executable: string, version: string, folder: string): Promise<Package> {
  const release = { version, date: new Date(), architecture: NATIVE };
  const content = { ...release, executable: await Deno.readFile(executable) };
  return { executable, path: await writePackage(content, folder, "none") };
}

/** The steps on a cluster whose group runs on node1. */
class Rollout {
  readonly #ledger = new Ledger();
  #nextBlock = 0;

  constructor(private readonly admin: Administrator) {}

  /** Returns the output of dpkg. */
  install(host: string, { path }: Package): Promise<string> {
    return this.admin.sh(host, `dpkg --force-depends -i ${path} 2>&1`);
  }

  /** Installs a package, which must restart the agent in place. */
  async change(host: string, next: Package): Promise<void> {
    const pid = () => this.admin.sh(host, "systemctl show -P MainPID bascule");
    const before = await pid();
    assert.match(await this.install(host, next), new RegExp(`The agent on ${host} was restarted`));
    assert.equal(await pid(), before);
    await this.admin.sh(host, `cmp /proc/${Number(before)}/exe ${next.executable}`);
    await this.admin.awaitHealth("node1", "^OK");
  }

  /** Runs a step while a client writes to blocks that no other step overwrites. */
  async underLoad(step: () => Promise<unknown>): Promise<void> {
    const [ledger, client] = [this.#ledger, await this.#connect("node1")];
    const load = ledger.load(client, blocks(this.#nextBlock += BLOCKS_PER_STEP, BLOCKS_PER_STEP));
    const awaitWrites = (wanted = ledger.acknowledged + BLOCKS_PER_STEP) =>
      until("writes are acknowledged", () => ledger.acknowledged > wanted);
    try {
      await awaitWrites();
      await step();
      await awaitWrites();
    } finally {
      await client.close();
      await load;
    }
  }

  async verifyOn(host: string): Promise<void> {
    const reader = await this.#connect(host);
    await this.#ledger.verify(reader).finally(() => reader.close());
  }

  /** A connected client prevents the restart in place, until the administrator tries again. */
  async changeActiveNode(next: Package): Promise<void> {
    await this.underLoad(async () => {
      assert.match(await this.install("node1", next), /NBD clients[^]*"bascule health" shows/);
      const health = await this.admin.awaitHealth("node2", "agent-outdated");
      assert.match(health, /^DEGRADED[^]*On node1, run: bascule restart$/m);
    });
    await this.change("node1", next);
    await this.verifyOn("node1");
  }

  /** Waits until the group counts as tested. Only the drill has run it on node2. */
  awaitEvidence(): Promise<void> {
    const status = () => this.admin.sh("node1", "bascule status");
    // Version 0.6.0 shows yes for a group that has only started.
    const isTested = async () => /^web +node1 +running +(yes|only started)$/m.test(await status());
    return until("the evidence of the drill is known", isTested, { interval: 200 });
  }

  #connect(host: string): Promise<NbdConnection> {
    return NbdConnection.open(`${this.admin.site.rootOf!(host)}/run/bascule/data.sock`, "data");
  }
}

async function upgradeAndRollBack(admin: Administrator, released: Package, current: Package) {
  const rollout = new Rollout(admin);
  for (const host of ["node1", "node2", "witness"]) {
    await admin.sh(host, PREPARE);
    await rollout.install(host, released);
  }
  await admin.init();
  await admin.edit(LONG_LEASE);
  // The drill lets the released agents record their evidence.
  admin.declinesDrill = false;
  await admin.apply("applied");
  const pids = await admin.pids();

  for (const host of ["witness", "node2"]) {
    await rollout.underLoad(() => rollout.change(host, current));
  }
  const mixed = await admin.sh("node2", "bascule status");
  assert.match(mixed, /^node1 .* 0\.6\.0$/m);
  assert.match(mixed, new RegExp(`^witness .* ${meta.version}$`, "m"));
  await admin.sh("node1", `${current.executable} health`);
  await rollout.changeActiveNode(current);
  assert.doesNotMatch(await admin.sh("node2", "bascule status"), /VERSION/);
  await rollout.awaitEvidence();

  await rollout.changeActiveNode(released);
  for (const host of ["witness", "node2"]) {
    await rollout.underLoad(() => rollout.change(host, released));
  }
  await rollout.awaitEvidence();
  assert.equal(await admin.pids(), pids);
  assert.equal(await admin.agentUser("witness"), "bascule-witness");
  await admin.sh("node1", "bascule move web node2");
  await rollout.verifyOn("node2");
}

// Breaks when an upgrade or a rollback restarts a service or loses a write, or stops unnoticed.
long(siteTest)("the package upgrades and rolls back a cluster in place", async (admin) => {
  // The machines have their own /tmp.
  const folder = await Deno.makeTempDir({ dir: `${ROOT}/dist`, prefix: "packages-" });
  try {
    const released = await packageOf(await releasedExecutable(), "1", folder);
    await upgradeAndRollBack(
      admin,
      released,
      await packageOf(await basculeExecutable(), "2", folder),
    );
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}, { programs: ["dpkg", "tar", "xz"] });

/** Version 0.5.0 has no archive of sources, so it is built from the history. */
async function buildOldRelease(folder: string): Promise<string> {
  const [sources, executable] = [`${folder}/sources`, `${folder}/bascule`];
  await must(["git", "-C", ROOT, "archive", "--prefix=sources/", "-o", `${sources}.tar`, OLD]);
  await must(["tar", "--extract", "--file", `${sources}.tar`, "--directory", folder]);
  const compile = [`${sources}/tools/compile/compile.ts`, `${sources}/main.ts`, executable];
  const deno = [Deno.execPath(), "run", "-A", "--config", `${sources}/deno.json`];
  await must([...deno, ...compile], 180_000);
  return executable;
}

async function refuseOldAgents(admin: Administrator, old: Package, current: Package) {
  const rollout = new Rollout(admin);
  const expectRefusals = async (host: string, named: string) => {
    const before = await admin.sh(host, "cksum /usr/bin/bascule");
    const commands = [
      `dpkg --force-depends -i ${current.path}`,
      `${current.executable} apply --upgrade --yes`,
    ];
    for (const command of commands) {
      const { code, stderr } = await admin.site.run(host, command);
      assert.equal(code, 1, stderr);
      assert.deepEqual(stderr.match(/(?<=on ).*(?= is older than 0\.6\.0)/g), [named], stderr);
      assert.match(stderr, /Upgrade every node to 0\.6\.0 first/);
    }
    assert.equal(await admin.sh(host, "cksum /usr/bin/bascule"), before);
    const { stdout } = await admin.site.run(host, `${current.executable} health`);
    assert.match(stdout, new RegExp(`^DEGRADED[^]*The agent on ${named} is older than`));
  };
  for (const host of ["node1", "node2", "witness"]) {
    await admin.sh(host, PREPARE);
    await rollout.install(host, old);
  }
  await admin.init();
  await admin.edit(LONG_LEASE);
  // That version has no option to decline the drill.
  admin.declinesDrill = false;
  await admin.apply("applied");
  const pids = await admin.pids();
  await expectRefusals("node1", "node1");

  for (const host of ["node2", "node1"]) {
    await admin.sh(host, `install ${await releasedExecutable()} /usr/bin/bascule; bascule restart`);
    await admin.awaitHealth(host, "^OK");
  }
  await expectRefusals("node2", "witness");

  await admin.sh("witness", "systemctl stop bascule");
  await admin.sh("node2", "until bascule status | grep -q '^witness *offline'; do sleep 0.2; done");
  await rollout.install("node2", current);
  await admin.sh("witness", "systemctl start bascule");
  await admin.sh("node2", "until bascule status | grep -q '^witness *online'; do sleep 0.2; done");
  await admin.sh("node2", "bascule restart");
  await admin.awaitHealth("node1", "^OK");
  const { health, quorum } = JSON.parse(await admin.sh("node2", "bascule status --json"));
  assert.ok(health.problems.some(({ id }: Problem) => id === "agent-unsupported:witness"));
  assert.equal(quorum.votes, 3);
  assert.equal(await admin.pids(), pids);

  await admin.sh("witness", "systemctl kill --signal=STOP bascule");
  await rollout.install("witness", current);
  await admin.sh("witness", `cmp /usr/bin/bascule ${current.executable}`);
}

const NO_HISTORY = whyNot(["git"], [`git -C ${ROOT} cat-file -e ${OLD}`, "the history in Git"]);

// Breaks when an upgrade skips 0.6.0, or when an agent that is stopped or hangs prevents an upgrade.
long(siteTest)("an agent of 0.5.0 prevents the upgrade while it is reachable", async (admin) => {
  const folder = await Deno.makeTempDir({ dir: `${ROOT}/dist`, prefix: "packages-" });
  try {
    const old = await packageOf(await buildOldRelease(folder), "1", folder);
    await refuseOldAgents(admin, old, await packageOf(await basculeExecutable(), "2", folder));
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}, { programs: ["dpkg", "tar", "xz"], skippedFor: NO_HISTORY });

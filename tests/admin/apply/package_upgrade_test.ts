/** Three machines with the Debian package of the last release are upgraded and rolled back. */
import assert from "node:assert/strict";
import meta from "../../../deno.json" with { type: "json" };
import { NbdConnection } from "../../../src/nbd_client/nbd_connection.ts";
import { NATIVE } from "../../../tools/compile/architectures.ts";
import { writePackage } from "../../../tools/package/debian.ts";
import { ROOT } from "../../../tools/source_tree.ts";
import { blocks, Ledger } from "../../e2e/ledger.ts";
import { basculeExecutable } from "../../executable.ts";
import { long } from "../../long.ts";
import { releasedExecutable } from "../../released/releases.ts";
import { until } from "../../wait.ts";
import { type Administrator, LONG_LEASE, siteTest } from "./site.ts";

const BLOCKS_PER_STEP = 128;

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
    const isTested = async () => /^web +node1 +running +yes$/m.test(await status());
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

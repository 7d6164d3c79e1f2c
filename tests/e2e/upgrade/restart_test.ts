/**
 * Tests that services keep running when their agent is restarted in place, upgraded, or killed and
 * started again.
 *
 * The lease is long, so that a busy machine does not affect the result. `deno task repeat restarts` runs
 * BASCULE_RESTARTS rounds with short leases, and prints the pauses.
 */
import assert from "node:assert/strict";
import { HOLD } from "../../../src/cluster/register/windows.ts";
import { pause } from "../../../src/os/process/timers.ts";
import { long } from "../../long.ts";
import { lives } from "../../resource/fixtures.ts";
import { type Cluster, DEADTIME, VIRTUAL_ADDRESS, withCluster } from "../cluster.ts";
import { blocks, Ledger } from "../ledger.ts";
import { e2eTest } from "../network.ts";
import type { Node } from "../node.ts";
import { install, ROUNDS, say, show, startByLink } from "../restarts.ts";
import { request } from "../../../src/api/client.ts";

/**
 * A resource that records its pid and prints continuously. `word` exists only to vary the
 * configuration.
 */
function service(name: string, word = "one"): string {
  const script = `echo $$ >$BASCULE_RUNTIME_DIR/${name}; while echo ${word}; do sleep 0.5; done`;
  return `{ kind = "process", name = "${name}", command = ["/bin/sh", "-c", "${script}"] }`;
}

const DAEMON = `{ kind = "command", name = "daemon", ` +
  `start = ["/bin/sh", "-c", "setsid sleep 9999 & echo $! >$BASCULE_RUNTIME_DIR/daemon"], ` +
  `stop = ["/bin/sh", "-c", "kill $(cat $BASCULE_RUNTIME_DIR/daemon); true"] }`;

/** The pid of a service, or 0 if it is not running. */
function pidOf(node: Node, name: string): number {
  try {
    const pid = Number(Deno.readTextFileSync(`${node.directory}/run/${name}`));
    return lives(pid) ? pid : 0;
  } catch {
    return 0;
  }
}

const pidsOf = (node: Node) => ["db", "daemon", "app"].map((name) => pidOf(node, name));

function withServices(deadtime: string, test: (cluster: Cluster) => Promise<void>): Promise<void> {
  const resources = [service("db"), DAEMON, service("app")];
  return withCluster({ sizeMiB: 8, resources }, async (cluster) => {
    cluster.reconfigure([`"${DEADTIME}ms"`, `"${deadtime}"`]);
    await startByLink(cluster);
    await cluster.until("all is up", () => !pidsOf(cluster.alpha).includes(0));
    await test(cluster);
  });
}

async function refused(node: Node, why: RegExp, ...words: string[]): Promise<void> {
  const { code, stderr } = await node.bascule("restart", ...words);
  assert.equal(code, 1);
  assert.match(stderr, why);
}

/**
 * Disrupts alpha's agent during writes, checks that the services survive, and returns the pause in
 * milliseconds.
 */
async function survives(cluster: Cluster, disrupt: () => Promise<unknown>): Promise<number> {
  const { alpha, network } = cluster;
  const [pids, epoch, ledger] = [pidsOf(alpha), await cluster.epoch(alpha), new Ledger()];
  let nbd = await alpha.nbd();
  // An earlier ledger has used these blocks, and the load may not reach them all before the
  // disruption.
  await ledger.writeAll(nbd, blocks(0, 64));
  const writes = async () => {
    await ledger.load(nbd, blocks(0, 64));
    const began = performance.now();
    nbd.close();
    await cluster.until("it is served again", async () => {
      return await alpha.nbd().then((again) => Boolean(nbd = again), () => false);
    });
    await ledger.write(nbd, 64);
    return performance.now() - began;
  };
  const [paused] = await Promise.all([writes(), pause(100).then(disrupt)]);
  await ledger.verify(nbd);
  await nbd.disconnect();
  await cluster.waitForOwner(alpha);
  await cluster.waitInSync(alpha);
  assert.deepEqual([pidsOf(alpha), await cluster.epoch(alpha)], [pids, epoch + 1]);
  assert.ok((await network.addresses("alpha")).includes(VIRTUAL_ADDRESS));
  return paused;
}

async function upgrade(cluster: Cluster): Promise<void> {
  const path = install(cluster, null);
  await refused(cluster.alpha, /NBD clients of data/);
  // Imitate an older version that did not know one of the configuration keys.
  const list = `${cluster.alpha.directory}/run/resources.web`;
  Deno.writeTextFileSync(list, Deno.readTextFileSync(list).replaceAll('"restarts"', '"other"'));
  assert.match(await say(cluster.alpha, "restart", "--disconnect"), /web kept running/);
  assert.equal(Deno.readLinkSync(`/proc/${cluster.alpha.pid}/exe`), path);
}

async function crash({ alpha }: Cluster): Promise<void> {
  await alpha.kill();
  alpha.start();
}

e2eTest(
  "services survive an upgrade and a crash of their agent, and stop when it shuts down",
  [],
  () =>
    withServices("20s", async (cluster) => {
      const { alpha, beta, network } = cluster;
      install(cluster, "echo no such library >&2; exit 127");
      await refused(alpha, /the agent was not restarted: .*127: no such library/);
      install(cluster, "true", 0o644);
      await refused(alpha, /the agent was not restarted: .*bascule cannot be run/);
      await survives(cluster, () => upgrade(cluster));
      await say(alpha, "maintenance", "on");
      await survives(cluster, () => crash(cluster));
      // Breaks when a manually stopped service counts as adopted, or a signal kills the new
      // program.
      Deno.kill(pidOf(alpha, "app"), "SIGKILL");
      const signals = setInterval(() => Deno.kill(alpha.pid, "SIGHUP"), 50);
      const report = await say(alpha, "restart").finally(() => clearInterval(signals));
      assert.match(report, /web is down because \S*app is not running/);
      assert.equal(pidOf(alpha, "app"), 0);
      await say(alpha, "maintenance", "off");
      await cluster.until("app is started again", () => pidOf(alpha, "app") > 0);
      assert.ok(await cluster.sameData());
      assert.doesNotMatch(alpha.log, /leftover|guard-ended|guard-lost|network configuration/);
      assert.equal(await alpha.stop(), 0);
      await cluster.waitForOwner(beta);
      await cluster.until(
        "nothing is left",
        async () => (await network.pids("alpha")).length === 0,
      );
    }),
);

e2eTest(
  "a restart or a push restarts only the affected resource and those after it",
  [],
  () =>
    withServices("20s", async (cluster) => {
      const { alpha, beta } = cluster;
      const keeps = async (expected: readonly boolean[], ...words: string[]) => {
        const before = pidsOf(alpha);
        await say(alpha, ...words);
        await cluster.until("app is back", () => ![0, before[2]].includes(pidOf(alpha, "app")));
        assert.deepEqual(pidsOf(alpha).map((pid, index) => pid === before[index]), expected);
        assert.deepEqual(before.map(lives), expected);
      };
      await keeps([true, false, false], "restart", "web", "daemon");
      await refused(beta, /web is running on alpha\. Run this command on alpha/, "web");
      await refused(alpha, /Choose one of: ip:.*process:db/, "web", "volume:data");
      cluster.reconfigure([`"db", command = ["/bin/sh"`, `"db", command = ["/no/such"`]);
      assert.match(
        (await alpha.bascule("config", "push")).stderr,
        /configuration was not pushed.*no\/such/,
      );
      cluster.reconfigure(["/no/such", "/bin/sh"]);
      const moved = [
        `, ${service("app")}`,
        `]\n[groups.new]\nresources = [${service("app")}`,
      ] as const;
      cluster.reconfigure(moved);
      assert.match(
        (await alpha.bascule("config", "push")).stderr,
        /process:app moves from groups.web/,
      );
      cluster.reconfigure([moved[1], moved[0]]);
      const mail = `[groups.mail]\nprefer = ["beta"]\nresources = [${
        service("mail")
      }]\n[groups.web]`;
      cluster.reconfigure([service("app"), service("app", "two")], ["[groups.web]", mail]);
      await refused(alpha, /has not been pushed/);
      await keeps([true, true, false], "config", "push");
      await cluster.until("the new group runs", () => pidOf(beta, "mail") > 0);
      assert.equal(await cluster.epoch(alpha), 1);

      const pids = [...pidsOf(alpha), pidOf(beta, "mail")];
      const socket = `${cluster.network.directory}/other.sock`;
      cluster.reconfigure([`protocol = "C"`, `export = "unix://${socket}"`]);
      await say(alpha, "config", "push");
      await cluster.until(
        "the export has moved",
        () => Deno.stat(socket).then(() => true, () => false),
      );
      assert.deepEqual([...pidsOf(alpha), pidOf(beta, "mail")], pids);

      // Breaks when a group stays banned because of resources that have been replaced.
      cluster.reconfigure(["echo $$ >$BASCULE_RUNTIME_DIR/mail", "exit 7"], [
        `"mail", c`,
        `"mail", restarts = 0, c`,
      ]);
      await say(alpha, "config", "push");
      await cluster.until(
        "mail fails",
        () => [alpha, beta].every(({ log }) => log.includes("Group mail failed on")),
      );
      cluster.reconfigure(["exit 7", "echo $$ >$BASCULE_RUNTIME_DIR/mail"]);
      await say(alpha, "config", "push");
      await cluster.until("mail is back", () => pidOf(alpha, "mail") + pidOf(beta, "mail") > 0);
    }),
);

e2eTest(
  "if the new program hangs after its dry run, the group fails over when the hold expires",
  [],
  () =>
    withServices("2s", async (cluster) => {
      const { alpha, beta } = cluster;
      install(
        cluster,
        'case "$*" in *--dry-run) echo fit: cluster protocol 1 to 9 ;; *) exec sleep 99 ;; esac',
      );
      const timeOf = (node: Node, rule: string) =>
        Date.parse(node.journal().findLast((entry) => entry.rule === rule)!.time);
      const asked = Date.now();
      await request(`${alpha.directory}/run`, "POST", "/v1/command", { type: "restart" });
      const began = Date.now();
      await cluster.waitForOwner(beta);
      assert.deepEqual(pidsOf(alpha), [0, 0, 0]);
      assert.ok(timeOf(beta, "start") - asked >= HOLD);
      if (ROUNDS > 0) {
        show("from the restart to the other node's start", [timeOf(beta, "start") - began]);
      }
    }),
);

const MEASURED = [
  ["restart", "1s", ROUNDS, ({ alpha }: Cluster) => say(alpha, "restart", "--disconnect")],
  ["upgrade", "1s", ROUNDS / 2, upgrade],
  ["crash", "2s", ROUNDS / 2, crash],
] as const;

for (const [name, measuredAt, measured, disrupt] of MEASURED) {
  // Beside other tests, a restart can outlast the short lease of a measurement.
  const [deadtime, rounds] = ROUNDS > 0 ? [measuredAt, measured] : ["20s", 4];
  long(e2eTest)(
    `measures the pause of writes per ${name} at a deadtime of ${deadtime}`,
    [],
    () =>
      withServices(deadtime, async (cluster) => {
        const pauses = [];
        while (pauses.length < rounds) {
          pauses.push(await survives(cluster, () => disrupt(cluster)));
          // Reset the crash count, because a fourth crash would count as a crash loop.
          if (name === "crash" && pauses.length % 3 === 0) await say(cluster.alpha, "restart");
          await cluster.waitInSync(cluster.alpha);
        }
        show(`pause of writes by a ${name}`, pauses);
      }),
    rounds * 20_000,
  );
}

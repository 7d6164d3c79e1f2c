/**
 * Adds three services in one run, edits one of them, and replaces their first server.
 * `replacement_test.ts` runs this program in namespaces of its own.
 */
import assert from "node:assert/strict";
import type { StatusDocument } from "../../src/status/types.ts";
import { GROUP, type Name, playOnMachines, SIZE_MIB } from "./machines.ts";
import { APPLY, Cluster, type Condition, isInSync, reports, runsOn } from "./manual/cluster.ts";
import { append, VIRTUAL } from "./service.ts";
import { SERVICES } from "./table.ts";
import { FILE, INIT, USE_STAND_IN } from "./trial.ts";

const DATABASE = SERVICES["postgresql"]!;
const BROKER = SERVICES["mosquitto"]!;
const BROKER_ADDRESS = "10.88.0.4";
const PASSWORDS = "/etc/mosquitto/passwd";
const GROUPS = [GROUP, "broker", "cache"];
const SERVER_IDS = "systemctl show -P MainPID postgresql@15-main mosquitto redis-server";

/** The verdict alone would also be OK before the comparison, and in the first minutes of a difference. */
const isHealthy: Condition = ({ health, comparison = [] }) =>
  health?.verdict === "OK" && comparison.length === GROUPS.length &&
  comparison.every(({ nodes, differences, gaps }) =>
    nodes.length === 2 && differences.length + gaps.length === 0
  );

/** The broker and the cache have no volume. The administrator has installed the cache on both nodes. */
async function create(cluster: Cluster): Promise<void> {
  const disks = (["node1", "node2"] as const).map((it) => `--disk ${cluster.machines.disk(it)}`);
  await cluster.on("witness", `apt-get install ${DATABASE.client} ${BROKER.client}`);
  await cluster.on(["node1", "node2"], "apt-get install redis-server");
  await cluster.on(
    "node1",
    `apt-get install ${DATABASE.packages} ${BROKER.packages}\n${DATABASE.setUp}\n${BROKER.setUp}
    ${cluster.installProgram}; ${INIT}
    bascule add ${DATABASE.units} --name ${GROUP} --address ${VIRTUAL}/24 --size ${SIZE_MIB}MiB \\
      ${disks.join(" ")}
    ${USE_STAND_IN}\n` + append(
      FILE,
      `[groups.broker]\norigin = "node1"\nresources = ["systemd:mosquitto", "ip:${BROKER_ADDRESS}/24"]`,
      '[groups.cache]\nresources = ["systemd:redis-server"]',
    ) + APPLY,
  );
  await cluster.until("node1", isInSync, isHealthy);
}

/** A file that an installation has created belongs only to the group whose package that was. */
async function changePassword(cluster: Cluster): Promise<void> {
  await cluster.on("node1", `mosquitto_passwd -b ${PASSWORDS} later secret`);
  await cluster.until("node1", reports("service-file-differs"));
  const status: StatusDocument = JSON.parse(await cluster.on("node1", "bascule status --json"));
  const differing = status.comparison!.filter(({ differences }) => differences.length > 0);
  assert.deepEqual(differing.map(({ group }) => group), ["broker"]);
  const record = JSON.parse(await cluster.on("node2", "cat /var/lib/bascule/apply-copied.json"));
  assert.doesNotMatch(JSON.stringify(record["systemd:postgresql"].paths), /mosquitto/);
  assert.doesNotMatch(JSON.stringify(record["systemd:mosquitto"].paths), /postgres/);
  assert.match(
    await cluster.on("node1", "bascule config copy --group broker --yes"),
    /replace \S+passwd/,
  );
  await cluster.until("node1", isHealthy);
  for (const group of GROUPS) {
    const output = await cluster.on("node1", `bascule config copy --group ${group}`);
    assert.match(output, /^Nothing needs to be copied to node2\.\n$/);
  }
}

async function assertServes(cluster: Cluster, items: readonly string[]): Promise<void> {
  const asLaterUser = (command: string) => command.replace("-u app", "-u later");
  const add = `HOST=${VIRTUAL} ITEM=${items.at(-1)}; ${DATABASE.put}`;
  await cluster.eventually("witness", add);
  for (const item of items) {
    await cluster.on("witness", `HOST=${VIRTUAL} ITEM=${item}; ${DATABASE.has}`);
  }
  await cluster.eventually("witness", `HOST=${BROKER_ADDRESS} ITEM=x; ${asLaterUser(BROKER.put)}`);
}

async function moveAll(cluster: Cluster, node: Name): Promise<void> {
  for (const group of GROUPS) await cluster.on(node, `bascule move ${group} ${node}`);
  await cluster.until(node, runsOn(node));
}

await playOnMachines<{ debian: string; executable: string }>(async (machines, { executable }) => {
  const cluster = new Cluster(machines, executable);
  await create(cluster);
  await cluster.eventually("witness", `HOST=${VIRTUAL} ITEM=first; ${DATABASE.put}`);
  await changePassword(cluster);

  await machines.cutPower("node1");
  await cluster.until("node2", runsOn("node2"));
  await assertServes(cluster, ["first", "second"]);
  await cluster.on("node2", append("/etc/redis/redis.conf", "maxclients 77"));
  await cluster.on("node2", "head -c 5M /dev/zero >/etc/mosquitto/large");
  const servers = await cluster.on("node2", SERVER_IDS);
  await machines.install("node1");

  await cluster.on("node1", "mkdir /etc/mosquitto; echo own >/etc/mosquitto/passwd");
  const refusal = await machines.run("node2", "bascule apply --yes");
  assert.match(
    refusal.stderr,
    /node1 has its own version of \/etc\/mosquitto\/passwd.*--overwrite/,
  );
  await cluster.on("node1", "rm -r /etc/mosquitto; ! getent passwd postgres");

  const output = await cluster.on("node2", "bascule apply --yes; rm /etc/mosquitto/large");
  assert.match(output, /\/etc\/mosquitto\/large is not copied: it is larger than/);
  assert.equal(await cluster.on("node2", SERVER_IDS), servers, "a service was interrupted");
  await cluster.until("node2", isInSync, isHealthy);
  for (const group of GROUPS) await cluster.on("node2", `bascule drill ${group} --yes`);
  await moveAll(cluster, "node1");
  await assertServes(cluster, ["first", "second", "third"]);
  assert.match(await cluster.on("node1", "redis-cli config get maxclients"), /\b77\b/);

  // A run also starts a stopped agent, and must not take its node for a new one.
  await cluster.on("node2", `rm ${PASSWORDS}; systemctl stop bascule`);
  await cluster.on("node1", APPLY);
  await cluster.on("node2", `test ! -e ${PASSWORDS}`);
});

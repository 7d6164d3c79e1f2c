/**
 * Tests the data of earlier releases. The folder `released` has the files of clusters that were
 * killed while running.
 */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { existsSync } from "node:fs";
import { errorMessage } from "../../../src/base/errors.ts";
import { NbdConnection } from "../../../src/nbd_client/nbd_connection.ts";
import { basculeExecutable } from "../../executable.ts";
import { keepLogs } from "../../failure_logs.ts";
import { longIf } from "../../long.ts";
import { releasedFile, RELEASES } from "../../released/releases.ts";
import { until as poll } from "../../wait.ts";
import { e2eTest, must, Network } from "../network.ts";
import { Node } from "../node.ts";
import { say } from "../restarts.ts";

const SIZE = 24 << 20;
const CONFIGURATION = `
[cluster]
name = "kept"
key_file = "DIRECTORY/key"
keepalive = "400ms"
deadtime = "2s"
quorum = "majority"
[nodes.serveur-a]
links = ["udp://10.88.0.1:6940"]
[nodes.serveur-b]
links = ["udp://10.88.0.2:6940"]
[nodes.temoin]
witness = true
links = ["udp://10.88.0.3:6940"]
[volumes.data]
size = "24MiB"
[volumes.data.replicas]
serveur-a = { disk = "DIRECTORY/serveur-a/disk.img", address = "10.88.0.1:6941" }
serveur-b = { disk = "DIRECTORY/serveur-b/disk.img", address = "10.88.0.2:6941" }
[groups.web]
prefer = ["serveur-a"]
resources = ["volume:data"]
`;

/** `CONFIGURATION` plus the snapshot stores, backup repository and off-site copy of the archive. */
const WITH_COPIES = `${
  CONFIGURATION.replace(/^serveur-(.) = \{/gm, '$& store = "DIRECTORY/$1.store",')
}
[volumes.data.snapshots]
size = "64MiB"
[volumes.data.backup]
to = "DIRECTORY/backups"
BACKUP_KEY
[volumes.data.offsite]
to = "DIRECTORY/offsite"
every = "24h"
`;

/** The text of a released file, or null if the release has no such file. */
function releasedText(name: string): string | null {
  return existsSync(releasedFile(name)) ? Deno.readTextFileSync(releasedFile(name)).trim() : null;
}

const sumOf = (path: string) => createHash("sha256").update(Deno.readFileSync(path)).digest("hex");

/** SHA-256 of the volume or of one of its snapshots, as a client reads it. */
async function contentAt(node: Node, snapshot?: string): Promise<string> {
  const client = snapshot === undefined ? await node.nbd() : await NbdConnection.open(
    node.socket.replace(/\.sock$/, "@snapshots.sock"),
    `data@${snapshot}`,
  );
  const hash = createHash("sha256");
  for (let at = 0; at < SIZE; at += 1 << 20) hash.update(await client.read(at, 1 << 20));
  await client.disconnect();
  return hash.digest("hex");
}

/** Waits for a condition, with the limits that suit these tests. */
function until(what: string, condition: () => unknown): Promise<void> {
  return poll(what, condition, { interval: 100 });
}

const runs = async (node: Node) => {
  const group = await node.group();
  return group?.owner === node.name && group.state === "running";
};

/** The paths of all keys in a JSON value, such as `.nodes[].name`. */
function keysOf(value: unknown, path = ""): string[] {
  if (Array.isArray(value)) return value.flatMap((each) => keysOf(each, `${path}[]`));
  if (typeof value !== "object" || value === null) return [];
  return Object.entries(value).flatMap(([key, each]) => [
    `${path}.${key}`,
    ...keysOf(each, `${path}.${key}`),
  ]);
}

/**
 * Checks that the status still has all released keys. They were recorded on b after a failover from
 * a, so this first causes that failover.
 */
async function checkStatusKeys(a: Node, b: Node, released: unknown): Promise<void> {
  await a.kill();
  await until("b takes over", () => runs(b));
  // Only a machine without io_uring gives a reason for its engine.
  const expected = new Set(keysOf(released).filter((key) => key !== ".volumes[].engine.why"));
  // Some keys appear only after the witness has reported the failure.
  await until("the status has all released keys", async () => {
    for (const key of keysOf(JSON.parse((await b.bascule("status", "--json")).stdout))) {
      expected.delete(key);
    }
    return expected.size === 0;
  }).catch((cause) => {
    throw new Error(`the status lacks ${[...expected].join(", ")}`, { cause });
  });
}

/** Finishes a duplicate of the off-site copy, before an agent can update the original. */
async function checkOffsite(node: Node, directory: string, kept: string): Promise<void> {
  // The archive has only whole seconds, so the image would seem to be modified by another program.
  const modified = new Date(
    JSON.parse(Deno.readTextFileSync(`${directory}/offsite/data.state`)).modifiedAt,
  );
  await Deno.utime(`${directory}/offsite/data.img`, modified, modified);
  await must(["cp", "--archive", `${directory}/offsite`, `${directory}/finished`]);
  await say(node, "offsite", "finish", "data", `${directory}/finished`, "--yes");
  assert.equal(sumOf(`${directory}/finished/data.img`), kept);
}

/** The released backup can be restored, and both kinds of copy continue from their released state. */
async function checkCopies(
  node: Node,
  directory: string,
  kept: string,
  content: string,
): Promise<void> {
  await say(node, "backup", "run", "data");
  await say(node, "backup", "verify", "data");
  for (const [number, sum] of [["1", kept], ["2", content]] as const) {
    const image = `${directory}/restored-${number}.img`;
    await say(node, "backup", "restore", "data", number, "--to", image);
    assert.equal(sumOf(image), sum);
  }
  // A scheduled update may hold the lock.
  await until(
    "the off-site copy is updated",
    async () => (await node.bascule("offsite", "run", "data")).code === 0,
  );
  assert.equal(sumOf(`${directory}/offsite/data.img`), content);
}

async function openReleased(release: string): Promise<void> {
  const content = releasedText(`${release}.sha256`)!;
  const kept = releasedText(`${release}.snapshot.sha256`);
  const status = releasedText(`${release}.status.json`);
  const names = ["serveur-a", "serveur-b", "temoin"];
  const network = await Network.create(
    names.map((name, index) => ({ name, number: index + 1, networks: [0] })),
  );
  const { directory } = network;
  const nodes: Node[] = [];
  try {
    const archive = releasedFile(`${release}.tar.xz`);
    await must(["tar", "--extract", "--file", archive, "--directory", directory]);
    const key = existsSync(`${directory}/backup.key`) ? 'key_file = "DIRECTORY/backup.key"' : "";
    const toml = (kept === null ? CONFIGURATION : WITH_COPIES).replace("BACKUP_KEY", key)
      .replaceAll("DIRECTORY", directory);
    await Deno.writeTextFile(`${directory}/bascule.toml`, toml);
    const executable = await basculeExecutable();
    for (const [index, name] of names.entries()) {
      const node = new Node(name, network, executable);
      const letter = "abc"[index];
      await Deno.rename(`${directory}/s-${letter}`, node.state);
      if (name !== "temoin") await Deno.rename(`${directory}/${letter}.img`, node.disk);
      nodes.push(node);
    }
    const [a, b] = nodes as [Node, Node, Node];
    if (kept !== null) await checkOffsite(b, directory, kept);
    for (const node of nodes) node.start();
    const isWhole = async () => (await b.volume())?.upToDate.length === 2;
    await until(
      "b serves, and a has what it missed",
      async () => await runs(b) && await isWhole(),
    );
    assert.equal(await contentAt(b), content);
    if (kept !== null) {
      for (const node of [a, b]) assert.equal(await contentAt(node, "kept"), kept);
      await checkCopies(b, directory, kept, content);
    }
    await b.bascule("move", "web", "serveur-a");
    await until("a serves", () => runs(a));
    assert.equal(await contentAt(a), content);
    // Some archives still have protocol 1. A protocol above 2 would prevent a rollback to 0.6.0.
    await until("protocol 2 is in use", async () => (await b.status())?.protocol?.inForce === 2);
    if (status !== null) await checkStatusKeys(a, b, JSON.parse(status));
  } catch (error) {
    const logs = nodes.map(({ name, log }) => `--- ${name}\n${log.slice(-3000)}`).join("\n");
    const kept = keepLogs(nodes.flatMap(({ logFiles }) => logFiles));
    throw new Error(`${errorMessage(error)}\n${logs}\n${kept}`, { cause: error });
  } finally {
    for (const node of nodes) await node.discard();
    await network.remove();
  }
}

/**
 * The data of 0.3.0 and 0.4.0 are only variants. The former has the disk formats of 0.2.0, and its
 * encrypted backup repository is in every later archive too. The latter has the same kinds of files as
 * the archive of 0.5.0, which is the newest one with cluster protocol 2.
 */
const LONG = ["e5c5532", "361059c"];

for (const release of RELEASES) {
  // Breaks when a new version cannot read, or misreads, the data of an earlier version.
  const name =
    `a cluster of ${release} that was killed while running is recovered with all its data`;
  longIf(LONG.includes(release), e2eTest)(name, ["xz"], () => openReleased(release));
}

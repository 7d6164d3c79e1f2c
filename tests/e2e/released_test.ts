/** What earlier releases stored: the folder `released` has the files of clusters that were killed at work. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { basculeExecutable } from "../executable.ts";
import { LAST_RELEASE, releasedFile, RELEASES } from "../released/releases.ts";
import { e2eTest, must, Network } from "./network.ts";
import { Node } from "./node.ts";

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

/** SHA-256 of the volume, as a client reads it. */
async function contentAt(node: Node): Promise<string> {
  const client = await node.nbd();
  const hash = createHash("sha256");
  for (let at = 0; at < SIZE; at += 1 << 20) hash.update(await client.read(at, 1 << 20));
  await client.disconnect();
  return hash.digest("hex");
}

async function until(what: string, condition: () => Promise<boolean>): Promise<void> {
  for (const deadline = performance.now() + 60_000; !await condition();) {
    assert.ok(performance.now() < deadline, `not in time: ${what}`);
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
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

/** The released status is that of b after a failover from a, so this brings about the same state. */
async function checkStatusKeys(a: Node, b: Node): Promise<void> {
  await a.kill();
  await until("b takes over", () => runs(b));
  const released = JSON.parse(Deno.readTextFileSync(releasedFile(`${LAST_RELEASE}.status.json`)));
  // Only a machine without io_uring gives a reason for its engine.
  const expected = new Set(keysOf(released).filter((key) => key !== ".volumes[].engine.why"));
  const present = new Set(keysOf(JSON.parse((await b.bascule("status", "--json")).stdout)));
  assert.deepEqual([...expected.difference(present)], []);
}

async function openReleased(release: string): Promise<void> {
  const content = Deno.readTextFileSync(releasedFile(`${release}.sha256`)).trim();
  const names = ["serveur-a", "serveur-b", "temoin"];
  const network = await Network.create(
    names.map((name, index) => ({ name, number: index + 1, networks: [0] })),
  );
  const { directory } = network;
  const nodes: Node[] = [];
  try {
    const archive = releasedFile(`${release}.tar.xz`);
    await must(["tar", "--extract", "--file", archive, "--directory", directory]);
    const toml = CONFIGURATION.replaceAll("DIRECTORY", directory);
    await Deno.writeTextFile(`${directory}/bascule.toml`, toml);
    const executable = await basculeExecutable();
    for (const [index, name] of names.entries()) {
      const node = new Node(name, network, executable);
      const letter = "abc"[index];
      await Deno.rename(`${directory}/s-${letter}`, node.state);
      if (name !== "temoin") await Deno.rename(`${directory}/${letter}.img`, node.disk);
      nodes.push(node);
    }
    for (const node of nodes) node.start();
    const [a, b] = nodes as [Node, Node, Node];
    const isWhole = async () => (await b.volume())?.upToDate.length === 2;
    await until(
      "b serves, and a has what it missed",
      async () => await runs(b) && await isWhole(),
    );
    assert.equal(await contentAt(b), content);
    await b.bascule("move", "web", "serveur-a");
    await until("a serves", () => runs(a));
    assert.equal(await contentAt(a), content);
    if (release === LAST_RELEASE) await checkStatusKeys(a, b);
  } catch (error) {
    const logs = nodes.map(({ name, log }) => `--- ${name}\n${log.slice(-3000)}`).join("\n");
    throw new Error(`${error instanceof Error ? error.message : error}\n${logs}`, {
      cause: error,
    });
  } finally {
    for (const node of nodes) await node.discard();
    await network.remove();
  }
}

for (const release of RELEASES) {
  // Breaks when an upgrade cannot read, or reads otherwise, what the program before it wrote.
  const name = `a cluster of ${release} that was killed at work: both nodes have all of it`;
  e2eTest(name, ["xz"], () => openReleased(release));
}

/** Helps tests use the snapshots of a cluster of real agents. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import type { Inventory } from "../../src/api/snapshots.ts";
import type { Cluster } from "./cluster.ts";
import { uri } from "./mounts.ts";
import { must } from "./network.ts";
import type { Node } from "./node.ts";

/** The programs that these functions run. */
export const SNAPSHOT_TOOLS = ["nbdcopy", "qemu-io"];

/** The line that {@linkcode addStores} adds to `[volumes.data]`. */
export const PATIENT = 'timeout = "16s"';

/** Gives both replicas a store, and adds lines to `[volumes.data.snapshots]`. */
export function addStores(cluster: Cluster, ...settings: string[]): void {
  cluster.reconfigure(
    ...[cluster.alpha, cluster.beta].map(({ disk }) =>
      [`disk = "${disk}"`, `disk = "${disk}", store = "${disk}.store"`] as const
    ),
    // On a busy machine, a store can delay a write for longer than the default allows.
    ["[volumes.data]", `[volumes.data]\n${PATIENT}`],
    ["[groups.web]", ["[volumes.data.snapshots]", ...settings, "[groups.web]"].join("\n")],
  );
}

/** Waits until the node knows that both stores are open. */
export function waitForStores(cluster: Cluster, node: Node): Promise<void> {
  return cluster.until("both stores are open", async () => {
    const store = (await node.volume())?.store;
    return Boolean(store?.sizeBytes && store.peer?.sizeBytes);
  });
}

/** Runs `bascule snapshot WHAT data`, which must succeed. */
export function snapshot(node: Node, what: string, ...args: string[]): Promise<string> {
  return must(node.command("snapshot", what, "data", ...args));
}

/** Expects that a command fails with this message. */
export async function refused(node: Node, command: string, message: RegExp): Promise<void> {
  const { code, stderr } = await node.bascule(...command.split(" "));
  assert.notEqual(code, 0, command);
  assert.match(stderr, message);
}

/** Each snapshot as its name followed by its nodes. */
export async function listed(node: Node): Promise<string[]> {
  const { snapshots }: Inventory = JSON.parse(await snapshot(node, "list", "--json"));
  return snapshots.map(({ name, nodes }) => [name, ...nodes].join(" "));
}

/** Fills a range of the volume, such as `0 4M`, with one byte. */
export async function fill(node: Node, byte: number, range: string): Promise<void> {
  await must(["qemu-io", "-f", "raw", "-c", `write -P ${byte} ${range}`, uri(node)]);
}

/** The export of a snapshot on a node. */
export function snapshotUri(node: Node, name: string): string {
  return `nbd+unix:///data@${name}?socket=${node.socket.replace(/\.sock$/, "@snapshots.sock")}`;
}

/** The SHA-256 of a snapshot, or of the volume itself. */
export async function digest(node: Node, name?: string): Promise<string> {
  const file = `${node.directory}/image`;
  await must(["nbdcopy", name === undefined ? uri(node) : snapshotUri(node, name), file]);
  return createHash("sha256").update(await Deno.readFile(file)).digest("hex");
}

/** Waits until a node, by default the witness, reports a problem. */
export function waitForProblem(
  cluster: Cluster,
  id: string,
  node = cluster.witness,
): Promise<void> {
  return cluster.until(
    `the problem ${id} is reported`,
    async () => JSON.stringify(await node.status()).includes(`"id":"${id}`),
  );
}

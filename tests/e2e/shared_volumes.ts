/** Sets up a cluster with a shared volume, whose third node is a data node without a replica. */
import assert from "node:assert/strict";
import { type Cluster, VIRTUAL_ADDRESS } from "./cluster.ts";
import type { Node } from "./node.ts";

const SLEEPER = '{ kind = "process", name = "app", command = ["/bin/sleep", "600"] }';

export async function startShared(cluster: Cluster, group: string, volume = ""): Promise<void> {
  cluster.reconfigure(
    ["witness = true", ""],
    ['prefer = ["alpha"]', group],
    [`"ip:${VIRTUAL_ADDRESS}/24"`, SLEEPER],
    ["[volumes.data]", `[volumes.data]\nshared = true\nprefer = ["alpha"]\n${volume}`],
  );
  await cluster.createVolumes();
  for (const node of cluster.nodes) node.start();
  await cluster.waitInSync(cluster.alpha);
}

export function waitForInstance(cluster: Cluster, node: Node): Promise<void> {
  return cluster.until(`the instance on ${node.name} is running`, async () => {
    const group = (await node.status())?.groups.find(({ name }) => name === `web@${node.name}`);
    return group?.resources.every(({ state }) => state === "running") === true;
  });
}

/** Restarts an agent in place, and checks its report. */
export async function restart(node: Node, expected = /kept running/): Promise<void> {
  const { stdout, stderr } = await node.bascule("restart");
  assert.match(stdout + stderr, expected);
}

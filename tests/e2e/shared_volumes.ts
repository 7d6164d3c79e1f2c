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

/** On a busy machine, the agent refuses a restart because its dry run is too slow. */
export function restart(cluster: Cluster, node: Node, expected = /kept running/): Promise<void> {
  return cluster.until(`the dry run on ${node.name} is fast enough`, async () => {
    const { stdout, stderr } = await node.bascule("restart");
    if (stderr.includes("did not start within")) return false;
    assert.match(stdout + stderr, expected);
    return true;
  });
}

/** Tests remote clients that send nothing while they wait for a reply. */
import assert from "node:assert/strict";
import { type Cluster, VIRTUAL_ADDRESS, withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";

const PORT = 10809;

/** A client that connects, selects the export, stays silent, and exits when the connection ends. */
const WAITER = `exec 3<>/dev/tcp/${VIRTUAL_ADDRESS}/${PORT}
printf '\\0\\0\\0\\3IHAVEOPT\\0\\0\\0\\1\\0\\0\\0\\4data' >&3
head -c 28 <&3 >/dev/null && echo connected && cat <&3`;

/** Runs `happens` while a silent client is connected, and waits for that client to exit. */
async function endsWith(cluster: Cluster, happens: () => Promise<unknown>): Promise<void> {
  const [command, ...args] = cluster.network.on("client", ["bash", "-c", WAITER]);
  let said = "";
  let ended = false;
  await cluster.until("a client is connected", async () => {
    if (said !== "") return true;
    const child = new Deno.Command(command!, { args, stdin: "null", stdout: "piped" }).spawn();
    const reader = child.stdout.getReader();
    const { value } = await reader.read();
    said = new TextDecoder().decode(value);
    const rest = (async () => {
      while (!(await reader.read()).done);
      await child.status;
      ended = true;
    })();
    if (said === "") await rest;
    return said !== "";
  });
  await happens();
  await cluster.until("the client knows that its connection is over", () => ended);
}

e2eTest(
  "a silent client is disconnected by a switchover, a power cut and a partition",
  ["bash", "nft"],
  () =>
    withCluster({
      export: (network) =>
        `{ address = "tcp://${VIRTUAL_ADDRESS}:${PORT}", tls = "none", ` +
        `allow = ["${network.address("client", 0)}"] }`,
    }, async (cluster) => {
      const { alpha, beta, network } = cluster;
      // This firewall drops a plain tickle ACK, which lies outside the window.
      const chain = "chain input { type filter hook input priority 0; ct state invalid drop; }";
      await must(network.on("client", ["nft", `table inet firewall { ${chain}; }`]));
      await cluster.start();
      // In a switchover, the connection must be closed before the address is removed.
      await endsWith(cluster, () => alpha.bascule("move", "web", "beta"));
      assert.ok(alpha.journal().some(({ text }) => text.startsWith("Cached data was flushed")));
      await cluster.waitForOwner(beta);
      await cluster.waitInSync(beta);
      // After a power cut, the old node sends nothing, so the new active node must know its
      // clients.
      await endsWith(cluster, () => beta.powerCut());
      await cluster.waitForOwner(alpha);
      await beta.powerOn();
      await cluster.waitInSync(alpha);
      // In a partition, the old node keeps running but loses the address.
      await endsWith(cluster, () => network.cut("alpha", ["beta", "witness"]));
      await cluster.waitForOwner(beta);
    }),
);

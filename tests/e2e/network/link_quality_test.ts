/** Real agents measure a link with a known loss and delay. */
import assert from "node:assert/strict";
import type { LinkStatus } from "../../../src/status/types.ts";
import { withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";
import type { Node } from "../node.ts";

const DELAY = 80;
/**
 * Drops every fifth heartbeat of each sender and delays the rest. Not every kernel has netem. Frames are
 * encrypted, but heartbeats are longer than votes. Fragments are dropped too, because they would replace
 * a long heartbeat.
 */
const RELAY = `
import dgram from "node:dgram";
const socket = dgram.createSocket("udp4");
const counts = {};
socket.on("message", (datagram, { address }) => {
  counts[address] ??= 0;
  if (datagram.toString("latin1", 0, 4) === "BSCP") return;
  if (datagram.toString("latin1", 0, 4) === "BSCL" && datagram.length > 700 && ++counts[address] % 5 === 0) return;
  setTimeout(() => socket.send(datagram, 6940, Deno.args[0]), ${DELAY});
});
socket.bind(7000);
`;
const DIVERT = "add table ip t; add chain ip t c { type filter hook prerouting priority -300; }; " +
  "add rule ip t c iifname eth1 udp dport 6940 udp dport set 7000";

async function linksTo(peer: Node, from: Node): Promise<readonly LinkStatus[]> {
  return (await from.status())?.nodes.find(({ name }) => name === peer.name)?.links ?? [];
}

e2eTest(
  "the status shows the loss and the round-trip time of each link",
  ["nft"],
  () =>
    withCluster({}, async (cluster) => {
      const { alpha, witness, network } = cluster;
      const relay = [Deno.execPath(), "eval", "--quiet", RELAY, network.address("witness", 1)];
      await must(network.on("witness", ["sh", "-c", '"$@" >/dev/null 2>&1 &', "sh", ...relay]));
      await cluster.until(
        "the relay listens",
        async () => (await must(network.on("witness", ["ss", "-lun"]))).includes(":7000"),
      );
      await must(network.on("witness", ["nft", DIVERT]));
      await cluster.start();

      const isDelayed = ([fast, slow]: readonly LinkStatus[]) =>
        Math.abs((slow?.roundTripMs ?? NaN) - (fast?.roundTripMs ?? NaN) - DELAY) < DELAY / 4;
      await cluster.until("the witness measures the delay, and a loss of one fifth", async () => {
        const links = await linksTo(alpha, witness);
        const { received = 0, loss = NaN } = links[1] ?? {};
        return received >= 30 && Math.abs(loss - 0.2) < 0.03 && isDelayed(links);
      });
      await cluster.until(
        "alpha measures the same delay",
        async () => isDelayed(await linksTo(witness, alpha)),
      );
      const others = [(await linksTo(alpha, witness))[0]!, ...await linksTo(witness, alpha)];
      // A heartbeat may be lost while an agent is still opening its links.
      for (const link of others) assert.ok(link.loss! < 0.1, JSON.stringify(link));
      assert.deepEqual((await linksTo(alpha, alpha))[0], {
        address: "udp://10.88.0.1:6940",
        up: true,
      });
    }),
);

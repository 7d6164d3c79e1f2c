/** Monitoring must not disturb the cluster that it watches. */
import assert from "node:assert/strict";
import { withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";

const STATUS = `[status]\nlisten = "0.0.0.0:6940"\nallow = ["10.88.0.100"]\n[groups.web]\n`;
/** The polling lasts for this many seconds, which is several times the lease. */
const ROUNDS = 8;
/** Does what an open page and a monitoring system do, once a second on every node. */
const BROWSER = `
for (let round = 0; round < ${ROUNDS}; round++) {
  for (const host of Deno.args) {
    for (const path of ["/", "/page.json", "/v1/status", "/metrics", "/health/groups/web"]) {
      const response = await fetch("http://" + host + ":6940" + path);
      await response.arrayBuffer();
      if (response.ok) console.log(path);
    }
  }
  await new Promise((resolve) => setTimeout(resolve, 1000));
}`;

e2eTest(
  "polling the status with the page open costs no lease and no link",
  [],
  () =>
    withCluster({ sizeMiB: 8 }, async (cluster) => {
      const { alpha, nodes, network } = cluster;
      cluster.reconfigure(["[groups.web]\n", STATUS]);
      await cluster.start();
      await cluster.until(
        "every status port is open",
        () => nodes.every(({ log }) => log.includes("The status port is listening")),
      );
      const epoch = await cluster.epoch(alpha);
      const before = nodes.map((node) => node.journal().length);

      const hosts = nodes.map(({ name }) => network.address(name, 0));
      let isOpen = true;
      const page = must(network.on("client", [Deno.execPath(), "eval", BROWSER, ...hosts]))
        .finally(() => isOpen = false);
      const [answered] = await Promise.all([
        page,
        cluster.until("the page is closed", async () => {
          for (const node of nodes) assert.ok((await node.status())?.health);
          return !isOpen;
        }),
      ]);

      assert.ok(answered.includes("/page.json\n"), answered);
      // A busy machine makes a node late now and then, so only the consequences are counted.
      const harmful = ["lease-lost", "peer-dead", "link-down", "shrink"];
      const events = nodes.flatMap((node, index) => node.journal().slice(before[index]));
      assert.deepEqual(events.filter(({ rule }) => harmful.includes(rule)), []);
      assert.equal(await cluster.epoch(alpha), epoch);
    }),
);

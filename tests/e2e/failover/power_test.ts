/** A power outage with real agents and NUT. Only `action = "wait"` is safe outside a namespace's systemd. */
import assert from "node:assert/strict";
import { NUT, Nut } from "../../agent/power/nut.ts";
import { CLIENT_ADDRESS, withCluster } from "../cluster.ts";
import { e2eTest } from "../network.ts";
import type { Node } from "../node.ts";

const summaryOf = async (node: Node, code: string) =>
  (await node.status())?.health?.problems.find((each) => each.code === code)?.summary ?? "";

e2eTest(
  "a group leaves a node on battery, the cluster shuts down, and it starts with the mains",
  NUT,
  () =>
    withCluster({}, async (cluster) => {
      const { alpha, beta, witness, network } = cluster;
      await using first = new Nut(CLIENT_ADDRESS, 3493, network.on("client", []));
      await using second = new Nut(CLIENT_ADDRESS, 3494, network.on("client", []));
      await Promise.all([first.start(), second.start()]);
      cluster.reconfigure([
        "[groups.web]",
        `[power]
        ups = { alpha = "rack@${CLIENT_ADDRESS}", beta = "rack@${CLIENT_ADDRESS}:3494" }
        user = "bascule"
        password_file = "${first.directory}/password"
        poll_interval = "200ms"
        move_after = "1s"
        unreachable_timeout = "5m"
        action = "wait"
        [groups.web]`,
      ]);
      await cluster.start();
      await cluster.until("status shows both UPSes", async () => {
        const { stdout } = await witness.bascule("status");
        return stdout.match(/^UPS rack@\S+ has mains power: 100 % charge/gm)?.length === 2;
      });

      first.set("OB DISCHRG", 80, 1200);
      await cluster.waitForOwner(beta);
      await cluster.waitInSync(beta);
      assert.equal(
        await summaryOf(witness, "on-battery"),
        `UPS rack@${CLIENT_ADDRESS} of alpha is on battery: 80 % charge, 20 min 00 s left.`,
      );
      await cluster.until("beta logs the reason for the move", () =>
        /moved from alpha to beta because alpha is on battery/.test(beta.log));

      second.set("OB DISCHRG", 15, 600);
      for (const node of [alpha, beta]) {
        const waits = () =>
          node.journal().some(({ rule }) => rule === "awaiting-mains");
        await cluster.until(`${node.name} waits for the mains`, waits);
        await cluster.until(`status on ${node.name} reports the wait`, async () =>
          /is waiting for mains power on UPS/.test((await node.bascule("status")).stderr));
        assert.doesNotMatch(node.log, /cret/);
      }
      assert.ok(await cluster.sameData());

      second.set("OL CHRG", 15, 600);
      await cluster.waitForOwner(beta);
      first.set("OL CHRG", 80, 1200);
      await cluster.waitInSync(beta);
      await first.stop("upsd");
      await cluster.until(
        "the missing upsd is a warning",
        async () =>
          /^alpha cannot read UPS/.test(await summaryOf(witness, "ups-unreadable")),
      );
    }),
);

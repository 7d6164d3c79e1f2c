/** The dashboard of a real cluster in Chromium, through a failover and a resync. */
import assert from "node:assert/strict";
import { shown } from "../../status/dashboard/browser.ts";
import { until, withSite } from "../../status/dashboard/cluster.ts";
import { e2eTest } from "../network.ts";

e2eTest(
  "the witness's dashboard follows the other nodes through a failover",
  ["chromium"],
  () =>
    withSite(async ({ node1, witness, open, url }) => {
      const page = await open(url(witness));
      await shown(page, "#verdict.good", "Failover is untested for web");
      await shown(page, ".node.active", /node1.*ACTIVE.*web/);
      await shown(page, ".replication.good", "data: in sync");
      // Only node1 knows the states of its resources and its I/O.
      await shown(page, '#groups [data-key="node1"] .resources li', "process:app running");
      const client = await node1.nbd();
      await until("the graph has the writes of node1", async () => {
        await client.write(0, new Uint8Array(4096));
        return /^Write [1-9]/.test(await page.locator("figcaption p").first().innerText());
      }).finally(() => client.disconnect());

      await node1.powerCut();
      await shown(page, ".node.active", /node2.*ACTIVE.*web/);
      await shown(page, "#verdict.warning", "Failover is not possible for web");
      await shown(page, ".problem h2", "node1");
      await shown(page, ".incident h3", /Group web moved from node1 to node2 because/);
      await shown(page, ".phases", /Slowest phase of web.*failure detection.*process:app on node2/);
      await shown(page, ".caveat", /Events of node1 after .* may be missing/);
      await shown(page, ".replication.broken", "data: not connected");

      await node1.powerOn();
      await shown(page, "#verdict.good", "OK");
      await shown(page, ".incident", /resolved after .*Group web moved/);
      assert.equal(await witness.stop(), 0);
      await shown(page, "#stale", /NO RESPONSE.*Try node1 or node2/);
    }),
);

e2eTest("the witness shows the output of a failed service, and its dashboard only the exit code", [
  "chromium",
], () =>
  withSite(async ({ node1, witness, open, url, script }) => {
    const [cause, last] = ["[emerg] unknown directive misspelled", "giving up"];
    Deno.writeTextFileSync(script, `echo "$$ ${cause}"; echo ${last}; exit 1\n`);
    await node1.bascule("restart", "web");
    const page = await open(url(witness));
    await shown(page, ".problem h2", /^Group web has failed on node1 and node2\.$/);
    await shown(page, ".incident", /Group web failed on node/);
    await shown(page, ".problem", "On node1: process:app (exit code 1)");
    const html = await page.content();
    assert.deepEqual([html.includes(cause), html.includes(last)], [false, false]);
    for (const command of ["status", "health"]) {
      const { stdout } = await witness.bascule(command);
      assert.equal(stdout.split(cause).length, 2, stdout);
    }
  }));

e2eTest("the dashboard and the metrics show a scrub, its coverage and its repairs", [
  "chromium",
], () =>
  withSite(async ({ node1, witness, open, url }) => {
    const page = await open(url(witness));
    await shown(page, ".replication.good", "data: in sync");
    await shown(page, "#cluster", "node1: not scrubbed yet");
    await node1.bascule("volume", "verify", "data");
    await shown(page, "#cluster", /node1: scrubbed [^,]* ago, checksums cover 100 %/);
    using disk = Deno.openSync(node1.disk, { write: true });
    disk.writeSync(Uint8Array.of(1));
    await node1.bascule("volume", "verify", "data");
    await shown(page, "#cluster", "node1: 0 read errors, 1 corrupt block, 1 block repaired");
    await shown(page, ".problem h2", "node1");
    const own = await open(url(node1));
    const metrics = await own.evaluate(async () => (await fetch("/metrics")).text());
    assert.match(metrics, /^bascule_volume_last_scrub_timestamp_seconds\S+ [1-9]/m);
    assert.match(metrics, /^bascule_volume_checksummed_bytes\S+ 4194304$/m);
    assert.match(metrics, /^bascule_volume_repaired_blocks_total\S+ 1$/m);
  }, "4MiB"));

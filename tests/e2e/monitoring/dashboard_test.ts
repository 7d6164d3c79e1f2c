/** The dashboards of a real cluster through failures, read in Chromium on a client machine. */
import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import { long } from "../../long.ts";
import { releasedExecutable } from "../../released/releases.ts";
import { shown } from "../../status/dashboard/browser.ts";
import { type Site, until, withSite } from "../../status/dashboard/cluster.ts";
import { e2eTest, must } from "../network.ts";
import type { Node } from "../node.ts";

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
      await shown(
        page,
        ".outage",
        /Group web was down for [\d.]+ s.*Failover from node1 to node2, because/,
      );
      await shown(page, ".phases", /Slowest phase of web.*failure detection.*process:app on node2/);
      await shown(page, ".caveat", /Events of node1 after .* may be missing/);
      await shown(page, ".replication.broken", "data: not connected");

      await node1.powerOn();
      await shown(page, "#verdict.good", "OK");
      await shown(page, ".incident", /resolved.*Failover from node1.*node1 was unreachable for/);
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
    await shown(page, ".outage.error", /ongoing.*Group web has been down for.*failed on node/);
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
  }, { size: "4MiB" }));

function siteTest(name: string, body: (site: Site) => Promise<void>): void {
  long(e2eTest)(name, ["chromium", "python3"], () => withSite(body, { hasEndpoint: true }));
}

function texts(page: Page, selector: string): Promise<string[]> {
  return page.locator(selector).allTextContents();
}

function isHealthy(node: Node): Promise<void> {
  return until("the cluster is OK", async () => (await node.status())?.health?.verdict === "OK");
}

async function powerOn(node: Node): Promise<void> {
  // A real boot empties /run.
  await Deno.remove(`${node.directory}/run`, { recursive: true });
  await node.powerOn();
}

siteTest("the dashboard lists every outage, and leads to the older ones", async (site) => {
  const { node1, node2, witness, network, open, url } = site;
  const page = await open(url(witness), { timezoneId: "Asia/Shanghai" });
  await must(node1.command("stop", "web"));
  await shown(page, ".outage", /ongoing.*has been down for ([3-9]|\d\d)\.\d s/);
  await must(node1.command("start", "web"));
  for (let move = 0; move < 10; move++) {
    await isHealthy(witness);
    await must(node1.command("move", "web", move % 2 === 0 ? "node2" : "node1"));
  }
  await isHealthy(witness);
  await must(node1.command("restart"));
  await isHealthy(node1);
  assert.deepEqual((await texts(page, "time")).filter((text) => !text.endsWith(" UTC")), []);
  await page.getByRole("link", { name: /^Show \d+ older entr/ }).click();
  await shown(page, "h1", "all outages and events");
  const outages = await texts(page, ".outage");
  assert.equal(outages.filter((text) => text.includes("Switchover from")).length, 10);
  // The first request after the first start may be refused, because the service is not listening yet.
  const isEarly = /because the requests to its endpoint failed/.test(outages.at(-1)!);
  assert.match(outages.at(isEarly ? -2 : -1)!, /planned.*an administrator stopped it/);
  assert.deepEqual(outages.filter((text) => /agent on node1 restarted/.test(text)), []);
  await page.getByRole("link", { name: "Show the present state" }).click();

  // A service that hangs is noticed only by the requests to its endpoint.
  const pid = (await network.pids("node1")).find((each) =>
    Deno.readTextFileSync(`/proc/${each}/cmdline`).startsWith("/usr/bin/python3")
  )!;
  Deno.kill(pid, "SIGSTOP");
  await shown(page, ".outage", /ongoing.*the requests to its endpoint failed/);
  await shown(page, ".node.error", /node1.*not serving/);
  Deno.kill(pid, "SIGCONT");
  await shown(page, ".outage", /resolved.*the requests to its endpoint failed/);

  await must(node2.command("maintenance", "on"));
  await shown(page, ".problem", "maintenance (planned)");
  Deno.kill(pid, "SIGKILL");
  await shown(page, ".outage", /ongoing.*process:app failed on node1 in maintenance mode/);
  await shown(page, ".group.error", "not serving");
  assert.equal(await page.locator(".node.active.good, .group.good").count(), 0);
  await must(node2.command("maintenance", "off"));
  await shown(page, ".outage", /resolved.*in maintenance mode/);
});

siteTest("the dashboards of all nodes blame the node whose cables are unplugged", async (site) => {
  const { node1, node2, witness, network, open, url } = site;
  const page = await open(url(witness));
  await network.plug("node2", false, [1]);
  for (const node of [node2, node1]) {
    await page.locator("#groups a", { hasText: node.name }).click();
    await shown(page, "#verdict", `Reported by ${node.name}`);
    await shown(page, ".problem h2", "Heartbeat link 1 is down at node2");
    await shown(page, '#groups [data-key="node2"] h3', "1 of 2 links up");
    assert.deepEqual(await texts(page, ".link.error title"), ["udp://10.88.1.2:6940"]);
    assert.match(await must(node.command("status")), /node1 .* 2 of 2 up\nnode2 .* 1 of 2 up/);
  }
  await network.plug("node2", true);
  await isHealthy(node1);

  // The client still reaches the active node, which has lost the other nodes.
  await network.cut("node1", ["node2", "witness"]);
  await shown(page, "#verdict", "node1 has no quorum, and cannot tell whether web is serving");
  await shown(page, ".outage h3", "node1 cannot tell whether group web is serving");
  await shown(page, ".node", /node2.*not heard.*by node1/);
  assert.match((await texts(page, ".remedy h3"))[0]!, /^Check the network of node1 first/);
  await until("node2 serves", async () => {
    const group = await node2.group();
    return group?.owner === "node2" && group.state === "running";
  });
  await network.heal("node1", ["node2", "witness"]);
  await isHealthy(node1);
  const accounts = new Set<string>();
  for (const node of [node2, witness, node1]) {
    await page.locator("#groups a", { hasText: node.name }).click();
    await shown(page, "#verdict", `Reported by ${node.name}`);
    await shown(page, ".outage", /Failover from node1 to node2.*node1 was unreachable for/);
    await shown(page, ".group", /Last failover at .*, from node1 to node2/);
    assert.doesNotMatch(
      (await texts(page, ".incident > :is(h3, ul)")).join(),
      /(2|ss) was unreach/,
    );
    accounts.add((await texts(page, ".outage:has-text('Failover from') h3")).join());
  }
  assert.equal(accounts.size, 1, [...accounts].join("\n"));
});

siteTest("the dashboard states an outage in which no data node was running", async (site) => {
  const { node1, node2, witness, open, url } = site;
  const page = await open(url(witness));
  await node2.powerCut();
  await shown(page, ".incident", "node2 is unreachable");
  await node1.powerCut();
  const cutAt = Date.now();
  await shown(page, ".outage h3", "witness cannot tell whether group web is serving");
  await shown(page, "#groups", /node1.*last heartbeat ([7-9]|\d\d)\S* s ago/);
  for (const node of [node1, node2]) await powerOn(node);
  await shown(page, ".outage.error", /resolved.*was down for [\d.]+ s.*node1 stopped responding/);
  const began = await page.locator(".outage:has-text('stopped responding') > p time")
    .getAttribute("datetime");
  assert.ok(Math.abs(Date.parse(began!) - cutAt) < 3000, `${began} is not the time of the cut`);

  await isHealthy(witness);
  await Promise.all([node1, node2, witness].map((node) => node.kill()));
  for (const node of [node1, node2, witness]) await node.powerCut();
  await shown(page, "#stale", "NO RESPONSE");
  for (const node of [node1, node2, witness]) await powerOn(node);
  await shown(page, ".outage", /resolved.*down for an unknown time.*no other node observed it/);

  // A page that is loaded while the agent hangs must recover without a reload.
  witness.pause();
  // The status port still answers from its cache for a moment.
  await shown(page, "#stale", "The agent has not answered");
  await page.reload();
  await shown(page, "#stale", "This page keeps trying");
  witness.resume();
  await shown(page, "#verdict", "Reported by witness");
  await page.locator("#stale").waitFor({ state: "hidden" });
});

/** Collects the texts of the problems that the nodes report until a condition holds. */
async function problemsUntil(nodes: readonly Node[], condition: () => unknown): Promise<string> {
  const texts = new Set<string>();
  await until("the nodes have noticed the change", async () => {
    for (const document of await Promise.all(nodes.map((node) => node.status()))) {
      for (const it of document?.health?.problems ?? []) {
        texts.add(`${it.summary} ${it.consequence}`);
      }
    }
    return await condition();
  });
  return [...texts].join("\n");
}

siteTest("the dashboard follows an upgrade, a failover and a rollback", async (site) => {
  const { node1, node2, witness, open, url } = site;
  const [current, released] = [node1.executable, await releasedExecutable()];
  const install = async (node: Node, executable: string) => {
    assert.equal(await node.stop(), 0);
    const logged = node.log.length;
    node.executable = executable;
    node.start();
    await until("the port listens", () => node.log.includes("status port is listening", logged));
    await isHealthy(node);
    await isHealthy(node2);
  };
  const serves = async (node: Node) => {
    const group = await node.group();
    return group?.owner === node.name && group.state === "running";
  };
  await install(witness, released);
  await install(node1, released);
  await must(node2.command("move", "web", "node1"));
  await isHealthy(node2);
  const page = await open(url(node2));
  await node1.powerCut();
  assert.doesNotMatch(await problemsUntil([node2], () => serves(node2)), /still receives/);
  const failover = /was down for [\d.]+ s.*Failover from node1 to node2, because node1 stopped/;
  await shown(page, ".outage", failover);
  await powerOn(node1);
  await isHealthy(node2);
  await install(node1, current);
  await page.goto(url(node1));
  await shown(page, ".outage", failover);
  await shown(page, ".group", /Last failover at .*, from node1 to node2/);

  await install(node2, released);
  await page.goto(`${url(node1)}timeline`);
  const moves = (await texts(page, ".outage")).join().match(/[FS]\w+over from \w+ to \w+/g);
  assert.deepEqual(moves, [
    "Switchover from node2 to node1",
    "Failover from node1 to node2",
    "Switchover from node2 to node1",
    "Switchover from node1 to node2",
  ]);
  await page.goto(url(node2));
  await shown(page, ".node.active", /node1.*ACTIVE.*web/);
});

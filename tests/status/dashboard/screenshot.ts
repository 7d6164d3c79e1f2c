/**
 * `deno task screenshot [DIRECTORY]` regenerates the picture in the README from a real cluster that
 * has just had a failover. It needs root and Chromium, and takes two minutes. It fails if the load of
 * the machine has caused a warning, which would mislead the reader.
 *
 * With a directory, it saves pictures of every stage in both sizes and themes there instead.
 */
import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import { sleep } from "../../../src/os/process/timers.ts";
import { ROOT } from "../../../tools/source_tree.ts";
import type { Node } from "../../e2e/node.ts";
import { shown } from "./browser.ts";
import { until, withSite } from "./cluster.ts";

const BLOCK = 256 * 1024;
const BLOCKS = 512;
/** The problems of a cluster that has lost one data node. */
const EXPECTED = new Set(["node-unreachable"]);
const [directory] = Deno.args;

/** Reads and writes at a varying rate, so that the graphs have something to show. */
async function load(node: Node, seconds: number): Promise<void> {
  await until(`${node.name} is active`, async () => {
    const group = await node.group();
    return group?.owner === node.name && group.state === "running";
  });
  const client = await node.nbd();
  const data = new Uint8Array(BLOCK).fill(1 + Math.floor(255 * Math.random()));
  const end = performance.now() + 1000 * seconds;
  for (let block = 0; performance.now() < end; block++) {
    await client.write(block % BLOCKS * BLOCK, data);
    if (block % 3 === 0) await client.read(block % BLOCKS * BLOCK, BLOCK);
    const pause = 40 + 15 * Math.sin(performance.now() / 5000);
    await sleep(pause);
  }
  await client.disconnect();
}

async function saveVariants(page: Page, stage: string): Promise<void> {
  if (directory === undefined) return;
  for (const width of [375, 1400]) {
    await page.setViewportSize({ width, height: 900 });
    for (const colorScheme of ["dark", "light"] as const) {
      await page.emulateMedia({ colorScheme });
      const path = `${directory}/${stage}-${width}-${colorScheme}.png`;
      await page.screenshot({ path, fullPage: true });
    }
  }
}

await withSite(async ({ node1, node2, witness, open, url }) => {
  const page = await open(url(witness));
  await load(node1, 50);
  await saveVariants(page, "healthy");
  await node1.powerCut();
  await load(node2, 30);
  if (directory === undefined) {
    await shown(page, ".outage", "Failover from node1 to node2");
    const { problems } = (await witness.status())!.health!;
    assert.deepEqual(problems.map(({ code }) => code).filter((code) => !EXPECTED.has(code)), []);
    assert.equal(await page.locator(".incident.warning, .incident.error").count(), 1);
    await page.screenshot({ path: `${ROOT}/docs/images/dashboard.png` });
    return;
  }
  await saveVariants(page, "degraded");
  // A real boot empties /run.
  await Deno.remove(`${node1.directory}/run`, { recursive: true });
  await node1.powerOn();
  await shown(page, ".walk", "resync to node1");
  await load(node2, 15);
  await saveVariants(page, "resync");
  await node2.powerCut();
  await shown(page, "#verdict", "DOWN");
  await page.locator("summary").first().click();
  await saveVariants(page, "down");
  await witness.powerCut();
  await shown(page, "#stale", "NO RESPONSE");
  await saveVariants(page, "no-contact");
});

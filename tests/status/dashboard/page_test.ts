/** The dashboard in Chromium, served by the real status port from documents that the test controls. */
import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import { spawnConfinedJob } from "../../../src/resource/process/job.ts";
import type { Problem } from "../../../src/status/health_types.ts";
import type { MergedEvent } from "../../../src/status/timeline/types.ts";
import type { StatusDocument } from "../../../src/status/types.ts";
import { StatusPort } from "../../../src/status/web/port.ts";
import { testWith } from "../../needs.ts";
import { freePort } from "../../ports.ts";
import { DOCUMENT, exchangeOf, PROGRAM } from "../fixtures.ts";
import { type Open, shown, withBrowser } from "./browser.ts";

const HOSTILE = `</script></title><img src="//example.net/x" onerror="alert(1)">&amp;'` +
  "W".repeat(200);
const COMMAND = `bascule cleanup '${HOSTILE}'`;

function problem(id: string): Problem {
  const steps = [{ node: HOSTILE, text: HOSTILE, command: COMMAND }];
  return {
    id: `${id} ${HOSTILE}`,
    code: id,
    severity: "critical",
    subject: { kind: "group", name: HOSTILE },
    since: new Date().toISOString(),
    summary: `${id} ${HOSTILE}`,
    details: [HOSTILE],
    consequence: HOSTILE,
    remedies: [{ text: HOSTILE, destroys: HOSTILE, steps }],
  };
}

/** A document in which every name and message is hostile and too long for a line. */
function hostile(...problems: string[]): StatusDocument {
  const text = JSON.stringify(DOCUMENT).replace(
    /node2|\bweb\b|\bdata\b(?<!"role":"data)|no candidate is online|192\.0\.2\.3/g,
    (word) => JSON.stringify(`${HOSTILE}${word}`).slice(1, -1),
  );
  const health = { verdict: "DOWN", problems: problems.map(problem), failover: [] } as const;
  return { ...JSON.parse(text), health };
}

function event(id: number): MergedEvent {
  const time = new Date(Date.now() - 600_000 + id * 60_000).toISOString();
  const known = { [HOSTILE]: HOSTILE };
  return {
    id,
    time,
    level: "error",
    rule: "disk-failed",
    node: HOSTILE,
    group: "web",
    text: HOSTILE,
    known,
  };
}

/** A fake agent that provides only what the status port needs. */
class Agent {
  document = hostile("first");
  readonly events = [event(1)];
  readonly #port = freePort();
  readonly url = `http://node1:${this.#port}/`;
  #listening = Promise.withResolvers<void>();
  readonly #served = new StatusPort({
    status: () => this.document,
    exchange: exchangeOf(this.events),
    note: () => this.#listening.resolve(),
  }, () => spawnConfinedJob("status", PROGRAM));

  start(): Promise<void> {
    this.#listening = Promise.withResolvers();
    const status = { listen: "", host: "127.0.0.1", port: this.#port, allow: [], names: ["node1"] };
    this.#served.follow({ status, nodes: [], volumes: [] });
    return this.#listening.promise;
  }

  stop(): Promise<void> {
    return this.#served.close();
  }
}

async function staysText(page: Page): Promise<void> {
  assert.equal(await page.locator("img, main script").count(), 0);
  assert.equal(await page.locator("code").first().textContent(), COMMAND);
  assert.equal(await page.locator(".incident h3").first().textContent(), `web: ${HOSTILE}`);
  assert.match(await page.title(), /^\(\d\) <\/script><\/title><img /);
}

async function fitsEveryScreen(page: Page): Promise<void> {
  const backgrounds = new Set<unknown>();
  for (const [width, colorScheme] of [[375, "dark"], [800, "light"], [1400, "light"]] as const) {
    await page.setViewportSize({ width, height: 800 });
    await page.emulateMedia({ colorScheme });
    // The graphs follow a new width one frame later.
    await page.evaluate("new Promise((done) => requestAnimationFrame(() => setTimeout(done)))");
    assert.equal(await page.evaluate("document.documentElement.scrollWidth"), width);
    backgrounds.add(await page.evaluate("getComputedStyle(document.body).backgroundColor"));
  }
  assert.equal(backgrounds.size, 2);
}

async function leadsWithRemedyOnPhone(page: Page, agent: Agent): Promise<void> {
  const steps = [
    {
      node: "node1",
      text: "Read the output of the resource, and fix the cause.",
      command: "bascule logs web",
    },
    { node: "node1", text: "Clear the failures.", command: "bascule cleanup web" },
  ];
  const failed = {
    ...problem("group-failed"),
    summary: "Group web has failed on node1 and node2.",
    details: Array(20).fill("nginx: [emerg] bind() to 0.0.0.0:80 failed (98: Address in use)"),
    remedies: [{
      text: "Repair the resource, and let the group start again.",
      destroys: null,
      steps,
    }],
  };
  const problems = [{ ...problem("first"), remedies: [] }, failed, problem("last")];
  const health = { verdict: "DOWN", problems, failover: [] } as const;
  const before = agent.document;
  agent.document = { ...DOCUMENT, health };
  // This is what the bars of a browser leave of a small phone's screen.
  const screen = { width: 360, height: 550 };
  await page.setViewportSize(screen);
  await shown(page, ".problem h2", failed.summary);
  await page.evaluate("scrollTo(0, 0)");
  for (const selector of ["#verdict", ".problem:has(.remedy) h2", ".remedy"]) {
    const { y, height } = (await page.locator(selector).first().boundingBox())!;
    assert.ok(y >= 0 && y + height <= screen.height, `${selector} ends at ${y + height}`);
  }
  agent.document = before;
}

/** Presses Tab until the element has the focus. */
async function tabTo(page: Page, selector: string): Promise<void> {
  for (let presses = 0; await page.locator(`${selector}:focus-visible`).count() === 0; presses++) {
    assert.ok(presses < 20, `${selector} cannot be reached with the keyboard`);
    await page.keyboard.press("Tab");
  }
}

async function worksByKeyboard(page: Page): Promise<void> {
  assert.equal(await page.evaluate("navigator.clipboard"), undefined);
  await tabTo(page, ".command button");
  // The confirmation disappears after 3 s, so the page records it.
  await page.evaluate(`new MutationObserver(([{ target }]) => {
    if (target.checkVisibility()) target.dataset.shown ??= target.textContent;
  }).observe(document.getElementById("copied"), { childList: true })`);
  await page.keyboard.press("Enter");
  assert.equal(
    await page.locator("#copied[data-shown]").getAttribute("data-shown"),
    "Command copied",
  );
  await page.evaluate("document.body.appendChild(document.createElement('textarea')).focus()");
  await page.keyboard.press("Control+V");
  assert.equal(await page.locator("textarea").inputValue(), COMMAND);
  await page.evaluate("document.querySelector('textarea').remove()");
  await page.locator(".command button").focus();
  await page.locator(".graph canvas").first().waitFor();
  await tabTo(page, ".graph");
  await page.keyboard.press("End");
  await shown(page, ".graph output", / ago: Write .*, Read /);
  const title = (await page.locator("figure h2").first().boundingBox())!;
  const readout = (await page.locator(".graph output").first().boundingBox())!;
  assert.ok(readout.y >= title.y + title.height, "the readout covers the title of its graph");
  await tabTo(page, "summary");
  await page.keyboard.press("Enter");
  await page.locator(".events li").waitFor();
}

async function updatesInPlace(page: Page, agent: Agent): Promise<void> {
  agent.document = hostile("second", "first");
  agent.events.push(event(2));
  await shown(page, ".problem h2", "second");
  await page.locator(".incident").nth(1).waitFor();
  assert.equal(await page.locator(".incident:last-child [open] summary:focus").count(), 1);
  assert.equal(await page.locator(".graph canvas").count(), 3);
  agent.document = { ...agent.document, nodes: agent.document.nodes.toReversed() };
  await shown(page, "#groups article:last-child h3", "node1");
}

async function reportsLostContact(page: Page, agent: Agent): Promise<void> {
  await agent.stop();
  await shown(page, "#stale", /NO RESPONSE.*has not answered for \d+ s/);
  assert.equal(await page.title(), "NO RESPONSE");
  assert.equal(await page.locator("#verdict > strong").isVisible(), false);
  await agent.start();
  await page.locator("#stale").waitFor({ state: "hidden" });
  assert.match(await page.title(), /DOWN$/);
}

async function worksBehindProxy(open: Open, agent: Agent): Promise<void> {
  const page = await open(`${agent.url}health`);
  await page.route("**/cluster/**", (route) => {
    return route.continue({ url: route.request().url().replace("/cluster/", "/") });
  });
  const asked = ["page", "history"].map((name) => page.waitForRequest(`**/cluster/${name}.json`));
  await page.goto(`${agent.url}cluster/`);
  await Promise.all(asked);
  // An agent that was upgraded reports another build.
  await page.route("**/page.json", (route) => route.fulfill({ json: { build: "other" } }));
  await page.waitForEvent("load");
  await page.close();
}

testWith("chromium")("the dashboard in a browser", async (t) => {
  const agent = new Agent();
  await agent.start();
  await withBrowser(async (open) => {
    const page = await open(agent.url);
    await t.step("hostile text stays text", () => staysText(page));
    await t.step("everything works by keyboard, over plain HTTP", () => worksByKeyboard(page));
    await t.step("an update keeps the focus and open incidents", () => updatesInPlace(page, agent));
    await t.step("hostile text in an update stays text", () => staysText(page));
    await t.step("it fits every screen, in both themes", () => fitsEveryScreen(page));
    await t.step("a phone shows the first remedy", () => leadsWithRemedyOnPhone(page, agent));
    await t.step("it reports lost contact, and recovers", () => reportsLostContact(page, agent));
    await page.close();
    await t.step("it works below a path, and reloads", () => worksBehindProxy(open, agent));
    await t.step("it is complete without JavaScript", async () => {
      await staysText(await open(agent.url, { javaScriptEnabled: false }));
    });
  }).finally(() => agent.stop());
});

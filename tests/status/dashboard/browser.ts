/** Opens the dashboard in the machine's Chromium, and checks what must hold for every page. */
import assert from "node:assert/strict";
import { type BrowserContextOptions, chromium, type Page } from "playwright-core";

/** The longest wait for anything in the browser, in milliseconds. */
const TIMEOUT_MS = 90_000;

/** Opens a page. The default is a light desktop screen. */
export type Open = (url: string, options?: BrowserContextOptions) => Promise<Page>;

/**
 * Runs `body` with a browser, and fails if a page had a script error, violated its
 * Content-Security-Policy or requested anything from another origin.
 *
 * @param enter the command prefix that runs a program on the client's machine
 */
export async function withBrowser(
  body: (open: Open) => Promise<void>,
  enter: readonly string[] = [],
): Promise<void> {
  const directory = await Deno.makeTempDir({ prefix: "bascule-browser-" });
  const executablePath = `${directory}/chromium`;
  const script = `#!/bin/sh\nexec ${enter.join(" ")} chromium "$@"\n`;
  await Deno.writeTextFile(executablePath, script, { mode: 0o755 });
  const faults: string[] = [];
  try {
    // A page at "node1" is not a secure context, as on a real network. No other name is resolved.
    const names = "MAP node1 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 10.88.*, EXCLUDE 127.0.0.1";
    const args = [
      `--host-resolver-rules=${names}`,
      "--no-proxy-server",
      "--disable-gpu",
      "--disable-lcd-text",
    ];
    await using browser = await chromium.launch({ executablePath, args, timeout: TIMEOUT_MS });
    await body(async (url, options) => {
      const page = await browser.newPage({ viewport: { width: 1400, height: 900 }, ...options });
      page.setDefaultTimeout(TIMEOUT_MS);
      page.on("pageerror", (error) => faults.push(`script error: ${error.stack}`));
      page.on("dialog", (dialog) => faults.push(`dialog: ${dialog.message()}`));
      page.on("console", (message) => {
        if (/Content Security Policy|Trusted/i.test(message.text())) faults.push(message.text());
      });
      const visited = new Set([new URL(url).origin]);
      page.on("request", (request) => {
        const { origin, protocol } = new URL(request.url());
        // The reader may follow a link to another node.
        if (request.isNavigationRequest()) visited.add(origin);
        if (protocol !== "data:" && !visited.has(origin)) faults.push(request.url());
      });
      await page.goto(url);
      return page;
    });
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
  assert.deepEqual(faults, []);
}

/** Waits until an element that matches the selector contains the text. */
export function shown(page: Page, selector: string, hasText: string | RegExp): Promise<void> {
  return page.locator(selector, { hasText }).first().waitFor();
}

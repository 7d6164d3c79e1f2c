/**
 * The dashboard as one self-contained HTML document. It includes the current status, so it also
 * works without JavaScript. The scripts in `browser/` then keep it current and draw the graphs.
 *
 * Only the status port's process imports this file, so no command has to load it.
 *
 * @module
 */

import { createHash } from "node:crypto";
import plotScript from "uplot/dist/uPlot.iife.min.js" with { type: "text" };
import plotStyle from "uplot/dist/uPlot.min.css" with { type: "text" };
import copyScript from "./browser/copy.js" with { type: "text" };
import graphsScript from "./browser/graphs.js" with { type: "text" };
import refreshScript from "./browser/refresh.js" with { type: "text" };
import sectionsStyle from "./browser/sections.css" with { type: "text" };
import themeStyle from "./browser/theme.css" with { type: "text" };
import type { View } from "./dashboard/view.ts";
import { escapeHtml, toHtml } from "./tree.ts";

const STYLE = [plotStyle, themeStyle, sectionsStyle].join("\n");
const PLOT = `/*! uPlot: Copyright (c) 2022 Leon Sorokin, MIT License */\n${plotScript}`;
const MODULES = [refreshScript, copyScript, graphsScript];

/** Allows nothing but the page's own style and scripts, whatever a text in the page contains. */
export const PAGE_POLICY = [
  "default-src 'none'",
  `style-src '${hashOf(STYLE)}'`,
  `script-src ${[PLOT, ...MODULES].map((script) => `'${hashOf(script)}'`).join(" ")}`,
  "connect-src 'self'",
  "img-src data:",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
].join("; ");

/** Identifies the style and the scripts. An open page reloads when the agent reports another. */
export const PAGE_BUILD: string = createHash("sha256").update(PAGE_POLICY).digest("hex").slice(
  0,
  12,
);

/** Renders the page that keeps itself current. Without a view, it waits for the agent to respond. */
export function pageHtml(content: View | null): string {
  const silence = content === null ? "The agent is not responding. This page keeps trying." : "";
  const head = '<noscript><meta http-equiv="refresh" content="5"></noscript>';
  const body = `<div id="stale" class="error"${silence ? "" : " hidden"}>\
<strong role="alert">NO RESPONSE</strong><p>${silence}</p><p></p></div>
${content === null ? "<main></main>" : toHtml(content.view)}
<p id="copied" role="status"></p>
<script>${PLOT}</script>
${MODULES.map((script) => `<script type="module">${script}</script>`).join("\n")}`;
  return documentHtml(content?.title ?? "NO RESPONSE", head, body);
}

/** Renders a page without scripts. */
export function fixedPageHtml({ title, view }: View): string {
  return documentHtml(title, "", toHtml(view));
}

function documentHtml(title: string, head: string, body: string): string {
  return `<!doctype html>
<html lang="en" data-build="${PAGE_BUILD}">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
${head}
<title>${escapeHtml(title)}</title>
<link rel="icon" href="data:,">
<style>${STYLE}</style>
</head>
<body>
${body}
</body>
</html>
`;
}

function hashOf(text: string): string {
  return `sha256-${createHash("sha256").update(text).digest("base64")}`;
}

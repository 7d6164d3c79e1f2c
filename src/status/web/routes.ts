/**
 * The routes of the status port: the dashboard, the health checks, the metrics and the status
 * document. All of them are read-only. They are described in docs/reference/api.md.
 *
 * @module
 */

import { METRICS_TYPE, metricsText } from "../metrics/text.ts";
import type { Dashboard } from "./dashboard/model.ts";
import { viewOf, wholeTimeline } from "./dashboard/view.ts";
import { groupHealth, type Health, nodeHealth, syncHealth } from "./health.ts";
import { fixedPageHtml, PAGE_BUILD, PAGE_POLICY, pageHtml } from "./page.ts";
import { plain, type Reply } from "./server.ts";
import { groupNamedOn } from "../../config/constraints/instances.ts";

/** Returns the response for a request path. */
export function answerTo(path: string, dashboard: Dashboard): Reply {
  const { document } = dashboard;
  const { groups, volumes, node } = document;
  switch (path) {
    case "/":
      return html(pageHtml(viewOf(dashboard)));
    case "/timeline":
      return html(fixedPageHtml(wholeTimeline(dashboard)));
    case "/page.json":
      return json({ ...viewOf(dashboard), build: PAGE_BUILD });
    case "/history.json":
      return json(dashboard.series);
    case "/v1/status":
      return json(document);
    case "/metrics":
      return { status: 200, type: METRICS_TYPE, body: metricsText(document) };
    case "/health":
      return health(nodeHealth(document));
    case "/health/volumes":
      return health(syncHealth(volumes, node, document.health?.problems));
  }
  const [, kind, name] = /^\/health\/(groups|volumes)\/([^/]+)$/.exec(path) ?? [];
  if (kind === "groups") {
    const group = groupNamedOn(groups, name!, node);
    return group === undefined ? absent("group", name, groups) : health(groupHealth(group, node));
  }
  if (kind === "volumes") {
    const volume = volumes.find((each) => each.name === name);
    return volume === undefined
      ? absent("volume", name, volumes)
      : health(syncHealth([volume], node, document.health?.problems));
  }
  return plain(
    404,
    "unknown path. The available paths are /, /health, /health/groups/NAME, /health/volumes, " +
      "/health/volumes/NAME, /metrics and /v1/status",
  );
}

/** Returns the response while the agent does not answer. The dashboard retries automatically. */
export function answerWithoutAgent(path: string): Reply {
  if (path === "/") return { ...html(pageHtml(null)), status: 503 };
  return plain(503, "the agent is running but is not responding");
}

function html(body: string): Reply {
  const headers = { "content-security-policy": PAGE_POLICY };
  return { status: 200, type: "text/html; charset=utf-8", body, headers };
}

function health({ well, text }: Health): Reply {
  return plain(well ? 200 : 503, text);
}

function json(value: unknown): Reply {
  return { status: 200, type: "application/json", body: JSON.stringify(value) };
}

function absent(what: string, name = "", all: readonly { readonly name: string }[]): Reply {
  const names = all.map((each) => each.name).join(", ") || "none";
  return plain(404, `unknown ${what} ${name} (configured: ${names})`);
}

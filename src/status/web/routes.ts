/**
 * The routes of the status port: the status page, the health checks, the metrics and the status
 * document. All of them are read-only. They are described in docs/reference/api.md.
 *
 * @module
 */

import type { StatusConfig } from "../../config/types.ts";
import { METRICS_TYPE, metricsText } from "../metrics/text.ts";
import type { ConfigStatus } from "../types.ts";
import { groupHealth, type Health, nodeHealth, syncHealth } from "./health.ts";
import type { Snapshot } from "./messages.ts";
import { PAGE_POLICY, pageHtml } from "./page.ts";
import { plain, type Reply } from "./server.ts";
import { titleOf, viewOf } from "./view.ts";

/** The answer to a path. `status`: how the port is served. */
export function answerTo(path: string, snapshot: Snapshot, status: StatusConfig): Reply {
  const known = withoutValues(snapshot);
  const { document } = known;
  const { groups, volumes, node } = document;
  switch (path) {
    case "/": {
      const body = pageHtml(titleOf(known), viewNow(known, status));
      const headers = { "content-security-policy": PAGE_POLICY };
      return { status: 200, type: "text/html; charset=utf-8", body, headers };
    }
    case "/page.json":
      return json({ title: titleOf(known), view: viewNow(known, status) });
    case "/v1/status":
      return json(document);
    case "/metrics":
      return { status: 200, type: METRICS_TYPE, body: metricsText(document) };
    case "/health":
      return health(nodeHealth(document));
    case "/health/volumes":
      return health(syncHealth(volumes, node));
  }
  const [, kind, name] = /^\/health\/(groups|volumes)\/([^/]+)$/.exec(path) ?? [];
  if (kind === "groups") {
    const group = groups.find((each) => each.name === name);
    return group === undefined ? absent("group", name, groups) : health(groupHealth(group, node));
  }
  if (kind === "volumes") {
    const volume = volumes.find((each) => each.name === name);
    return volume === undefined
      ? absent("volume", name, volumes)
      : health(syncHealth([volume], node));
  }
  return plain(
    404,
    "unknown path. The available paths are /, /health, /health/groups/NAME, /health/volumes, " +
      "/health/volumes/NAME, /metrics and /v1/status",
  );
}

/** Links to the other nodes lead somewhere if all of them listen on their addresses. */
function viewNow(snapshot: Snapshot, { host, port }: StatusConfig) {
  const everywhere = host === "0.0.0.0" || host === "::";
  return viewOf(snapshot, everywhere ? port : null, Date.now());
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

/** Values of the configuration, passwords of services among them, stay on the machine. */
function withoutValues({ document, events }: Snapshot): Snapshot {
  const { config } = document;
  return {
    document: config === undefined ? document : { ...document, config: keysOnly(config) },
    events: events.map((event) =>
      event.rule === "config-file" ? { ...event, text: placeOnly(event.text) } : event
    ),
  };
}

function keysOnly({ live, restart, refused, problem, ...rest }: ConfigStatus): ConfigStatus {
  const key = (line: string) => line.replace(/ was .*$/s, " changes");
  return {
    ...rest,
    live: live.map(key),
    restart: restart.map(key),
    refused: refused.map(key),
    problem: problem === null ? null : placeOnly(problem),
  };
}

/** What is wrong at a place of a file may quote what stands there. */
function placeOnly(text: string): string {
  return text.replace(/(:\d+:\d+): .*$/s, `$1: run "bascule check" for details`);
}

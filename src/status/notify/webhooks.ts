/** Formats messages as HTTP requests for each kind of webhook. */
import type { WebhookChannel } from "../../config/notify_types.ts";
import type { Message } from "./types.ts";
import { paragraphs, title } from "./wording.ts";

/** A POST request. */
export interface Post {
  readonly url: URL;
  readonly type: string;
  readonly body: string;
}

/** ntfy turns a longer body into an attachment, in bytes. */
const NTFY_LIMIT = 4096;
const ALERTS_PATH = "/api/v2/alerts";

/** Returns the request for a message, or null if the recipient has no use for it. */
export function postOf(
  kind: WebhookChannel["kind"],
  url: URL,
  cluster: string,
  message: Message,
  wall: number,
): Post | null {
  switch (kind) {
    case "webhook":
      return json(url, plain(cluster, message));
    case "slack":
      return json(url, slack(cluster, message));
    case "ntfy":
      return ntfy(url, cluster, message);
    case "alertmanager":
      // Alertmanager has its own reminders (repeat_interval).
      return message.kind === "reminder" ? null : alertsPost(url, cluster, [message], wall);
  }
}

/**
 * Returns the request for Alertmanager's API v2. An alert without `endsAt` expires after
 * Alertmanager's `resolve_timeout`, so open problems must be sent again regularly.
 */
export function alertsPost(
  base: URL,
  cluster: string,
  messages: readonly Message[],
  wall: number,
): Post {
  const url = new URL(base);
  const path = url.pathname.replace(/\/+$/, "");
  url.pathname = path.endsWith(ALERTS_PATH) ? path : path + ALERTS_PATH;
  const alerts = messages.map((message) => ({
    // The labels identify the alert, so they are the same for a problem and for its resolution.
    labels: {
      alertname: `Bascule${`-${message.code}`.replace(/-(.)/g, (_, it) => it.toUpperCase())}`,
      cluster,
      severity: message.severity,
      id: message.about,
      [message.subject.kind]: message.subject.name,
    },
    annotations: {
      summary: message.summary,
      description: paragraphs(cluster, message).join("\n\n"),
    },
    // Alertmanager rejects an alert that ends before it starts, and the clocks may differ.
    startsAt: new Date(Math.min(Date.parse(message.since), wall)).toISOString(),
    ...(message.active === false && { endsAt: new Date(wall).toISOString() }),
  }));
  return json(url, alerts);
}

function plain(cluster: string, message: Message): object {
  const { id, kind, severity, code, about, subject, summary, details } = message;
  const { verdict, node, since, at, active, delayedMs } = message;
  return {
    ...{ id, cluster, kind, severity, code, about, subject, summary, details },
    ...{ verdict, node, since, at, active, delayedMs },
    title: title(cluster, message),
    text: paragraphs(cluster, message).join("\n\n"),
  };
}

/** Escaping prevents mentions such as `<!channel>`, and without markup, commands stay intact. */
function slack(cluster: string, message: Message): object {
  const text = [title(cluster, message), ...paragraphs(cluster, message)].join("\n\n")
    .replaceAll("&", "&amp;").replaceAll("<", "&lt;").replaceAll(">", "&gt;");
  return { text, mrkdwn: false };
}

/** The options go into the query, where text that is not ASCII works with every version of ntfy. */
function ntfy(topic: URL, cluster: string, message: Message): Post {
  const { kind, severity, active } = message;
  const isCalm = kind === "resolved" || active === false || severity === "info";
  const [priority, tag] = isCalm
    ? ["3", severity === "info" ? "information_source" : "white_check_mark"]
    : severity === "critical"
    ? ["5", "rotating_light"]
    : ["4", "warning"];
  const url = new URL(topic);
  url.searchParams.set("title", title(cluster, message));
  url.searchParams.set("priority", priority);
  url.searchParams.set("tags", tag);
  const whole = paragraphs(cluster, message).join("\n\n");
  const body = new TextEncoder().encode(whole).length < NTFY_LIMIT ? whole : paragraphs(cluster, {
    ...message,
    details: `For the details, run "bascule status" on ${message.node}.`,
  }).join("\n\n");
  return { url, type: "text/plain; charset=utf-8", body };
}

function json(url: URL, value: unknown): Post {
  return { url, type: "application/json", body: JSON.stringify(value) };
}

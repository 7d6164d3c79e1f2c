/** Runs the agent's side of the notifier on one node, whose peers never answer. */
import assert from "node:assert/strict";
import { Notifications } from "../../../src/agent/notify/notifications.ts";
import type { Frame, LogEvent } from "../../../src/protocol/messages.ts";
import type { WebhookChannel } from "../../../src/config/notify_types.ts";
import type { Problem } from "../../../src/status/health_types.ts";
import type { Gossip } from "../../../src/status/notify/types.ts";
import type { StatusDocument } from "../../../src/status/types.ts";
import { makeConfig } from "../../cluster/configs.ts";
import { until } from "../../wait.ts";
import { problem } from "./bench.ts";
import { Recipient } from "./recipient.ts";

/** `close` waits only a second for the ledger to be stored, which is too short for a busy disk. */
const IN_MEMORY = { dir: "/dev/shm", prefix: "bascule-" };

function start(recipient: Recipient, kind: WebhookChannel["kind"], ...problems: Problem[]) {
  const base = makeConfig({});
  const { url, directory } = recipient;
  const notes: LogEvent[] = [];
  const channel = { name: "ops", kind, url, minSeverity: "warning", timeout: 600_000 } as const;
  const notifications = new Notifications(
    {
      ...base,
      cluster: { ...base.cluster, initdead: 0, deadtime: 600_000 },
      paths: { ...base.paths, state: directory },
      notify: { delay: 100, channels: [channel] },
    },
    "a",
    (note) => notes.push(note),
  );
  const health = { verdict: "DEGRADED", problems, failover: [] };
  notifications.observe({ health, quorum: { have: true } } as unknown as StatusDocument);
  return { notifications, notes };
}

Deno.test("a failed delivery is retried, and the failure and the recovery are each logged once", async () => {
  await using recipient = new Recipient(IN_MEMORY);
  recipient.answer = () => new Response("", { status: recipient.requests.length < 3 ? 503 : 200 });
  const { notifications, notes } = start(recipient, "webhook", problem("disk"));
  await until("both events are logged", () => notes.length === 2);
  await notifications.close();
  assert.equal(new Set(recipient.requests.map(({ body }) => JSON.parse(body).id)).size, 1);
  assert.match(notes[0]!.text, /^Notification channel ops failed on a: .*HTTP status 503\. The/);
  assert.equal(notes[1]!.text, "Notification channel ops works again on a");
});

Deno.test("an agent exits without waiting for a hanging channel, and the next agent sends the message", async () => {
  await using recipient = new Recipient(IN_MEMORY);
  recipient.answer = () => recipient.closing.then(() => new Response());
  const first = start(recipient, "webhook", problem("disk"));
  await until("request 1 arrives", () => recipient.requests.length === 1);
  await first.notifications.close("failed");
  recipient.answer = () => new Response();
  const second = start(recipient, "webhook");
  await until("request 3 arrives", () => recipient.requests.length === 3);
  await second.notifications.close();
  const kinds = recipient.requests.map(({ body }) => JSON.parse(body).kind);
  assert.deepEqual(kinds, ["problem", "problem", "resolved"]);
});

Deno.test("an open problem is repeated to Alertmanager", async () => {
  await using recipient = new Recipient(IN_MEMORY);
  const { notifications } = start(recipient, "alertmanager", problem("disk"));
  await until("request 2 arrives", () => recipient.requests.length === 2);
  await notifications.close();
  assert.equal(recipient.requests[1]!.body, recipient.requests[0]!.body);
});

Deno.test("ledger entries are sent in an extra heartbeat, and only while a peer's ledger differs", async () => {
  await using recipient = new Recipient(IN_MEMORY);
  const { notifications } = start(recipient, "webhook", problem("disk"));
  const heartbeat = (node: string, notices?: unknown) =>
    ({ node, incarnation: 1, seq: 1, body: { type: "HEARTBEAT", notices } }) as Frame;
  const sent = () =>
    notifications.frames(heartbeat("a")).map(({ body }) => (body as { notices: Gossip }).notices);
  await until("request 1 arrives", () => recipient.requests.length === 1);
  // The first peer has no channels, and the second sends something unknown.
  notifications.hear(heartbeat("b"));
  notifications.hear(heartbeat("w", { future: true }));
  assert.equal(sent().length, 1);
  notifications.hear(heartbeat("b", { ledger: "x", keys: "x", channels: {}, sees: [] }));
  assert.deepEqual(sent().map(({ entries }) => entries?.[0]?.notice?.code), [undefined, "disk"]);
  await notifications.close();
});

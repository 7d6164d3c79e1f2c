/** Sends messages to programs and HTTP servers that the tests set up on loopback. */
import assert from "node:assert/strict";
import { type Channel, deliver } from "../../../src/agent/notify/channels.ts";
import { RecentEvents } from "../../../src/agent/notify/recent_events.ts";
import { problemNotice, resolvedNotice } from "../../../src/status/notify/notices.ts";
import { headline } from "../../../src/status/notify/wording.ts";
import type { Message } from "../../../src/status/notify/types.ts";
import { problem } from "./bench.ts";
import { Recipient } from "./recipient.ts";

const AUTHOR = {
  cluster: "web",
  node: "node1",
  verdict: "DOWN",
  wall: Date.UTC(2020, 0, 2),
} as const;
const COMMON = { name: "ops", minSeverity: "warning", timeout: 20_000 } as const;
const HOSTILE = "Café ☃ <!channel> & *co*\r\nBcc: other@example.org\n.\n\x1b[31m";

function alarm(summary = "Group web has failed.", more: Partial<Message> = {}): Message {
  const subject = { kind: "group", name: "web" } as const;
  const failed = problem("group-failed", {
    id: "group-failed:web",
    severity: "critical",
    subject,
    summary,
  });
  return { ...problemNotice(failed, AUTHOR), id: "1", active: true, delayedMs: null, ...more };
}

async function send(
  channel: Channel,
  message = alarm(),
  events: string[] = [],
): Promise<string | null> {
  const { signal } = new AbortController();
  const sender = { cluster: "web", node: "node2", groups: [], events, signal };
  return (await deliver(channel, message, sender))?.reason ?? null;
}

/** Returns the arguments, the headers and the body that a `sendmail` receives. */
async function mailed(message: Message) {
  await using recipient = new Recipient();
  const sendmail = recipient.file("sendmail", '#!/bin/sh\n{ echo "$*"; cat; } >"$0.out"\n', 0o755);
  const to = ["a@example.org", "root"];
  assert.equal(
    await send({ ...COMMON, kind: "mail", to, from: "ha@example.org", sendmail }, message),
    null,
  );
  const [, args, head, body] = /^(.*?)\n(.*?)\n\n(.*)$/s.exec(
    Deno.readTextFileSync(`${sendmail}.out`),
  )!;
  assert.ok(head!.split("\n").every((line) => /^[ -~]{1,78}$/.test(line)), head);
  const fields = head!.replaceAll("\n ", " ").split("\n").map((line) => line.split(/: (.*)/, 2));
  return { args, headers: Object.fromEntries(fields) as Record<string, string>, body: body! };
}

const fromBase64 = (text: string) =>
  new TextDecoder("utf-8", { fatal: true }).decode(Uint8Array.fromBase64(text));

Deno.test("mail in ASCII is readable as it is, with a folded subject", async () => {
  const summary = `Group web has failed ${"on a node and ".repeat(12)}everywhere`;
  const { args, headers, body } = await mailed(alarm(summary));
  assert.equal(args, "-i -f ha@example.org -- a@example.org root");
  assert.equal(headers.Subject, `[web] CRITICAL: ${summary}`);
  assert.equal(headers.To, "a@example.org, root");
  assert.equal(headers.Date, "Thu, 02 Jan 2020 00:00:00 +0000");
  assert.match(body, /It matters\.\n\nCluster: web \(DOWN\)\nProblem: group-failed:web\n/);
});

Deno.test("text from a service cannot add a mail header, and keeps its characters", async () => {
  const { headers, body } = await mailed(alarm(HOSTILE + "😀".repeat(30)));
  assert.deepEqual(Object.keys(headers), Object.keys((await mailed(alarm())).headers));
  const subject = headers.Subject!.split(" ")
    .map((word) => fromBase64(/^=\?UTF-8\?B\?(.*)\?=$/.exec(word)![1]!)).join("");
  const expected = "[web] CRITICAL: Café ☃ <!channel> & *co* Bcc: other@example.org . [31m";
  assert.equal(subject, expected + "😀".repeat(30));
  assert.equal(headers["Content-Transfer-Encoding"], "base64");
  assert.ok(fromBase64(body).startsWith(`${subject}\r\n\r\nIt matters.`));
  assert.match((await mailed(alarm("=?UTF-8?Q?x?="))).headers.Subject!, /^=\?UTF-8\?B\?/);
});

Deno.test("the alert command gets its released variables and input, and the severity", async () => {
  await using recipient = new Recipient();
  const out = recipient.file("out", "");
  const events = new RecentEvents("node2");
  const note = { level: "warning", text: "Node node1 is down", known: {} } as const;
  events.add({ ...note, rule: "link-down" }, 0);
  for (const rule of ["peer-late", "peer-dead"] as const) events.add({ ...note, rule }, 600_000);
  events.add({ ...note, level: "info", rule: "first-record" }, 600_000);
  const script = 'echo "$BASCULE_CLUSTER $BASCULE_NODE $BASCULE_SEVERITY $BASCULE_KIND ' +
    '$BASCULE_CODE $BASCULE_SUMMARY" >"$0"; cat >>"$0"';
  const channel = { ...COMMON, kind: "command", command: ["/bin/sh", "-c", script, out] } as const;
  assert.equal(await send(channel, alarm(), events.around(601_000)), null);
  const [variables, ...lines] = Deno.readTextFileSync(out).trimEnd().split("\n");
  assert.equal(variables, "web node2 critical problem group-failed CRITICAL: Group web has failed");
  assert.deepEqual(lines.slice(0, 3).map((line) => line.split(/ +/).slice(2).join(" ")), [
    "warning node2 peer-dead Node node1 is down",
    "error node1 problem CRITICAL: Group web has failed",
    "error node1 problem It matters.",
  ]);
  events.sentUpTo(601_000);
  assert.deepEqual(events.around(601_000), []);
});

Deno.test("a command need not read its input, and a failure or a hang is reported", async () => {
  const run = (script: string, timeout: number = COMMON.timeout) =>
    send({ ...COMMON, kind: "command", command: ["/bin/sh", "-c", script], timeout }, alarm(), [
      "x".repeat(200_000),
    ]);
  assert.equal(await run("true"), null);
  assert.match((await run("echo no route; exit 75"))!, /exited with code 75: no route/);
  assert.match((await run("sleep 60", 200))!, /killed after/);
});

Deno.test("a plain webhook gets JSON, with a token and a URL from files", async () => {
  await using recipient = new Recipient();
  const urlFile = recipient.file("url", `${recipient.url}/hook?key=1\n`);
  const tokenFile = recipient.file("token", "s3cret\n");
  assert.equal(
    await send({ ...COMMON, kind: "webhook", urlFile, tokenFile }, alarm(HOSTILE)),
    null,
  );
  const { url, headers, body } = recipient.requests[0]!;
  assert.equal(url.pathname + url.search, "/hook?key=1");
  assert.equal(headers.get("authorization"), "Bearer s3cret");
  assert.equal(headers.get("content-type"), "application/json");
  const json = JSON.parse(body);
  assert.deepEqual([json.kind, json.severity, json.summary], ["problem", "critical", HOSTILE]);
  const manual = Deno.readTextFileSync(
    new URL("../../../docs/operate/monitoring.md", import.meta.url),
  );
  assert.deepEqual(Object.keys(json).filter((key) => !manual.includes(`\`${key}\``)), []);
});

Deno.test("Slack gets escaped text without markup, and ntfy gets a title and a priority", async () => {
  await using recipient = new Recipient();
  const url = `${recipient.url.replace("//", "//me:p%40ss@")}/topic`;
  await send({ ...COMMON, kind: "slack", url }, alarm(HOSTILE));
  await send({ ...COMMON, kind: "ntfy", url }, alarm(HOSTILE));
  await send(
    { ...COMMON, kind: "ntfy", url },
    alarm("x", { kind: "resolved", details: "☃".repeat(1500) }),
  );
  const [slack, ntfy, resolved] = recipient.requests;
  const { text, mrkdwn } = JSON.parse(slack!.body);
  assert.ok(
    text.startsWith("[web] CRITICAL: Café ☃ &lt;!channel&gt; &amp; *co*") && mrkdwn === false,
  );
  assert.equal(ntfy!.headers.get("authorization"), `Basic ${btoa("me:p@ss")}`);
  assert.match(ntfy!.url.searchParams.get("title")!, /^\[web\] CRITICAL: Café ☃ <!channel> & /);
  assert.deepEqual([ntfy, resolved].map((it) => it!.url.searchParams.get("priority")), ["5", "3"]);
  assert.match(ntfy!.body, /^It matters\./);
  assert.match(resolved!.body, /^For the details, run/);
});

Deno.test("Alertmanager gets the same labels for a problem and its end, and no reminder", async () => {
  await using recipient = new Recipient();
  const channel = { ...COMMON, kind: "alertmanager", url: `${recipient.url}/prefix/` } as const;
  const resolved = { ...alarm(), ...resolvedNotice(alarm(), AUTHOR), active: false };
  const messages = [
    alarm(),
    resolved,
    { ...resolved, active: true },
    alarm("", { kind: "reminder" }),
  ];
  for (const message of messages) assert.equal(await send(channel, message), null);
  assert.equal(recipient.requests[0]!.url.pathname, "/prefix/api/v2/alerts");
  const alerts = recipient.requests.flatMap(({ body }) => JSON.parse(body));
  assert.deepEqual(alerts.map((alert) => "endsAt" in alert), [false, true, false]);
  for (const { labels } of alerts) {
    assert.deepEqual(labels, {
      ...{ alertname: "BasculeGroupFailed", cluster: "web", severity: "critical" },
      ...{ id: "group-failed:web", group: "web" },
    });
  }
});

Deno.test("every failure of a webhook has a reason that contains no secret", async () => {
  await using recipient = new Recipient();
  const tokenFile = recipient.file("token", "SECRET-token");
  const path = "/services/SECRET-path?key=SECRET-key";
  const hook = { ...COMMON, kind: "webhook", url: recipient.url + path, tokenFile } as const;
  const fails = async (channel: Channel, expected: RegExp) => {
    const reason = await send(channel) ?? "";
    assert.match(reason, expected);
    assert.doesNotMatch(reason, /SECRET/);
  };
  recipient.answer = ({ url, headers }) =>
    new Response(`${url} ${headers.get("authorization")}`, { status: 403 });
  await fails(hook, /^http:\/\/127\.0\.0\.1:\d+: HTTP status 403 /);
  recipient.answer = () => Response.redirect(`${recipient.url}/other`, 302);
  await fails(hook, /HTTP status 302/);
  assert.equal(recipient.requests.length, 2);
  await fails({ ...hook, url: hook.url.replace("http", "https") }, /^https:.*: \w/);
  await fails(
    { ...hook, tokenFile: `${tokenFile}.x` },
    /token\.x cannot be read: it does not exist/,
  );
  await fails(
    { ...hook, tokenFile: recipient.file("two", "SECRET\nSECRET") },
    /must contain one token/,
  );
  await fails({ ...hook, caFile: tokenFile }, /contains no certificate/);
  await fails({ ...COMMON, kind: "slack", urlFile: tokenFile }, /token: this is not a valid URL/);
  recipient.answer = () => recipient.closing.then(() => new Response());
  await fails({ ...hook, timeout: 200 }, /no response arrived within the timeout/);
});

Deno.test("an acknowledged problem is not announced as resolved", () => {
  const accepted = { problem: "", reason: "", by: "", node: "", at: "", until: null, cause: [] };
  const message = { ...alarm(), ...resolvedNotice(alarm(), AUTHOR, accepted), active: false };
  assert.match(headline(message), /^Acknowledged: /);
});

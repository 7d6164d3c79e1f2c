/** Tests `bascule notify test`, and the channels in `check` and `report`. */
import assert from "node:assert/strict";
import { bascule } from "../../cli/program.ts";
import { edited, SAMPLE } from "../../config/sample.ts";
import { Recipient } from "./recipient.ts";

/** Writes a configuration with a working, a failing and an incomplete channel of each sort. */
function optionsFor(recipient: Recipient): string[] {
  const { url, directory } = recipient;
  const alert = [
    'quorum = "majority"',
    'quorum = "majority"\nalert = { command = ["/bin/true"] }',
  ] as const;
  const text = `${edited(alert)}[notify.channels]
hook = { kind = "webhook", url = "${url}/SECRET-good" }
chat = { kind = "slack", url_file = "${recipient.file("url", `${url}/SECRET-bad`, 0o644)}" }
phone = { kind = "ntfy", url = "${url}/topic", token_file = "${directory}/token" }
admins = { kind = "mail", to = ["root"], sendmail = "${directory}/sendmail" }
others = { kind = "mail", to = ["root"], sendmail = "${directory}/sendmail", nodes = ["b"] }
`;
  recipient.answer = ({ url }) =>
    new Response("no_service", { status: url.pathname.endsWith("bad") ? 404 : 200 });
  const paths = ["--state-dir", directory, "--runtime-dir", directory];
  return ["--config", recipient.file("bascule.toml", text), "--node", "a", ...paths];
}

Deno.test("notify test tries every channel, and fails if one of them does", async () => {
  await using recipient = new Recipient();
  const options = optionsFor(recipient);
  const [code, output] = await bascule("notify", "test", ...options);
  const lines = output.replaceAll(recipient.url, "URL").replaceAll(recipient.directory, "DIR")
    .trimEnd().split("\n").sort();
  assert.match(lines.shift()!, /^admins \(mail\): FAILED on a: .*DIR\/sendmail/);
  assert.deepEqual([code, ...lines], [
    1,
    "alert (command): sent from a",
    "chat (slack): FAILED on a: URL: HTTP status 404 no_service",
    "hook (webhook): sent from a",
    "others (mail): skipped, because only b may use this channel",
    "phone (ntfy): FAILED on a: DIR/token cannot be read: it does not exist",
  ]);
  assert.equal((await bascule("notify", "test", "hook", ...options))[0], 0);
  assert.match(JSON.parse(recipient.requests.at(-1)!.body).title, /Test: Channel hook works on a$/);
  const [unknown, , names] = await bascule("notify", "test", "x", ...options);
  assert.deepEqual([unknown, /one of alert, hook, chat/.test(names)], [2, true]);
  const none = ["--config", recipient.file("none.toml", SAMPLE), "--node", "a"];
  assert.match((await bascule("notify", "test", ...none))[2], /has no notification channel/);
});

Deno.test("check finds what a channel is missing on the node, and shows no secret", async () => {
  await using recipient = new Recipient();
  const [, ...streams] = await bascule("check", ...optionsFor(recipient));
  const output = streams.join("");
  assert.doesNotMatch(output, /SECRET/);
  const lines = output.split("\n").filter((line) => line.includes("notify.channels."));
  assert.equal(lines.length, 3, output);
  assert.match(lines[0]!, /chat: every user on a can access .*Run "chmod 600 /);
  assert.match(lines[1]!, /phone: a cannot use this channel: .*token cannot be read/);
  assert.match(lines[2]!, /admins: .*sendmail is missing or not executable on a/);
  assert.deepEqual(recipient.requests, []);
});

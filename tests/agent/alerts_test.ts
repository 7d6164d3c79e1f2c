import assert from "node:assert/strict";
import { makeConfig } from "../cluster/configs.ts";
import { Alerts } from "../../src/agent/alerts.ts";
import type { Note } from "../../src/cluster/protocol/messages.ts";

/** Alerts by a script of sh; what it wrote to `$OUT` is what a person would have got. */
async function alert(
  script: string,
  notes: readonly Note[],
  timeout = 5000,
): Promise<{ told: string; said: Note[] }> {
  const out = await Deno.makeTempFile();
  const said: Note[] = [];
  const alerts = alertsBy(["/bin/sh", "-c", script, "alert", out], timeout, said);
  for (const note of notes) alerts.handle(note);
  await alerts.close();
  const told = await Deno.readTextFile(out);
  await Deno.remove(out);
  return { told, said };
}

function alertsBy(command: readonly string[], timeout: number, said: Note[] = []): Alerts {
  const base = makeConfig({});
  const config = { ...base, cluster: { ...base.cluster, alert: { command, timeout } } };
  return new Alerts(config, "a", (note) => said.push(note));
}

function note(level: Note["level"], rule: Note["rule"], text: string, group?: string): Note {
  return { level, rule, text, known: {}, ...(group !== undefined && { group }) };
}

const TAKEOVER = [
  note("info", "first-record", "nothing to get up for"),
  note("warning", "peer-late", "it may come back"),
  note("warning", "status-refused", "a stranger may not ask"),
  note("warning", "peer-dead", "No frame from b"),
  note("info", "running", "web runs here", "web"),
  note("warning", "session-lost", "the link is lost"),
];

Deno.test("the summary names a failed node rather than its links", async () => {
  const { told } = await alert('echo "$BASCULE_SUMMARY" >>"$1"', [
    note("warning", "peer-dead", "Node b is down"),
    note("warning", "link-down", "Link 0 from a to b is down"),
  ]);
  assert.equal(told, "Node b is down\n");
});

Deno.test("one message tells a takeover, and its summary where the group runs now", async () => {
  const script = 'echo "$BASCULE_CLUSTER $BASCULE_NODE: $BASCULE_SUMMARY" >>"$1"; cat >>"$1"';
  const { told, said } = await alert(script, TAKEOVER);
  const [summary, ...lines] = told.trimEnd().split("\n");
  assert.equal(summary, "test a: web: web runs here");
  const rules = lines.map((line) => line.split(/ +/)[4]);
  assert.deepEqual(rules, ["peer-dead", "running", "session-lost"]);
  assert.deepEqual(said, []);
});

Deno.test("a command that reads nothing, as a program that sends a text message, has told it", async () => {
  const many = Array.from({ length: 5000 }, () => note("warning", "session-lost", "x".repeat(200)));
  const { told, said } = await alert('echo sent >>"$1"', many);
  assert.equal(told, "sent\n");
  assert.deepEqual(said, []);
});

Deno.test("who cannot be alerted is named in the journal, and that alerts nobody", async () => {
  const failing = await alert("echo no route to the mail server; exit 75", TAKEOVER);
  assert.match(failing.said[0]!.text, /alert command failed on a: .*exited with code 75: no route/);
  assert.equal(failing.said.length, 1);
  const hanging = await alert("sleep 60", TAKEOVER, 200);
  assert.match(hanging.said[0]!.text, /alert command failed on a: .*killed after/);
});

Deno.test("peers that an agent hears when it starts are no news, those that were away are", async () => {
  const told = async (notes: readonly Note[]) =>
    (await alert('cat >>"$1"', notes)).told.split("\n").length - 1;
  const alive = { ...note("info", "peer-alive", "b is alive"), node: "b" };
  const dead = { ...note("warning", "peer-dead", "No frame from b"), node: "b" };
  assert.equal(await told([alive]), 0);
  assert.equal(await told([alive, dead, alive]), 2);
});

Deno.test("what is worse than all that was told does not wait for its turn", async () => {
  // Breaks when a link that flaps keeps the end of a service from being told for minutes.
  const out = await Deno.makeTempFile();
  const alerts = alertsBy(["/bin/sh", "-c", 'cat >>"$1"', "alert", out], 5000);
  const until = async (text: string) => {
    while (!(await Deno.readTextFile(out)).includes(text)) {
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
  };
  alerts.handle(note("warning", "link-down", "link 0 is down"));
  await until("link 0");
  const began = performance.now();
  alerts.handle(note("warning", "link-down", "link 1 is down"));
  alerts.handle(note("error", "failed", "web cannot run anywhere", "web"));
  await until("anywhere");
  assert.ok(performance.now() - began < 20_000);
  await alerts.close();
  await Deno.remove(out);
});

Deno.test("an agent that failed does not wait for a mail server before it is started again", async () => {
  // Breaks when an alert takes as long as the watchdog of a crashed agent.
  const ends = ["in order", "failed"] as const;
  const all = ends.map((end) => ({ end, alerts: alertsBy(["/bin/sleep", "60"], 60_000) }));
  for (const { alerts } of all) alerts.handle(note("warning", "peer-dead", "No frame from b"));
  await new Promise((resolve) => setTimeout(resolve, 3200));
  const ended: string[] = [];
  await Promise.all(all.map(({ end, alerts }) => alerts.close(end).then(() => ended.push(end))));
  assert.deepEqual(ended, ["failed", "in order"]);
});

/** Tests which messages the notifier writes, and when. */
import assert from "node:assert/strict";
import { manual, remedy, run } from "../../../src/status/health/problem.ts";
import { problemNotice } from "../../../src/status/notify/notices.ts";
import { readGossip, readStored } from "../../../src/status/notify/shapes.ts";
import { headline, paragraphs } from "../../../src/status/notify/wording.ts";
import { BEAT, Bench, DELAY, INITDEAD, move, problem } from "./bench.ts";

const NODES = ["a", "b", "w"];
const CRITICAL = { severity: "critical" } as const;
const WEB = { subject: { kind: "group", name: "web" }, stops: ["web"] } as const;

Deno.test("transients, planned conditions, information and switchovers are not alarms", () => {
  const bench = new Bench();
  const lasting = [problem("stopped", { planned: true }), problem("note", { severity: "info" })];
  bench.see(NODES, ...lasting, problem("frozen", CRITICAL));
  bench.host("a").moves.push(move("switchover"));
  bench.run(DELAY - BEAT);
  bench.see(NODES, ...lasting);
  bench.run(10_000);
  assert.deepEqual(bench.told, []);
});

Deno.test("a flapping problem is one alarm, and a recurrence is a new one", () => {
  const bench = new Bench();
  for (let flap = 0; flap < 10; flap++) {
    bench.see(NODES, problem("link"));
    bench.run(3 * BEAT);
    bench.see(NODES);
    bench.run(2 * BEAT);
  }
  assert.deepEqual(bench.told, ["problem link"]);
  bench.run(4000);
  bench.see(NODES, problem("link"));
  bench.run(4000);
  assert.deepEqual(bench.told, ["problem link", "resolved link", "problem link"]);
  assert.equal(new Set(bench.inbox.map(({ id }) => id)).size, 3);
  assert.deepEqual(bench.inbox.map(({ delayedMs }) => delayedMs), [null, null, null]);
});

Deno.test("a node that boots first waits initdead for the others", () => {
  for (const [late, expected] of [[INITDEAD - 1000, []], [INITDEAD + 2000, ["problem"]]] as const) {
    const bench = new Bench();
    for (const node of NODES) bench.crash(node);
    bench.see(["a", "b"], problem("unreachable"));
    bench.start("a");
    bench.start("b");
    bench.run(late);
    assert.deepEqual(bench.inbox.map(({ kind }) => kind), expected);
  }
});

Deno.test("each channel gets the severities that it asks for, also when a problem escalates", () => {
  const channels = (["info", "warning", "critical"] as const)
    .map((name) => ({ name, minSeverity: name, nodes: NODES }));
  const bench = new Bench(NODES, { channels });
  bench.host("a").moves.push(move("switchover"));
  for (const problems of [[problem("key")], [problem("key", CRITICAL)], [problem("key")], []]) {
    bench.see(NODES, ...problems);
    bench.run(4000);
  }
  const on = (name: string) => bench.inbox.filter(({ channel }) => channel === name).map(headline);
  assert.deepEqual(on("critical"), ["CRITICAL: key", "Resolved: key"]);
  assert.deepEqual(on("warning"), ["WARNING: key", ...on("critical")]);
  assert.deepEqual(on("info"), ["Switchover: Group web moved in epoch 2", ...on("warning")]);
});

Deno.test("a critical problem waits neither for earlier messages nor for a hanging channel", () => {
  const channels = ["mail", "hook"].map((
    name,
  ) => ({ name, minSeverity: "warning", nodes: NODES } as const));
  const latency = (isBusy: boolean) => {
    const bench = new Bench(NODES, { channels });
    const earlier = isBusy ? Array.from({ length: 20 }, (_, index) => problem(`p${index}`)) : [];
    for (const node of NODES) bench.host(node).channels = { mail: "hangs", hook: "hangs" };
    bench.see(NODES, ...earlier);
    bench.run(25_000);
    for (const node of NODES) bench.host(node).channels = { mail: "hangs" };
    bench.see(NODES, ...earlier, problem("down", CRITICAL));
    const began = bench.now;
    bench.run(5000);
    return bench.inbox.find(({ code }) => code === "down")!.arrived - began;
  };
  assert.ok(latency(false) <= DELAY + 6 * BEAT);
  assert.ok(latency(true) <= DELAY + 8 * BEAT);
});

Deno.test("a node whose channel hangs, or has failed, leaves new messages to the others", () => {
  for (const pause of [5000, 15_000]) {
    const bench = new Bench();
    bench.host("a").channels.mail = "hangs";
    bench.see(["a"], problem("first"));
    bench.run(pause);
    bench.see(["a"], problem("first"), problem("down", CRITICAL));
    bench.run(DELAY + 10 * BEAT);
    assert.ok(bench.told.includes("problem down"), `after ${pause} ms`);
    bench.run(15_000);
    assert.deepEqual(bench.told.sort(), ["problem down", "problem first"]);
  }
});

Deno.test("a delayed notification mentions the delay and whether its problem still exists", () => {
  const bench = new Bench();
  bench.host("a").skew = -3600_000;
  for (const node of NODES) bench.host(node).channels.mail = "refuses";
  bench.see(["a"], problem("over"), problem("lasting"));
  bench.run(20_000);
  bench.see(["a"], problem("lasting"));
  bench.run(20_000);
  bench.host("b").channels = {};
  bench.run(60_000);
  const texts = bench.inbox.map((it) => `${headline(it)} | ${paragraphs("test", it)[0]}`)
    .map((text) => text.replace(/by (1 min )?\d+ s/, "by N"));
  assert.deepEqual(texts.toSorted(), [
    "Resolved (delayed): over | This message was delayed by N. The problem has not recurred since then.",
    "WARNING (delayed): lasting | This message was delayed by N. The problem still exists.",
    "WARNING (delayed, already resolved): over | This message was delayed by N. The problem has been resolved since then.",
  ]);
  assert.ok(bench.told.indexOf("problem over") < bench.told.indexOf("resolved over"));
});

Deno.test("a problem is not resolved because its node has died or a quorum is missing", () => {
  const bench = new Bench();
  bench.see(
    NODES,
    problem("disk", { remedies: [remedy("Replace it", manual("b", "Replace it"))] }),
  );
  bench.run(4000);
  bench.crash("b");
  bench.see(NODES);
  bench.run(10_000);
  for (const node of NODES) bench.host(node).quorum = false;
  bench.start("b");
  bench.run(10_000);
  assert.deepEqual(bench.told, ["problem disk"]);
  bench.host("w").quorum = true;
  bench.run(4000);
  assert.deepEqual(bench.told, ["problem disk", "resolved disk"]);
});

Deno.test("an outage is resolved only when the group serves again", () => {
  const bench = new Bench();
  const stages = [
    problem("failed", { ...WEB, ...CRITICAL }),
    problem("failed", { ...WEB, ...CRITICAL, planned: true }),
    problem("stopping", { ...WEB, planned: true }),
    problem("starting", { ...WEB, planned: true }),
  ];
  for (const stage of stages) {
    bench.see(NODES, stage);
    bench.run(5000);
  }
  assert.deepEqual(bench.told, ["problem failed"]);
  bench.see(NODES);
  bench.run(4000);
  assert.deepEqual(bench.told, ["problem failed", "resolved failed"]);
});

Deno.test("one reminder follows in each interval, also for a planned condition", () => {
  const bench = new Bench(NODES, { reminder: 20_000 });
  bench.see(NODES, problem("maintenance", { planned: true }));
  bench.run(19_000);
  assert.deepEqual(bench.told, []);
  bench.crash("a");
  bench.start("a");
  bench.run(45_000);
  assert.deepEqual(bench.told, ["reminder", "reminder", "reminder"]);
  assert.equal(
    headline(bench.inbox[0]!),
    "Reminder: Cluster test is still DEGRADED, with 1 problem",
  );
  assert.equal(bench.inbox[0]!.details, "- maintenance.");
  bench.see(NODES);
  bench.run(45_000);
  assert.equal(bench.inbox.length, 3);
});

Deno.test("a new channel learns of open problems, but not of past ones", () => {
  const bench = new Bench();
  bench.see(NODES, problem("over"), problem("open"));
  bench.run(4000);
  bench.see(NODES, problem("open"));
  bench.run(4000);
  for (const { notifier, settings } of Object.values(bench.hosts)) {
    const added = { ...settings.channels[0]!, name: "added" };
    notifier!.settings = { ...settings, channels: [...settings.channels, added] };
    bench.run(BEAT);
  }
  bench.run(4000);
  assert.deepEqual(bench.told.slice(3), ["problem open"]);
  const firing = bench.host("w").notifier!.firing("added", bench.now);
  assert.deepEqual(firing.map(({ code, active }) => [code, active]), [["open", true]]);
});

Deno.test("a remedy that does not fit is left out as a whole", () => {
  const author = { cluster: "test", node: "a", verdict: "DOWN", wall: 0 } as const;
  const details = (path: string) =>
    problemNotice(problem("p", { remedies: [remedy("Do", run("b", "Go", `rm ${path}`))] }), author)
      .details;
  assert.equal(details("/x"), "It matters.\n\nDo.\n1. On b: Go.\n     rm /x");
  assert.equal(
    details("/x".repeat(1000)),
    'It matters.\n\nFor the details, run "bascule status" on a.',
  );
});

Deno.test("invalid data in a heartbeat or in the state file is ignored", () => {
  for (const value of [null, 1, "x", {}, { ledger: "a", keys: "b", channels: {}, sees: [1] }]) {
    assert.equal(readGossip(value), null);
  }
  for (const text of ["", "{", "null", '{"savedAt":1,"entries":[{}]}']) {
    assert.deepEqual(readStored(text, 0), []);
  }
});

// Breaks when the failover of a mail server counts as a failure of the channel, or delays the message.
Deno.test("a deferred message is no failure, and is sent soon after a node can send it", () => {
  const bench = new Bench();
  for (const node of NODES) bench.host(node).channels.mail = "defers";
  bench.see(NODES, problem("down"));
  bench.run(50_000);
  assert.deepEqual(NODES.flatMap((node) => bench.host(node).notifier!.failedChannels), []);
  assert.ok(bench.attempts < 200, `${bench.attempts} attempts`);
  bench.host("b").channels.mail = "works";
  bench.run(8_000);
  assert.deepEqual(bench.inbox.filter((it) => it.channel === "mail").map(({ by }) => by), ["b"]);
});

Deno.test("a channel has failed only while no node can deliver on it", () => {
  const bench = new Bench();
  const failedWith = (...broken: string[]) => {
    for (const node of NODES) {
      bench.host(node).channels.mail = broken.includes(node) ? "refuses" : "works";
    }
    bench.see(NODES, problem(`problem-${bench.now}`));
    bench.run(60_000);
    return NODES.flatMap((node) => bench.host(node).notifier!.failedChannels).map(({ name }) =>
      name
    );
  };
  assert.deepEqual(failedWith("a", "b"), []);
  assert.deepEqual(failedWith(...NODES), ["mail", "mail", "mail"]);
  assert.deepEqual(failedWith("b", "w"), []);
});

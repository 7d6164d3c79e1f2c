/** Enumerates who sees a problem, who can send, and what fails when. */
import assert from "node:assert/strict";
import { KEPT } from "../../../src/status/notify/ledger.ts";
import { BEAT, Bench, DEADTIME, DELAY, INITDEAD, move, problem } from "./bench.ts";

const NODES = ["a", "b", "w"];
const SUBSETS = [1, 2, 3, 4, 5, 6, 7].map((bits) => NODES.filter((_, at) => bits & 1 << at));
const ONCE = ["problem disk", "resolved disk"];
/** The time of each heartbeat from the beginning of a problem until its message has been sent. */
const MOMENTS = Array.from({ length: 14 }, (_, index) => index * BEAT);

Deno.test("each message is sent once, whichever nodes see the problem and can send", () => {
  for (const crossing of [true, false]) {
    for (const severity of ["warning", "critical"] as const) {
      for (const seers of SUBSETS) {
        for (const senders of SUBSETS) {
          const bench = Object.assign(new Bench(), { crossing });
          for (const node of NODES) {
            bench.host(node).channels.mail = senders.includes(node) ? "works" : "refuses";
          }
          bench.see(seers, problem("disk", { severity }));
          bench.run(6000);
          const story = `${seers} see, ${senders} send`;
          assert.deepEqual(bench.told, ["problem disk"], story);
          bench.see(seers);
          bench.run(6000);
          assert.deepEqual(bench.told, ONCE, story);
        }
      }
    }
  }
});

Deno.test("nodes that notice a problem or a failover at different times send it once", () => {
  for (const first of NODES) {
    for (const lag of MOMENTS) {
      const bench = new Bench();
      bench.see([first], problem("disk"));
      bench.host(first).moves.push(move("failover"));
      bench.run(lag);
      bench.see(NODES, problem("disk"));
      for (const node of NODES) bench.host(node).moves.push(move("failover"));
      bench.run(5000);
      assert.deepEqual(bench.told, ["failover", "problem disk"], `${first} by ${lag} ms`);
    }
  }
});

Deno.test("no message is lost or repeated when any node dies or restarts at any moment", () => {
  for (const seers of [["a"], ["w"], NODES]) {
    for (const victim of NODES) {
      for (const moment of MOMENTS) {
        for (const [away, keepsDisk] of [[0, true], [3 * DEADTIME, true], [0, false]] as const) {
          const bench = new Bench();
          bench.see(seers, problem("disk"));
          bench.run(moment);
          bench.crash(victim);
          bench.run(away);
          const story = `${seers} see, ${victim} dies after ${moment} ms for ${away} ms`;
          if (away > 0 && seers.length > 1) assert.deepEqual(bench.told, ["problem disk"], story);
          if (!keepsDisk) bench.host(victim).disk = "";
          bench.start(victim);
          bench.run(4000);
          bench.see(seers);
          bench.run(4000);
          assert.deepEqual(bench.told, ONCE, story);
        }
      }
    }
  }
});

Deno.test("a failover is notified even if the only node that observed it crashes", () => {
  const bench = new Bench();
  bench.host("a").moves.push(move("failover"));
  bench.run(BEAT);
  bench.crash("a");
  bench.run(4000);
  assert.deepEqual(bench.told, ["failover"]);
});

Deno.test("unsent messages survive a power cut of the whole cluster", () => {
  const bench = new Bench();
  for (const node of NODES) bench.host(node).channels.mail = "refuses";
  bench.host("a").moves.push(move("failover"));
  bench.run(2000);
  for (const node of NODES) bench.crash(node);
  bench.run(60_000);
  bench.host("w").channels = {};
  bench.start("w");
  bench.run(INITDEAD + 2000);
  assert.deepEqual(bench.told, ["failover"]);
  assert.ok(bench.inbox[0]!.delayedMs! > 62_000);
});

Deno.test("a partition at any moment causes at most one copy on each side", () => {
  for (const alone of NODES) {
    for (const moment of MOMENTS) {
      for (const reachesRecipient of [true, false]) {
        const bench = new Bench();
        if (!reachesRecipient) bench.host(alone).channels.mail = "refuses";
        bench.see(NODES, problem("disk"));
        bench.run(moment);
        bench.loses = (from, to) => from === alone || to === alone;
        bench.run(5000);
        const story = `${alone} is cut off after ${moment} ms`;
        const copies = bench.inbox.length;
        assert.ok(copies === 1 || copies === 2 && reachesRecipient, story);
        assert.equal(new Set(bench.inbox.map(({ by }) => by === alone)).size, copies, story);
        bench.loses = () => false;
        bench.run(2 * BEAT);
        bench.host(alone).channels = {};
        bench.see(NODES);
        bench.run(5000);
        assert.deepEqual(bench.told.slice(copies), ["resolved disk"], story);
      }
    }
  }
});

Deno.test("a message is sent although links work in one direction or lose long datagrams", () => {
  const links = NODES.flatMap((from) => NODES.filter((to) => to !== from).map((to) => from + to));
  for (let broken = 0; broken < 1 << links.length; broken++) {
    for (const onlyLong of [false, true]) {
      const bench = new Bench();
      bench.loses = (from, to, isLong) =>
        (isLong || !onlyLong) && (broken & 1 << links.indexOf(from + to)) !== 0;
      bench.see(["a"], problem("disk", { severity: "critical" }));
      bench.run(DELAY + 14 * BEAT);
      assert.ok(bench.told.includes("problem disk"), `${broken} ${onlyLong}`);
    }
  }
});

Deno.test("the loss of every third heartbeat causes no duplicate", () => {
  for (let offset = 0; offset < 9; offset++) {
    const bench = new Bench();
    const phase = (node: string) => NODES.indexOf(node) * Math.floor(offset / 3);
    bench.loses = (from, to) => (bench.now / BEAT + offset + phase(from) + 2 * phase(to)) % 3 === 0;
    bench.see(NODES, problem("disk"), problem("down", { severity: "critical" }));
    bench.run(8000);
    assert.deepEqual(bench.told.sort(), ["problem disk", "problem down"]);
  }
});

Deno.test("a node that missed more messages than the ledger holds sends no duplicates when it returns", () => {
  const bench = new Bench();
  bench.see(NODES, problem("disk"));
  bench.run(DELAY + 2 * BEAT);
  bench.crash("a");
  for (let epoch = 0; epoch < KEPT + 20; epoch++) {
    bench.host("b").moves.push(move("failover", epoch));
    bench.run(3 * BEAT);
  }
  bench.start("a");
  bench.run(10_000);
  assert.equal(bench.inbox.length, KEPT + 21);
  const ledgers = NODES.map((node) => bench.host(node).notifier!.ledger);
  assert.equal(new Set(ledgers.map(({ digest }) => digest)).size, 1);
  assert.equal(ledgers[0]!.items.length, KEPT + 1, "the open problem is kept");
});

Deno.test("a long outage of the recipient costs few attempts and loses no message", () => {
  const bench = new Bench();
  for (const node of NODES) bench.host(node).channels.mail = "refuses";
  bench.see(NODES, ...Array.from({ length: 30 }, (_, index) => problem(`p${index}`)));
  bench.run(300_000);
  assert.ok(bench.attempts < 60, `${bench.attempts} attempts`);
  bench.host("w").channels = {};
  bench.run(60_000);
  assert.deepEqual([bench.told.length, new Set(bench.told).size], [30, 30]);
});

Deno.test("only the nodes that a channel names send on it", () => {
  const channels = [{ name: "mail", minSeverity: "warning", nodes: ["b"] }] as const;
  const bench = new Bench(NODES, { channels });
  bench.see(["w"], problem("disk"));
  bench.run(4000);
  assert.deepEqual(bench.inbox.map(({ by, node }) => [by, node]), [["b", "w"]]);
});

// Breaks when an agent that missed a clean shutdown raises an alarm about it.
Deno.test("a shutdown is no alarm on a restarted agent while another node remembers it", () => {
  const about = (code: string, more = {}) =>
    problem(`${code}:w`, { code, subject: { kind: "node", name: "w" }, ...more });
  const bench = new Bench();
  bench.crash("w");
  bench.see(["a"], about("node-stopped", { planned: true }));
  bench.start("b");
  bench.see(["b"], about("node-unreachable"));
  bench.run(INITDEAD + 5 * DELAY);
  bench.start("w");
  for (const node of ["a", "b"]) {
    bench.see([node]);
    bench.run(2 * BEAT);
  }
  bench.run(5 * DELAY);
  assert.deepEqual(bench.told, []);

  bench.crash("w");
  bench.see(["a", "b"], about("node-unreachable"));
  bench.run(5 * DELAY);
  assert.deepEqual(bench.told, ["problem node-unreachable"]);
});

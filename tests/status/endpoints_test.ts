/** How the results of several nodes combine into the state and the availability of an endpoint. */
import assert from "node:assert/strict";
import { HistoryFile } from "../../src/agent/endpoints/history_file.ts";
import { MAX_SPANS, WINDOW } from "../../src/status/endpoints/history.ts";
import { EndpointObserver } from "../../src/status/endpoints/observer.ts";
import { StartGrace } from "../../src/status/endpoints/start_grace.ts";
import { endpoints } from "../../src/wire/network_shapes.ts";

/** Three nodes whose clocks are days apart. */
class Nodes {
  readonly all = new Map([..."abw"].map((name) => [name, new EndpointObserver(name, 1)]));
  now = 0;

  clock(node: string): number {
    return this.now + "abw".indexOf(node) * 1e9;
  }

  /** A node that is not listed is off. */
  run(seconds: number, results: Record<string, "up" | "down" | "local" | "idle">): this {
    for (let second = 0; second < seconds; second++) {
      this.now += 1000;
      for (const [node, observer] of this.all) {
        const result = results[node] ?? "idle";
        observer.keepPeers((peer) => peer in results);
        if (result === "idle") observer.rest();
        else {observer.record(
            this.clock(node),
            result === "down" ? "refused" : null,
            result === "local",
          );}
        if (!(node in results)) continue;
        const sent = endpoints(
          { age: 0, groups: { web: observer.report(this.clock(node), true) } },
          "",
        );
        for (const peer of Object.keys(results).filter((peer) => peer !== node)) {
          this.all.get(peer)!.hear(node, sent.groups.web, this.clock(peer));
        }
      }
    }
    return this;
  }

  on(node: string) {
    return this.all.get(node)!.judge(this.clock(node), this.now);
  }
}

const WELL = { a: "idle", b: "up", w: "up" } as const;

Deno.test("a node that has crashed learns the outage that it caused", () => {
  const nodes = new Nodes().run(10, WELL).run(7, { b: "down", w: "down" });
  assert.equal(nodes.on("b").state, "down");
  assert.equal(nodes.on("b").outages[0]!.ongoing, true);
  nodes.run(80, { b: "idle", w: "up" }).run(4, { a: "up", b: "idle", w: "up" });
  for (const node of "abw") {
    const { state, measuredMs, outages } = nodes.on(node);
    const expected = [{ at: "1970-01-01T00:00:10.500Z", downMs: 7000 }];
    assert.deepEqual([state, measuredMs, outages], ["up", 100_000, expected]);
  }
});

Deno.test("a witness without a route causes no outage, even when it is the last other node", () => {
  const nodes = new Nodes().run(15, { ...WELL, w: "down" }).run(15, { a: "local", w: "down" });
  const { state, observers, blind, availability } = nodes.on("w");
  assert.deepEqual([state, observers, blind, availability], ["up", ["a"], ["w"], 1]);
  nodes.run(1, { a: "idle", w: "up" }).run(3, { a: "local", w: "down" });
  assert.equal(nodes.on("a").state, "down", "a local success does not outweigh a remote failure");
});

Deno.test("one failed request changes no verdict, and the time before the first success is not measured", () => {
  const failing = { a: "idle", b: "down", w: "down" } as const;
  const nodes = new Nodes();
  nodes.all.get("b")!.isBlind = false;
  nodes.run(30, failing);
  assert.deepEqual([nodes.on("a").state, nodes.on("a").availability], ["down", null]);
  assert.equal(nodes.run(5, WELL).run(1, failing).on("a").state, "up");
  assert.equal(nodes.run(5, WELL).on("a").downMs, 1000);
});

Deno.test("failed requests from a witness that has never reached the endpoint are not an outage", () => {
  // Breaks when a witness counts until another node has contradicted it.
  const { state, blind, downMs } = new Nodes().run(15, { a: "local", w: "down" }).on("a");
  assert.deepEqual([state, blind, downMs], ["up", ["w"], 0]);
});

Deno.test("failures from before a start are not blamed on the started service", () => {
  const down = new Nodes().run(2, WELL).run(5, { b: "down" }).on("b");
  const grace = new StartGrace();
  const states = [0, 1000, 9000].map((now) => grace.apply(down, now > 0, now, 500).state);
  assert.deepEqual(states, ["down", "unknown", "down"]);
});

/** Restarts an agent with a time of day that is `error` ahead. Returns the correct time of day. */
async function restart(
  nodes: Nodes,
  node: string,
  error: number,
  reboots: boolean,
): Promise<number> {
  const directory = Deno.makeTempDirSync();
  try {
    const [file, path] = [new HistoryFile(directory), `${directory}/endpoints.json`];
    await file.store(new Map([["web", nodes.all.get(node)!]]), nodes.clock(node));
    const stored = JSON.parse(Deno.readTextFileSync(path));
    const at = stored.at - error;
    Deno.writeTextFileSync(path, JSON.stringify({ ...stored, at, ...(reboots && { boot: "" }) }));
    nodes.all.set(node, new EndpointObserver(node, 1));
    nodes.now += 60_000;
    file.restore(new Map([["web", nodes.all.get(node)!]]), nodes.clock(node));
    return at + 60_000;
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

const PAIR = { a: "idle", b: "up" } as const;
const withOutage = () => new Nodes().run(5, PAIR).run(4, { ...PAIR, b: "down" }).run(90, PAIR);

Deno.test("a start with a wrong clock moves the history on no node", async () => {
  // Breaks when the time of day alone dates the stored history.
  for (const error of [3_600_000, -3_600_000, 2 * WINDOW]) {
    for (const [node, reboots] of [["a", true], ["b", true], ["b", false]] as const) {
      const nodes = withOutage();
      const { outages } = nodes.on("a");
      const time = await restart(nodes, node, error, reboots);
      nodes.all.get(node)!.judge(nodes.clock(node), time + error);
      nodes.run(10, WELL);
      for (const each of "abw") assert.deepEqual(nodes.on(each).outages, outages, each);
    }
  }
});

Deno.test("a node that is alone dates its history again when its clock is corrected", async () => {
  for (const error of [2 * WINDOW, -2 * WINDOW]) {
    const nodes = withOutage();
    const time = await restart(nodes, "b", error, true);
    nodes.all.get("b")!.judge(nodes.clock("b"), time + error);
    const { outages } = nodes.all.get("b")!.judge(nodes.clock("b"), time);
    assert.equal(time - Date.parse(outages[0]!.at), nodes.now - 5500);
  }
});

Deno.test("a peer's report cannot change the times of an outage that is already recorded", () => {
  const nodes = withOutage();
  const { outages } = nodes.on("a");
  const report = nodes.all.get("b")!.report(nodes.clock("b") + 3_600_000, true);
  nodes.all.get("a")!.hear("b", report, nodes.now);
  assert.deepEqual(nodes.on("a").outages, outages);
});

Deno.test("the history is limited in age and in size, and keeps its totals", async () => {
  // Breaks when dropping old spans changes the availability.
  const nodes = new Nodes().run(1001, PAIR);
  for (let round = 1; round <= MAX_SPANS; round++) {
    nodes.run(1, { ...PAIR, b: "down" }).run(1, PAIR);
    if (round % 100 === 0) nodes.on("a");
  }
  await restart(nodes, "a", 0, false);
  for (const node of "ab") {
    const { outageCount, downMs, measuredMs } = nodes.run(1, PAIR).on(node);
    assert.deepEqual([outageCount, downMs, measuredMs], [
      1000,
      1_000_000,
      node === "a" ? 3_000_000 : 3_001_000,
    ]);
    assert.ok(nodes.all.get(node)!.history.spans.get("b")!.length <= MAX_SPANS);
  }
  nodes.now += WINDOW;
  const { measuredMs, outageCount } = nodes.run(3, WELL).on("b");
  assert.deepEqual([measuredMs, outageCount], [2000, 0]);
});

Deno.test("the history survives a restart and a clock that was set back, and damage is harmless", async () => {
  const directory = Deno.makeTempDirSync();
  try {
    const nodes = new Nodes().run(5, WELL).run(4, { a: "idle", b: "down" }).run(5, WELL);
    await new HistoryFile(directory).store(new Map([["web", nodes.all.get("a")!]]), nodes.now);
    const path = `${directory}/endpoints.json`;
    const stored = Deno.readTextFileSync(path);
    const { downMs } = nodes.on("a");
    const cases = [[stored, downMs], [stored.replace('"at":', '"at":1'), downMs], [
      "{",
      0,
    ]] as const;
    for (const [text, expected] of cases) {
      Deno.writeTextFileSync(path, text);
      const observer = new EndpointObserver("a", 1);
      new HistoryFile(directory).restore(new Map([["web", observer]]), 0);
      assert.equal(observer.judge(0, 0).downMs, expected);
    }
    assert.equal(downMs, 4000);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});

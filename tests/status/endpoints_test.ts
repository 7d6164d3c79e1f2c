/** How the results of several nodes combine into the state and the availability of an endpoint. */
import assert from "node:assert/strict";
import { HistoryFile } from "../../src/agent/endpoints/history_file.ts";
import { MOST_SPANS, WINDOW } from "../../src/status/endpoints/history.ts";
import { EndpointObserver } from "../../src/status/endpoints/observer.ts";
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
  const nodes = new Nodes().run(30, failing);
  assert.deepEqual([nodes.on("a").state, nodes.on("a").availability], ["down", null]);
  assert.equal(nodes.run(5, WELL).run(1, failing).on("a").state, "up");
  assert.equal(nodes.run(5, WELL).on("a").downMs, 1000);
});

Deno.test("the history is limited in age and in size", () => {
  const nodes = new Nodes();
  for (let round = 0; round < MOST_SPANS; round++) nodes.run(1, { b: "down" }).run(1, { b: "up" });
  assert.equal(nodes.on("b").outageCount, MOST_SPANS / 2);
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

import assert from "node:assert/strict";
import { DEFAULT_OPTIONS, drawOptions } from "../../src/sim/ground/options.ts";
import { simulate } from "../../src/sim/simulation.ts";
import { parseWorld } from "../../src/sim/world_file.ts";
import { KNOWN_WORLDS } from "./seeds.ts";

const MINUTE = 60_000;

const saved = new URL("worlds/", import.meta.url);
for (const { name } of Deno.readDirSync(saved)) {
  const { found, options, faults } = parseWorld(Deno.readTextFileSync(new URL(name, saved)), name);
  Deno.test(`${name}: ${found}`, () => {
    assert.equal(simulate(options, { faults }).violation, null);
  });
}

for (const { found, options, faults } of KNOWN_WORLDS) {
  Deno.test(`seed ${options.seed}: ${found}`, () => {
    assert.equal(
      simulate({ ...DEFAULT_OPTIONS, ...options }, { faults: faults ?? null }).violation,
      null,
    );
  });
}

Deno.test("the same seed gives the same run", () => {
  const run = () => {
    const lines: string[] = [];
    const outcome = simulate(drawOptions(77, MINUTE), {
      trace: (line) => lines.push(line),
    });
    return { outcome, lines };
  };
  const [one, other] = [run(), run()];
  assert.deepEqual(one.outcome, other.outcome);
  assert.ok(one.lines.length > 100, "the run shows nothing");
  assert.deepEqual(one.lines, other.lines);
});

Deno.test("enabling a newer kind of fault does not change the faults before it first occurs", () => {
  // Breaks when the new kind shares the random stream of the others, so that existing seeds produce
  // different worlds.
  const faultsOf = (seed: number, grow: number) => {
    const weights = { ...DEFAULT_OPTIONS.weights, kill: 1, pause: 1, linkCut: 1, grow };
    return simulate({ ...DEFAULT_OPTIONS, seed, ambush: 0.2, weights }).faults;
  };
  let compared = 0;
  for (let seed = 1; seed <= 10; seed++) {
    const faults = faultsOf(seed, 1);
    const first = faults.findIndex(({ fault }) => fault === "enlarge");
    assert.deepEqual(faults.slice(0, first), faultsOf(seed, 0).slice(0, first));
    compared += first;
  }
  assert.ok(compared >= 20, `${compared} faults`);
});

Deno.test("a simulated forced promotion starts a new lineage and is reported as a split brain", () => {
  const lines: string[] = [];
  const outcome = simulate({ ...DEFAULT_OPTIONS, seed: 2, duration: 200_000 }, {
    faults: [
      { at: 40_000, fault: "cut", routes: ["n1-*"], for: 80_000 },
      { at: 60_000, fault: "cut", routes: ["n2-*"], for: 60_000 },
      { at: 65_000, fault: "kill", node: "n2", down: 2000 },
      { at: 90_000, fault: "command", node: "n1", command: { type: "promote", group: "web" } },
    ],
    trace: (line) => lines.push(line),
  });
  assert.equal(outcome.violation, null);
  assert.match(lines.join("\n"), /n2 +\[split-brain\].* SPLIT BRAIN: .* promoted by force/);
});

Deno.test("the only voter does not readmit a node that has stopped hearing it", () => {
  // The new list would need that node's vote, so the cluster would lose its quorum.
  const admissions: number[] = [];
  const { violation } = simulate({
    ...DEFAULT_OPTIONS,
    volumes: 0,
    layout: "web@n1=ip1",
    duration: 90_000,
  }, {
    faults: [
      { at: 20_000, fault: "cut", routes: ["n2>*"], for: 60_000 },
      { at: 20_000, fault: "cut", routes: ["n1>n2", "w1>n2"], for: 30_000 },
      { at: 30_000, fault: "command", node: "n2", command: { type: "forceQuorum" } },
    ],
    trace: (line) => line.includes("[admit-voter]") && admissions.push(parseFloat(line)),
  });
  assert.equal(violation, null);
  assert.ok(admissions[0]! >= 80_000, `${admissions}`);
});

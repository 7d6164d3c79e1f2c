import assert from "node:assert/strict";
import { drawWorld } from "../../src/sim/ground/themes.ts";
import { simulate } from "../../src/sim/simulation.ts";
import { hunt, unreachedRules } from "../../tools/hunt.ts";

/** Simulates as `bascule simulate` does, with violations in worlds 13 and 17 and a crash in 22. */
const PROGRAM = `
const value = (name) => Deno.args[Deno.args.indexOf(name) + 1];
if (Deno.args.includes("--save")) {
  Deno.writeTextFileSync(value("--save"), Deno.args.slice(1, -2).join(" "));
  Deno.exit(1);
}
const from = Number(value("--from"));
for (let seed = from; seed < from + Number(value("--seeds")); seed += Number(value("--stride"))) {
  if (seed === 22) Deno.exit(70);
  const rules = Deno.args.includes("--theme") ? ["fence"] : ["take"];
  console.log(JSON.stringify({ seed, rules, violation: [13, 17].includes(seed) ? "P1: lost" : null }));
}
`;

Deno.test("a hunt saves each world that violates a guarantee, and continues after a crash", async () => {
  const folder = await Deno.makeTempDir();
  try {
    const file = `${folder}/program.js`;
    await Deno.writeTextFile(file, PROGRAM);
    const program = [Deno.execPath(), "run", "-A", "--no-config", "--quiet", file];
    const themes = [undefined, "pair", "era", "push"] as const;
    const found = await hunt({ time: 0, from: 10, folder, batch: 6, themes, program });
    const rules = new Set(["take", "fence"]);
    assert.deepEqual(found, { worlds: 24, broken: ["13", "pair-17", "era-22"], rules });
    assert.equal(await Deno.readTextFile(`${folder}/13.jsonl`), "--seed 13");
    assert.equal(await Deno.readTextFile(`${folder}/pair-17.jsonl`), "--seed 17 --theme pair");
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
});

Deno.test("a hunt lists the rules that no world reached, but not those of the daemon", () => {
  const [summary, ...chapters] = unreachedRules(new Set(["take", "fence"]));
  const listed = chapters.flatMap((line) => line.split(": ")[1]!.split(", "));
  assert.match(
    summary!,
    new RegExp(`reached ${listed.length} of the ${listed.length + 2} journal`),
  );
  for (const rule of ["solo", "split-brain", "failback"]) assert.ok(listed.includes(rule), rule);
  for (const rule of ["take", "fence", "link-bound"]) assert.ok(!listed.includes(rule), rule);
});

Deno.test("an exception outside the agents is an outcome with the faults that led to it", () => {
  // Breaks when the exception ends the process before the world can be saved.
  const options = drawWorld(1, 60_000, "pair");
  const kill = { at: options.duration / 2, fault: "kill", node: "n1", down: 100 } as const;
  const { violation, faults } = simulate(options, {
    faults: [kill],
    prepare: ({ schedule }) =>
      schedule.after(options.duration, () => {
        throw new TypeError("planted");
      }),
  });
  assert.match(violation ?? "", /^exception: .*TypeError: planted\n +at /);
  assert.deepEqual(faults, [kill]);
});

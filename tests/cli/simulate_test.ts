import assert from "node:assert/strict";

const ROOT = new URL("../..", import.meta.url).pathname;

async function simulate(...args: string[]): Promise<{ code: number; out: string; err: string }> {
  const { code, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", "--quiet", `${ROOT}main.ts`, "simulate", ...args],
    env: { NO_COLOR: "1" },
    stdin: "null",
  }).output();
  const text = (bytes: Uint8Array) => new TextDecoder().decode(bytes);
  return { code, out: text(stdout), err: text(stderr) };
}

Deno.test("simulate reports invalid options in one line with a suggested fix", async () => {
  const config = ["-c", `${ROOT}config/bascule.toml`];
  const cases: [string[], RegExp][] = [
    [
      ["--shrink"],
      /^--shrink applies to a single world\. Select one with --seed N or --faults FILE\n$/,
    ],
    [["--seed", "1", "--faults", "x"], /^--seed and --faults each select a world/],
    [
      ["--faults", "/nowhere"],
      /^\/nowhere: no such file\. To save a world, use --seed N --save FILE\n$/,
    ],
    [[...config, "--crash", "node9@5s"], /no node named node9.*node1/],
    [
      [...config, "--crash", "witness@50s", "--until", "9s"],
      /^--until 9s: the last event is at 50\.000 s\. Specify a later time\n$/,
    ],
    [config, /bascule\.toml: specify an event to simulate, for example --crash NODE@5s/],
    [
      [...config, "--crash", "witness@5s", "--seeds", "9"],
      /^--seeds has no effect with what-if options/,
    ],
    [["--seed", "1", "--jobs", "2"], /^--jobs has no effect with --seed N\. Remove it\n$/],
    [["-c", "/nowhere.toml", "--crash", "a@5s"], /^\/nowhere\.toml: no such file/],
  ];
  for (const [args, expected] of cases) {
    const { code, out, err } = await simulate(...args);
    assert.deepEqual([code, out], [2, ""], args.join(" "));
    assert.match(err, expected);
  }
});

Deno.test("a what-if simulation prints the timeline and the final state", async () => {
  const args = ["-c", `${ROOT}config/bascule.toml`, "--power", "node1@5s", "--until", "20s"];
  const { code, out, err } = await simulate(...args);
  assert.deepEqual([code, err], [0, ""]);
  assert.match(out, / 5\.000 {2}you +power node=node1\n/);
  assert.match(out, /node2 +take +web: The lease of node1 has expired, so node2 is taking over/);
  assert.match(out, /\nnode +node1 +agent not running\n/);
  assert.match(out, /\ngroup +web +running on node2\n/);
  const [, outage] = /\noutage +web +(\d\.\d+) s in total: .*\(node1 → node2\)\n$/.exec(out)!;
  // The node is declared dead 3 s after its last heartbeat, which is up to 200 ms old. The failover
  // and the start follow.
  assert.ok(Number(outage) > 2.8 && Number(outage) < 3.3, `an outage of ${outage} s`);
});

Deno.test("simulate replays a saved world with the same result", async () => {
  const directory = await Deno.makeTempDir();
  try {
    const file = `${directory}/w.jsonl`;
    const saved = await simulate("--seed", "3", "--minutes", "2", "--save", file);
    assert.equal(saved.code, 0, saved.out + saved.err);
    const again = await simulate("--faults", file);
    assert.equal(again.code, 0, again.out + again.err);
    const [, totals] = again.out.split("\n");
    assert.equal(totals, saved.out.split("\n")[1]);
    assert.match(totals!, /^1 seed, .* 0 violations$/);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});

Deno.test("simulate runs seeds in parallel processes and prints the totals", async () => {
  const args = ["--seeds", "4", "--from", "10", "--minutes", "0.5", "--jobs", "2"];
  const { code, out } = await simulate(...args);
  assert.equal(code, 0, out);
  assert.match(out, /^4 worlds starting at seed 10, 0\.5 minutes each\n/);
  assert.match(out, /\n\d+ seeds per minute; average per world: \d+ faults, \d+ group starts, /);
  assert.match(out, /\n4 seeds, \d+\.\d simulated hours, 0 violations\n$/);
});

/** The provider that runs commands, the schedule of requests, and the loading of this code. */
import assert from "node:assert/strict";
import { Pace } from "../../../src/resource/provider/pace.ts";
import { filesUnder, textOf } from "../../../tools/source_tree.ts";
import { lives, numberIn, sh } from "../fixtures.ts";
import { until } from "../../wait.ts";
import { Bench, LOOPBACK, start } from "./bench.ts";
import { SECRET } from "./cloud.ts";
import { HetznerCloud } from "./hetzner_cloud.ts";

class Scripts extends Bench<HetznerCloud> {
  constructor() {
    super(new HetznerCloud("", LOOPBACK));
  }

  of(name: string, claim: string, holder: string) {
    const command = (script: string) => JSON.stringify(sh(`cd ${this.directory}; ${script}`));
    Deno.writeTextFileSync(`${this.directory}/key`, `KEY="${SECRET}"`);
    return this.claimant(
      "alpha",
      `kind = "command"\ncredentials_file = "${this.directory}/key"
      claim = ${command(claim)}\nholder = ${command(holder)}`,
      `kind = "external", address = "${name}", start_timeout = "1s"`,
    );
  }
}

Deno.test("a start ends only when the holder command confirms the claim", async () => {
  await using scripts = new Scripts();
  const claim = 'cat "$BASCULE_CREDENTIALS_FILE"; echo $BASCULE_SERVER >$BASCULE_ADDRESS';
  const alpha = scripts.of("one.example", claim, "cat published 2>/dev/null || echo beta");
  alpha.begin();
  await until(
    "the claim has run",
    () => Deno.readTextFile(`${scripts.directory}/one.example`).catch(() => ""),
  );
  await assert.rejects(start(alpha, 300), /points the address at beta$/);
  await Deno.symlink("one.example", `${scripts.directory}/published`);
  await start(alpha);
  assert.equal(scripts.context.lines[0], 'output external:one.example: KEY="…"');
});

Deno.test("a claim is made although the holder command fails", async () => {
  await using scripts = new Scripts();
  const alpha = scripts.of("two.example", "touch claimed", "echo hunter2 >&2; exit 3");
  await start(alpha);
  await Deno.stat(`${scripts.directory}/claimed`);
  assert.deepEqual(alpha.caveat(), {
    unconfirmed: "provider cloud: the holder command exited with code 3",
  });
});

Deno.test("a restart does not time out because the holder command hangs", async () => {
  await using scripts = new Scripts();
  const alpha = scripts.of("four.example", "true", "sleep 100");
  alpha.inherit();
  await start(alpha);
  assert.match(alpha.caveat().unconfirmed!, /has not answered/);
});

Deno.test("the loss of the lease kills a claim command and its children", async () => {
  await using scripts = new Scripts();
  const alpha = scripts.of("three.example", "sleep 100 & echo $! >pid; wait", "true");
  alpha.begin();
  const pid = await numberIn(`${scripts.directory}/pid`);
  await alpha.end();
  assert.ok(!lives(pid));
});

Deno.test("reads slow down after a failover, and so do claims against a rival", () => {
  const pace = new Pace(0);
  const pauses = (spacing: number, isUrgent = false) =>
    [0, 30_000, 900_000].map((now) => pace.pause(now, { isUrgent, interval: 10_000, spacing }));
  assert.deepEqual(pauses(0), [1000, 3000, 10_000]);
  assert.deepEqual(pauses(60_000), [1000, 30_000, 60_000]);
  assert.deepEqual(pauses(60_000, true), pauses(0));
  const seconds = Array.from({ length: 100 }, (_, second) => second)
    .filter((second) => pace.mayClaim(1000 * second) && (pace.claimed(1000 * second), true));
  assert.deepEqual(seconds, [0, 2, 6, 14, 30, 60, 90]);
});

// Breaks when an agent without providers would load their code.
Deno.test("the providers are only imported on demand", () => {
  const eager = /^import (?!type )[^;]*\/provider\/[^;]*;/m;
  assert.match(textOf("tests/resource/provider/bench.ts"), eager);
  assert.deepEqual(filesUnder("src").filter((path) => eager.test(textOf(path))), []);
});

/** Tests the choice between replication networks in simulated time. */
import assert from "node:assert/strict";
import { PathJudge, type Trial } from "../../src/dataplane/speed/path_judge.ts";
import { InterfaceCounters } from "../../src/os/net/interface_load.ts";

const MIB = 1024 * 1024;

/** The rates are in MiB/s. */
function path(rate: number, loss = 0, load = 0): Trial {
  return { rate: rate * MIB, loss, load: load * MIB };
}

const [FAST, SLOW, LOSSY] = [path(100), path(1), path(5, 0.05)];

/** A link that follows the judge. */
class Link {
  readonly judge: PathJudge;
  current = 0;
  switches = 0;
  trials = 0;
  #now = 0;

  constructor(paths = 2) {
    this.judge = new PathJudge(paths);
  }

  /** `share` is the part of the time in which the link sends. */
  run(seconds: number, paths: readonly (Trial | null)[], share = 1): this {
    for (let passed = 0; passed < seconds; passed += 5) {
      const [now, { judge, current }] = [this.#now += 5000, this];
      const { rate, loss, load } = paths[current]!;
      const [bytes, waitedMs] = [5 * rate * share, 5000 * share];
      const packets = bytes / 1448;
      const traffic = { bytes, packets, lostPackets: loss * packets, waitedMs };
      judge.observe(now, current, traffic, 5000, () => load);
      if (judge.isTrialDue(now)) {
        this.trials++;
        this.current = judge.conclude(now, current, paths);
      }
      if (current > 0 && paths[0] && judge.requestReturn(now)) this.current = 0;
      if (this.current !== current) this.switches++;
    }
    return this;
  }

  /** The path in use, the number of switches, and the fault of the preferred path. */
  get state() {
    return [this.current, this.switches, this.judge.faultOf(0)?.fault];
  }
}

for (const [fault, bad] of [["slow", SLOW], ["lossy", LOSSY]] as const) {
  Deno.test(`a ${fault} path is left until it has recovered`, () => {
    // Breaks when the link returns merely because the path is reachable or the volume is idle.
    const link = new Link();
    assert.deepEqual(link.run(25, [bad, FAST]).state, [1, 1, fault]);
    assert.deepEqual(link.run(3600, [bad, FAST], 0).state, [1, 1, fault]);
    assert.deepEqual(link.run(600, [null, FAST]).state, [1, 1, fault]);
    assert.deepEqual(link.run(65, [FAST, FAST], 0).state, [0, 2, undefined]);
  });

  Deno.test(`a path that is ${fault} again and again is eventually avoided`, () => {
    // Breaks when the pause between trials does not grow.
    const link = new Link();
    for (let n = 0; n < 30; n++) link.run(150, [bad, FAST]).run(90, [FAST, FAST]);
    assert.ok(link.switches <= 5, `${link.switches} switches`);
  });

  Deno.test(`a ${fault} path is left for the first healthy one`, () => {
    // Breaks when the next address is used regardless of its trial.
    assert.deepEqual(new Link(4).run(600, [bad, null, bad, FAST]).state, [3, 1, fault]);
  });
}

Deno.test("a lossy path without a better alternative is reported and kept", () => {
  // Breaks when the report depends on a trial, or when the link alternates between bad paths.
  for (const others of [[], [null], [LOSSY], [SLOW]]) {
    const link = new Link(1 + others.length);
    assert.deepEqual(link.run(600, [LOSSY, ...others]).state, [0, 0, "lossy"]);
    assert.deepEqual(link.run(15, [FAST, ...others]).state, [0, 0, undefined]);
  }
});

Deno.test("a link that has timed out does not return to a slow path", () => {
  // Breaks when the return does not wait for a trial.
  const link = Object.assign(new Link(), { current: 1 });
  assert.deepEqual(link.run(600, [SLOW, FAST]).state, [1, 0, "slow"]);
});

Deno.test("a short disturbance of a path changes nothing", () => {
  // Breaks when a single measurement decides.
  const link = new Link();
  for (let n = 0; n < 20; n++) link.run(10, [path(1, 0.2), FAST]).run(60, [FAST, FAST]);
  assert.deepEqual(link.state, [0, 0, undefined]);
});

const HEALTHY: Record<string, readonly [paths: Trial[], share: number, mostTrials: number]> = {
  "a saturated link beside an equal one": [[path(11), path(11)], 1, 10],
  "a link that other volumes saturate": [[path(0.5, 0, 11), path(11)], 1, 10],
  "the congestion loss of a resync": [[path(3, 0.04, 110), FAST], 1, 0],
  "a saturated gigabit link beside a faster one": [[path(110), path(1100)], 1, 0],
  "a link that waits for a slow disk or processor": [[FAST, FAST], 0.001, 0],
  "a slow fallback": [[path(11), SLOW], 1, 10],
  "a single slow link": [[SLOW], 1, 0],
};

for (const [name, [paths, share, mostTrials]] of Object.entries(HEALTHY)) {
  Deno.test(`no path is reported for ${name}`, () => {
    // Breaks when a busy network is taken for a faulty one, or is measured needlessly.
    const link = new Link(paths.length).run(600, paths, share);
    assert.ok(paths.every((_, index) => !link.judge.faultOf(index)));
    assert.equal(link.switches, 0);
    assert.ok(link.trials <= mostTrials, `${link.trials} trials`);
  });
}

Deno.test("the load of an interface is that of its busier direction", () => {
  // Breaks when the wrong columns of /proc/net/dev are read.
  const at = (now: number, received: number, sent: number) =>
    new InterfaceCounters(now, `  eth0.5: ${received} 1 0 0 0 0 0 0 ${sent} 1 0 0 0 0 0 0\n`);
  assert.equal(at(2000, 30, 500).rateSince(at(0, 10, 100), "eth0.5"), 200);
  assert.equal(at(2000, 910, 500).rateSince(at(0, 10, 100), "eth0.5"), 450);
  assert.equal(at(2000, 30, 500).rateSince(at(0, 10, 100), "eth0"), 0);
});

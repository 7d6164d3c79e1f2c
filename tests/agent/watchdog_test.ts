import assert from "node:assert/strict";
import { WatchdogKeeper } from "../../src/agent/fencing/watchdog.ts";
import type { WatchdogConfig } from "../../src/config/types.ts";
import type { Watchdog } from "../../src/os/device/watchdog.ts";

const CONFIG: WatchdogConfig = { device: "/dev/watchdog0", timeout: 5000, required: false };

/** A watchdog keeper with a fake device that records its commands. */
class Fixture {
  readonly told: string[] = [];
  readonly rules: string[] = [];
  readonly unfit: (string | null)[] = [];
  active = true;
  missing = false;
  stays = false;
  hasFired = false;
  isBroken = false;
  /** The longest timeout that the device supports, in seconds. */
  longest = Infinity;
  /** When the device was last fed. Consecutive feedings appear only once in `told`. */
  fedAt = 0;
  #now = 0;
  keeper: WatchdogKeeper;
  readonly #config: Partial<WatchdogConfig>;
  /** The content of the watchdog mark, which survives a restart. */
  #left: number | null = null;

  constructor(config: Partial<WatchdogConfig> = {}) {
    this.#config = config;
    this.keeper = this.#start();
  }

  /** Simulates a restart of the agent. */
  restart(): void {
    this.keeper = this.#start();
  }

  #start(): WatchdogKeeper {
    const open = (_path: string, seconds: number): Watchdog => {
      if (this.missing) throw new Error("there is none");
      this.told.push(`arm ${seconds}`);
      return {
        identity: "fake",
        timeout: Math.min(seconds, this.longest),
        stays: this.stays,
        hasFired: this.hasFired,
        feed: () => {
          if (this.isBroken) throw new Error("I/O error");
          this.fedAt = this.#now;
          if (this.told.at(-1) !== "feed") this.told.push("feed");
        },
        setTimeout: (seconds: number) => this.told.push(`timeout ${seconds}`),
        disarm: () => this.told.push("disarm"),
        expire: () => this.told.push("expire"),
        restart: () => this.told.push("restart"),
      };
    };
    return new WatchdogKeeper(
      { ...CONFIG, ...this.#config },
      {
        node: "node1",
        active: () => this.active,
        unfit: (reason) => this.unfit.push(reason),
        note: (_level, rule) => this.rules.push(rule),
      },
      { read: () => this.#left, write: (deaths) => void (this.#left = deaths) },
      open,
    );
  }

  /**
   * Simulates a step of the core every 100 ms between these times, and returns the device's
   * commands.
   */
  steps(from: number, to: number): string[] {
    this.told.length = 0;
    for (this.#now = from; this.#now <= to; this.#now += 100) this.keeper.stepped(this.#now);
    return this.told;
  }
}

Deno.test("the watchdog is fed by steps of the core, and by nothing else", () => {
  const fixture = new Fixture();
  assert.deepEqual(fixture.steps(0, 3000), ["arm 5", "feed"]);
  // The core hangs for a while. A single late step feeds the watchdog again.
  assert.deepEqual(fixture.steps(7500, 7500), ["feed"]);
});

Deno.test("the watchdog is disarmed while nothing runs, and armed before a group starts", () => {
  const fixture = new Fixture();
  fixture.steps(0, 1000);
  fixture.active = false;
  assert.deepEqual(fixture.steps(1100, 9000), ["disarm"]);
  assert.equal(fixture.keeper.status?.state, "off");
  fixture.told.length = 0;
  assert.equal(fixture.keeper.arm(9100), null);
  assert.deepEqual(fixture.told, ["arm 5"]);
});

Deno.test("a watchdog that cannot be disarmed is fed as long as the agent runs", () => {
  const fixture = new Fixture();
  fixture.stays = true;
  fixture.steps(0, 1000);
  fixture.active = false;
  assert.deepEqual(fixture.steps(1100, 4000), ["feed"]);
  assert.ok(fixture.rules.includes("watchdog-stays"));
});

Deno.test("a clean exit disarms the watchdog only if no resource is still running", () => {
  const [clean, left] = [new Fixture(), new Fixture()];
  for (const { keeper } of [clean, left]) keeper.stepped(0);
  clean.active = false;
  clean.keeper.close();
  left.keeper.close();
  assert.deepEqual(clean.told, ["arm 5", "disarm"]);
  assert.deepEqual(left.told, ["arm 5"]);
  assert.ok(left.rules.includes("watchdog-left"));
});

Deno.test("a node runs no group until its required watchdog can be armed", () => {
  const fixture = new Fixture({ required: true });
  fixture.missing = true;
  fixture.steps(0, 5000);
  assert.match(fixture.unfit.join(), /^the watchdog cannot be armed: there is none/);
  assert.match(fixture.keeper.arm(5100) ?? "", /there is none/);
  assert.deepEqual(fixture.rules, ["watchdog-failed"]);
  fixture.missing = false;
  fixture.steps(5200, 20_000);
  assert.equal(fixture.unfit.at(-1), null);
  assert.equal(fixture.keeper.status?.state, "armed");
});

Deno.test("a missing optional watchdog does not prevent a start", () => {
  const fixture = new Fixture();
  fixture.missing = true;
  assert.equal(fixture.keeper.arm(0), null);
  assert.deepEqual(fixture.unfit, []);
  assert.equal(fixture.keeper.status?.state, "failed");
});

Deno.test("the watchdog is no longer fed once a reset has been requested", async () => {
  const fixture = new Fixture({ timeout: 1000 });
  fixture.keeper.stepped(0);
  const survived = fixture.keeper.reset(100);
  assert.deepEqual(fixture.steps(200, 5000), []);
  assert.equal(fixture.keeper.status?.state, "resetting");
  await survived;
  assert.deepEqual(fixture.told, ["expire", "restart"]);
});

Deno.test("a reset returns immediately if there is no watchdog", async () => {
  const fixture = new Fixture();
  fixture.missing = true;
  await fixture.keeper.reset(0);
  assert.deepEqual(fixture.told, []);
});

Deno.test("a watchdog with a shorter timeout than requested is fed in time", () => {
  const fixture = new Fixture({ timeout: 600_000 });
  fixture.longest = 1;
  assert.deepEqual(fixture.steps(0, 600), ["arm 600", "feed"]);
  assert.equal(fixture.fedAt, 600);
});

Deno.test("a starting agent tests the watchdog, and leaves it disarmed while nothing runs", () => {
  const fixture = new Fixture();
  fixture.active = false;
  assert.deepEqual(fixture.steps(0, 5000), ["arm 5", "disarm"]);
  fixture.keeper.close();
  fixture.restart();
  assert.equal(fixture.keeper.inherited, false);
});

Deno.test("the watchdog is disarmed at the first step after maintenance mode begins", () => {
  const fixture = new Fixture();
  fixture.steps(0, 0);
  fixture.active = false;
  fixture.keeper.recheck();
  assert.deepEqual(fixture.steps(100, 100), ["disarm"]);
});

Deno.test("a restarted agent feeds the watchdog that a crashed agent left armed", () => {
  const fixture = new Fixture();
  fixture.steps(0, 1000);
  fixture.restart();
  assert.equal(fixture.keeper.inherited, true);
  assert.deepEqual(fixture.steps(4000, 5000), ["arm 5", "feed"]);
  fixture.active = false;
  fixture.steps(6000, 6000);
  fixture.restart();
  assert.equal(fixture.keeper.inherited, false);
});

Deno.test("an agent in a crash loop stops feeding the watchdog while resources are running", () => {
  // Breaks when a service keeps running beside its copy on the new active node for as long as the
  // agent keeps crashing.
  const fixture = new Fixture();
  fixture.steps(0, 1000);
  let now = 1000;
  const crash = (life: number) => {
    fixture.restart();
    const told = fixture.steps(now + 3000, now + 3000 + life).slice();
    now += 3000 + life;
    return told;
  };
  for (let death = 1; death <= 5; death++) assert.equal(crash(500)[0], "arm 5");
  assert.deepEqual(crash(3000), []);
  assert.ok(fixture.rules.includes("watchdog-left"));
  // The agent has stopped all resources before the watchdog fired.
  fixture.active = false;
  assert.deepEqual(fixture.steps(now + 100, now + 1100), ["arm 5", "disarm"]);
});

Deno.test("crashes after a long uptime do not count as a crash loop", () => {
  const fixture = new Fixture();
  for (let day = 0; day < 10; day++) {
    assert.equal(fixture.steps(day * 86_400_000, day * 86_400_000 + 40_000)[0], "arm 5");
    fixture.restart();
  }
});

Deno.test("nearly the whole watchdog timeout remains whenever the agent dies", () => {
  // Breaks when a crash resets a machine on which the agent takes three seconds to start.
  const fixture = new Fixture();
  fixture.steps(0, 900);
  for (let death = 1000; death < 3000; death += 100) {
    fixture.steps(death, death);
    assert.ok(death - fixture.fedAt <= 300, `${death - fixture.fedAt} ms`);
  }
});

Deno.test("a watchdog that cannot be fed is logged once, and reported until it recovers", () => {
  const fixture = new Fixture();
  fixture.steps(0, 1000);
  fixture.isBroken = true;
  fixture.steps(1100, 4000);
  assert.deepEqual(fixture.rules, ["watchdog-armed", "watchdog-deaf"]);
  assert.equal(fixture.keeper.status?.problem, "I/O error");
  fixture.isBroken = false;
  fixture.steps(4100, 6000);
  assert.equal(fixture.keeper.status?.problem, null);
});

Deno.test("a reboot that the watchdog caused is logged only when it is first armed", () => {
  const fixture = new Fixture();
  fixture.hasFired = true;
  for (const [index, active] of [true, false, true].entries()) {
    fixture.active = active;
    fixture.steps(index * 10_000, index * 10_000 + 9000);
  }
  const expected = ["watchdog-armed", "watchdog-fired", "watchdog-off", "watchdog-armed"];
  assert.deepEqual(fixture.rules, expected);
});

Deno.test("an exit logs a warning if the watchdog cannot be disarmed", () => {
  const fixture = new Fixture();
  fixture.stays = true;
  fixture.steps(0, 1000);
  fixture.active = false;
  fixture.rules.length = 0;
  fixture.keeper.close();
  assert.deepEqual(fixture.rules, ["watchdog-stays"]);
});

Deno.test("a new timeout reaches the armed device without disarming it", () => {
  const fixture = new Fixture();
  fixture.steps(0, 1000);
  fixture.keeper.follow({ ...CONFIG, timeout: 2000 });
  assert.deepEqual(fixture.told, ["arm 5", "feed", "timeout 2"]);
});

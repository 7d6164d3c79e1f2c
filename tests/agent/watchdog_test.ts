import assert from "node:assert/strict";
import { WatchdogKeeper } from "../../src/agent/fencing/watchdog.ts";
import type { WatchdogConfig } from "../../src/config/types.ts";
import type { Watchdog } from "../../src/os/device/watchdog.ts";

const CONFIG: WatchdogConfig = { device: "/dev/watchdog0", timeout: 5000, required: false };

/** A watchdog that writes down what it is told, and its keeper. */
class Stand {
  readonly told: string[] = [];
  readonly rules: string[] = [];
  readonly unfit: (string | null)[] = [];
  active = true;
  missing = false;
  stays = false;
  /** The longest timeout of the device, seconds. */
  longest = Infinity;
  /** When it was fed last; its many feedings count as one in what it was told. */
  fedAt = 0;
  #now = 0;
  keeper: WatchdogKeeper;
  readonly #config: Partial<WatchdogConfig>;
  /** What agents leave their successors. */
  #left: number | null = null;

  constructor(config: Partial<WatchdogConfig> = {}) {
    this.#config = config;
    this.keeper = this.#start();
  }

  /** The agent was killed, or has ended, and is started again. */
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
        hasFired: false,
        feed: () => {
          this.fedAt = this.#now;
          if (this.told.at(-1) !== "feed") this.told.push("feed");
        },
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

  /** Steps of the cluster core every 100 ms, from and to these times; gives what the watchdog was told. */
  steps(from: number, to: number): string[] {
    this.told.length = 0;
    for (this.#now = from; this.#now <= to; this.#now += 100) this.keeper.stepped(this.#now);
    return this.told;
  }
}

Deno.test("the watchdog is fed by steps of the core, and by nothing else", () => {
  const stand = new Stand();
  assert.deepEqual(stand.steps(0, 3000), ["arm 5", "feed"]);
  // Nobody calls: the core hangs. One late step is enough again.
  assert.deepEqual(stand.steps(7500, 7500), ["feed"]);
});

Deno.test("it is armed while something runs here, and before anything starts", () => {
  const stand = new Stand();
  stand.steps(0, 1000);
  stand.active = false;
  assert.deepEqual(stand.steps(1100, 9000), ["disarm"]);
  assert.equal(stand.keeper.status?.state, "off");
  stand.told.length = 0;
  assert.equal(stand.keeper.arm(9100), null);
  assert.deepEqual(stand.told, ["arm 5"]);
});

Deno.test("one that cannot be switched off is fed as long as the agent lives", () => {
  const stand = new Stand();
  stand.stays = true;
  stand.steps(0, 1000);
  stand.active = false;
  assert.deepEqual(stand.steps(1100, 4000), ["feed"]);
  assert.ok(stand.rules.includes("watchdog-stays"));
});

Deno.test("an end in order switches it off only if nothing is left running", () => {
  const [clean, left] = [new Stand(), new Stand()];
  for (const { keeper } of [clean, left]) keeper.stepped(0);
  clean.active = false;
  clean.keeper.close();
  left.keeper.close();
  assert.deepEqual(clean.told, ["arm 5", "disarm"]);
  assert.deepEqual(left.told, ["arm 5"]);
  assert.ok(left.rules.includes("watchdog-left"));
});

Deno.test("a node without the watchdog that it needs runs no group until it has it", () => {
  const stand = new Stand({ required: true });
  stand.missing = true;
  stand.steps(0, 5000);
  assert.match(stand.unfit.join(), /^the watchdog cannot be armed: there is none/);
  assert.match(stand.keeper.arm(5100) ?? "", /there is none/);
  assert.deepEqual(stand.rules, ["watchdog-failed"]);
  stand.missing = false;
  stand.steps(5200, 20_000);
  assert.equal(stand.unfit.at(-1), null);
  assert.equal(stand.keeper.status?.state, "armed");
});

Deno.test("a watchdog that is not required keeps nothing from starting", () => {
  const stand = new Stand();
  stand.missing = true;
  assert.equal(stand.keeper.arm(0), null);
  assert.deepEqual(stand.unfit, []);
  assert.equal(stand.keeper.status?.state, "failed");
});

Deno.test("a machine that is to be reset gets no sign of life any more", async () => {
  const stand = new Stand({ timeout: 1000 });
  stand.keeper.stepped(0);
  const survived = stand.keeper.reset(100);
  assert.deepEqual(stand.steps(200, 5000), []);
  assert.equal(stand.keeper.status?.state, "resetting");
  await survived;
  assert.deepEqual(stand.told, ["expire", "restart"]);
});

Deno.test("without a watchdog a reset says at once that it does not happen", async () => {
  const stand = new Stand();
  stand.missing = true;
  await stand.keeper.reset(0);
  assert.deepEqual(stand.told, []);
});

Deno.test("a device that has less time than it was asked for is fed in time", () => {
  const stand = new Stand({ timeout: 600_000 });
  stand.longest = 1;
  assert.deepEqual(stand.steps(0, 600), ["arm 600", "feed"]);
  assert.equal(stand.fedAt, 600);
});

Deno.test("an agent that starts tries the device, and leaves it off while nothing runs", () => {
  const stand = new Stand();
  stand.active = false;
  assert.deepEqual(stand.steps(0, 5000), ["arm 5", "disarm"]);
  stand.keeper.close();
  stand.restart();
  assert.equal(stand.keeper.inherited, false);
});

Deno.test("maintenance switches it off at once", () => {
  const stand = new Stand();
  stand.steps(0, 0);
  stand.active = false;
  stand.keeper.recheck();
  assert.deepEqual(stand.steps(100, 100), ["disarm"]);
});

Deno.test("the next agent takes over what one that died left armed", () => {
  const stand = new Stand();
  stand.steps(0, 1000);
  stand.restart();
  assert.equal(stand.keeper.inherited, true);
  assert.deepEqual(stand.steps(4000, 5000), ["arm 5", "feed"]);
  stand.active = false;
  stand.steps(6000, 6000);
  stand.restart();
  assert.equal(stand.keeper.inherited, false);
});

Deno.test("agents that die again and again do not keep alive what none of them stops", () => {
  // Breaks when a service runs on beside the new owner's for as long as its agent crashes.
  const stand = new Stand();
  stand.steps(0, 1000);
  let now = 1000;
  const crash = (life: number) => {
    stand.restart();
    const told = stand.steps(now + 3000, now + 3000 + life).slice();
    now += 3000 + life;
    return told;
  };
  for (let death = 1; death <= 5; death++) assert.equal(crash(500)[0], "arm 5");
  assert.deepEqual(crash(3000), []);
  assert.ok(stand.rules.includes("watchdog-left"));
  // It has stopped all in time.
  stand.active = false;
  assert.deepEqual(stand.steps(now + 100, now + 1100), ["arm 5", "disarm"]);
});

Deno.test("an agent that lived for long before it died is no young death", () => {
  const stand = new Stand();
  for (let day = 0; day < 10; day++) {
    assert.equal(stand.steps(day * 86_400_000, day * 86_400_000 + 40_000)[0], "arm 5");
    stand.restart();
  }
});

Deno.test("whenever an agent dies, nearly all of the timeout is left for the next one", () => {
  // Breaks when a crash has a machine reset on which an agent takes three seconds to start.
  const stand = new Stand();
  stand.steps(0, 900);
  for (let death = 1000; death < 3000; death += 100) {
    stand.steps(death, death);
    assert.ok(death - stand.fedAt <= 300, `${death - stand.fedAt} ms`);
  }
});

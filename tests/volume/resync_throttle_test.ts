import assert from "node:assert/strict";
import { DEFAULT_RESYNC } from "../../src/config/sections/resync.ts";
import type { ResyncSettings } from "../../src/config/types.ts";
import { ResyncThrottle } from "../../src/volume/throttle/resync_throttle.ts";

const MIB = 1024 * 1024;
const STEP = 10;

/** A model of a machine with a maximum copy rate, on which client latency grows with that rate. */
interface Machine {
  /** The client latency without copying, in milliseconds, or null if there are no clients. */
  readonly latency: number | null;
  /** The additional latency at the maximum rate, as a multiple of `latency`. */
  readonly slope: number;
  readonly bytesPerSecond: number;
  readonly how?: "compared";
  /** If set, a single client sends one request at a time, with this pause between two. */
  readonly pause?: number;
}

class Run {
  readonly pace: ResyncThrottle;
  now = 0;
  bytes = 0;
  latencies: number[] = [];
  #request = { sentAt: 0, progress: 0 };

  constructor(settings: Partial<ResyncSettings> = {}) {
    this.pace = new ResyncThrottle({ ...DEFAULT_RESYNC, ...settings }, 0);
  }

  /** Simulates the machine for a period. `copying` says whether a resync is running. */
  go(milliseconds: number, machine: Machine, copying = true): void {
    const { latency, slope, bytesPerSecond, pause } = machine;
    this.bytes = 0;
    this.latencies = [];
    for (const end = this.now + milliseconds; this.now < end; this.now += STEP) {
      let step = 0;
      const most = bytesPerSecond * STEP / 1000;
      while (copying && step < most && this.pace.allows(this.now)) {
        const batch = this.pace.batchLimits.blocks * 4096;
        this.pace.started(batch);
        this.pace.done(batch, machine.how ?? "sent");
        step += batch;
      }
      this.bytes += step;
      if (latency !== null) {
        const felt = latency * (1 + slope * step / most);
        if (pause !== undefined) this.#advanceRequest(felt, pause);
        else for (let i = 0; i < 5; i++) this.pace.recordLatency(felt);
        this.latencies.push(felt);
      }
      this.pace.tick(this.now, 0);
    }
  }

  #advanceRequest(latency: number, pause: number): void {
    const request = this.#request;
    if (this.now <= request.sentAt || (request.progress += STEP / latency) < 1) return;
    this.pace.recordLatency(this.now - request.sentAt);
    this.#request = { sentAt: this.now + pause, progress: 0 };
  }

  get rate(): number {
    return this.bytes / (this.latencies.length * STEP / 1000 || 1);
  }

  get mean(): number {
    return this.latencies.reduce((sum, one) => sum + one, 0) / this.latencies.length;
  }
}

const FAST = 1000 * MIB;

Deno.test("without clients, only the configured ceilings limit a resync", () => {
  const machine = { latency: null, slope: 0, bytesPerSecond: FAST };
  const free = new Run();
  free.go(2000, machine);
  assert.ok(free.bytes > 1.9 * FAST, `${free.bytes}`);
  const capped = new Run({ rateMax: 100 * MIB });
  capped.go(2000, machine);
  assert.ok(Math.abs(capped.bytes - 200 * MIB) < 20 * MIB, `${capped.bytes / MIB} MiB in 2 s`);
  capped.pace.ceiling = 20 * MIB;
  capped.go(2000, machine);
  assert.ok(Math.abs(capped.bytes - 40 * MIB) < 8 * MIB, `${capped.bytes / MIB} MiB in 2 s`);
});

for (const factor of [2, 3]) {
  Deno.test(`a resync keeps client latency near or below ${factor} times its baseline`, () => {
    const run = new Run({ latencyFactor: factor });
    const machine = { latency: 1, slope: 8, bytesPerSecond: FAST };
    run.go(2000, machine, false);
    run.go(5000, { ...machine, latency: null });
    run.go(5000, machine);
    run.go(20_000, machine);
    assert.ok(run.mean <= 1.1 * factor, `${run.mean} ms`);
    // Full speed would raise the latency to 9 ms. The resync must use most of the rate that the
    // factor allows.
    const share = run.rate / FAST;
    assert.ok(share > 0.6 * (factor - 1) / 8, `${share} of full speed`);
  });
}

for (const latency of [20, 30, 60, 120]) {
  Deno.test(`a resync also yields to a single client whose requests take ${latency} ms`, () => {
    const run = new Run();
    const machine = { latency, slope: 8, bytesPerSecond: FAST, pause: 0 };
    run.go(2000, machine, false);
    run.go(10_000, machine);
    run.go(30_000, machine);
    assert.ok(run.mean <= 2.5 * latency, `${run.mean} ms`);
    assert.ok(run.rate > 0.6 * FAST / 8, `${run.rate / FAST} of full speed`);
  });
}

Deno.test("a client that rarely waits for a request does not slow a resync down", () => {
  const run = new Run();
  const machine = { latency: 1, slope: 8, bytesPerSecond: FAST, pause: 300 };
  run.go(15_000, machine);
  run.go(5000, machine);
  assert.ok(run.rate > 0.9 * FAST, `${run.rate / FAST} of full speed`);
});

/** A client commits in every step. Returns the share of the full speed at which blocks were copied. */
function commitOften(run: Run, milliseconds: number, latency: number, copying: boolean): number {
  let copied = 0;
  for (const end = run.now + milliseconds; run.now < end; copied += run.bytes) {
    run.pace.recordLatency(latency / 2);
    run.pace.recordLatency(latency / 2, true);
    run.go(STEP, { latency: null, slope: 0, bytesPerSecond: FAST }, copying);
  }
  return copied / (FAST * milliseconds / 1000);
}

Deno.test("a mostly idle client does not slow a resync down, even just after a failover", () => {
  // Breaks when only the ratio of latencies counts, or when the limit must first rise from its floor.
  const run = new Run();
  run.pace.recordLatency(100);
  commitOften(run, 1000, 0.3, false);
  const share = commitOften(run, 10_000, 2, true);
  assert.ok(share > 0.95, `${share} of full speed`);
});

Deno.test("a resync yields to a mostly idle client if it takes much of that client's time", () => {
  const run = new Run();
  commitOften(run, 500, 0.3, false);
  const share = commitOften(run, 10_000, 4, true);
  assert.ok(share < 0.2, `${share} of full speed`);
});

Deno.test("a request every few seconds does not send a resync back to its floor", () => {
  const run = new Run();
  run.go(20_000, { latency: 1, slope: 8, bytesPerSecond: FAST, pause: 1500 });
  assert.ok(run.rate > 0.9 * FAST, `${run.rate / FAST} of full speed`);
});

Deno.test("a resync yields as soon as a mostly idle client becomes busy", () => {
  const run = new Run();
  const machine = { latency: 1, slope: 8, bytesPerSecond: FAST };
  commitOften(run, 500, 2, false);
  commitOften(run, 10_000, 2, true);
  run.go(2000, machine);
  run.go(5000, machine);
  assert.ok(run.mean < 2.5, `${run.mean} ms`);
});

Deno.test("the rate stays at its floor, a fraction of the best rate, however slow clients become", () => {
  const run = new Run();
  const machine = { latency: 1, slope: 1000, bytesPerSecond: FAST };
  run.go(2000, machine, false);
  run.go(5000, { ...machine, latency: null });
  run.go(20_000, machine);
  assert.ok(run.pace.floor > 0.09 * FAST, `${run.pace.floor / MIB} MiB/s`);
  assert.ok(run.rate > 0.85 * run.pace.floor, `${run.rate / MIB} MiB/s`);
  assert.ok(run.mean > 2, "the floor takes precedence over the latency factor");
  assert.ok(new Run().pace.floor >= 4 * MIB, "the floor before any measurement");
});

Deno.test("the baseline latency is measured during pauses, and follows a change of the workload", () => {
  const run = new Run();
  run.go(10_000, { latency: 1, slope: 8, bytesPerSecond: FAST });
  assert.ok(Math.abs(run.pace.baselineLatency - 1) < 0.2, `${run.pace.baselineLatency} ms`);
  run.go(40_000, { latency: 5, slope: 8, bytesPerSecond: FAST });
  assert.ok(Math.abs(run.pace.baselineLatency - 5) < 1, `${run.pace.baselineLatency} ms`);
});

Deno.test("a request that waited for the lost peer does not become the baseline of the resync", () => {
  const run = new Run();
  const machine = { latency: 1, slope: 8, bytesPerSecond: FAST };
  run.go(2000, machine, false);
  run.go(3000, { ...machine, latency: null }, false);
  run.pace.recordLatency(3000);
  run.go(300, { ...machine, latency: null }, false);
  run.go(30_000, machine);
  assert.ok(run.mean < 2.5, `${run.mean} ms`);
});

Deno.test("slow flushes limit a resync only if the resync delays them", () => {
  const shareOfFullSpeed = (flushWhileCopying: number) => {
    const run = new Run();
    const machine = { latency: 1, slope: 0, bytesPerSecond: FAST };
    let copied = 0;
    for (let window = 0; window < 80; window++) {
      run.go(200, machine, window >= 20);
      if (window % 2 === 0) run.pace.recordLatency(window < 20 ? 150 : flushWhileCopying, true);
      if (window >= 60) copied += run.bytes;
    }
    return copied / (4 * FAST);
  };
  assert.ok(shareOfFullSpeed(150) > 0.85);
  assert.ok(shareOfFullSpeed(3000) < 0.2);
});

Deno.test("slow flushes do not hide the delay of other requests", () => {
  const run = new Run();
  let total = 0;
  for (let window = 0; window < 200; window++) {
    run.go(200, { latency: 1, slope: 8, bytesPerSecond: FAST }, window >= 20);
    run.pace.recordLatency(600, true);
    if (window >= 100) total += run.mean;
  }
  assert.ok(total / 100 < 2.5, `${total / 100} ms`);
});

const SLOW_LINK = { latency: 1, slope: 8, bytesPerSecond: 100 * MIB };
const UNLOADED = { latency: null, slope: 0, bytesPerSecond: FAST };

Deno.test("a fast comparison of equal blocks raises the floor only for further comparisons", () => {
  const run = new Run();
  run.go(5000, { ...UNLOADED, how: "compared" });
  run.go(5000, SLOW_LINK);
  run.go(10_000, SLOW_LINK);
  assert.ok(run.mean < 2.5, `${run.mean} ms`);
  run.go(10_000, { ...UNLOADED, latency: 1, slope: 1000, how: "compared" });
  assert.ok(run.rate > 0.08 * FAST, `${run.rate / MIB} MiB/s`);
});

Deno.test("a short burst into the peer's page cache does not become the best rate", () => {
  const run = new Run();
  run.go(1000, { ...SLOW_LINK, latency: null });
  run.go(200, UNLOADED);
  run.go(5000, { ...SLOW_LINK, latency: null });
  assert.ok(run.pace.floor < 35 * MIB, `${run.pace.floor / MIB} MiB/s`);
});

Deno.test("the floor also refers to the full speed if the clients have never been idle", () => {
  const run = new Run({ floor: 0.5 });
  run.go(20_000, SLOW_LINK, false);
  run.pace.begin(run.now);
  run.go(20_000, SLOW_LINK);
  assert.ok(run.rate > 45 * MIB, `${run.rate / MIB} MiB/s`);
});

Deno.test("after a long time with clients, a resync starts at full speed and yields at once", () => {
  const run = new Run();
  run.go(1_200_000, SLOW_LINK, false);
  run.pace.begin(run.now);
  run.go(200, SLOW_LINK);
  assert.ok(run.rate > 90 * MIB, `${run.rate / MIB} MiB/s`);
  run.go(1000, SLOW_LINK);
  assert.ok(run.rate < 45 * MIB, `${run.rate / MIB} MiB/s`);
});

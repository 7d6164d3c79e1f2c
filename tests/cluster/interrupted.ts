/**
 * Interrupts an operation with a lasting fault at each of its steps. Every write goes to a block of
 * its own, so that the loss of any acknowledged write remains visible until the end of a run.
 */
import assert from "node:assert/strict";
import type { QuorumMode, VolumeConfig } from "../../src/config/types.ts";
import { restartInPlace } from "../../src/sim/machine/restart.ts";
import { RequestKind } from "../../src/volume/types.ts";
import { DEADTIME, makeConfig } from "./configs.ts";
import { edited, execute, MODES, restartAgent, started } from "./operator.ts";
import type { World } from "./world.ts";

export const SERVERS = ["a", "b"] as const;
export const DISK_TIMEOUT = 2 * DEADTIME;

const WRITE_INTERVAL = DEADTIME / 5;

/** The state of the cluster before the operation begins. */
export type Setting = "normal operation" | "maintenance" | "different files";

/** A node that is lost permanently, or a one-way cut that is never repaired. */
export type Fault = "a" | "b" | "w" | "a>b" | "b>a";

/** A cluster in which a serves, a client writes, and resources outlive their agent. */
export class Trial {
  readonly world: World;
  readonly #acknowledged: number[] = [];
  /** The world's own client has used the first blocks. */
  #block = 4;
  #lost: string | null = null;

  constructor(mode: QuorumMode, setting: Setting, volume: Partial<VolumeConfig> = {}) {
    const base = makeConfig({ ...MODES[mode], failureTimeout: 3 * DEADTIME });
    const volumes = base.volumes.map((each) => ({ ...each, diskTimeout: DISK_TIMEOUT, ...volume }));
    const world = this.world = started({ ...base, volumes }, { guards: true });
    world.client.stop();
    if (setting === "maintenance") {
      assert.equal(execute(world, "a", { type: "maintenance", on: true }), null);
    } else if (setting === "different files") {
      world.copy(edited(world.config, "other", () => ({ failureTimeout: DEADTIME })), ["b"], false);
      restartAgent(world, "b", 1.5 * DEADTIME);
    }
    world.watch = () => this.#checkOneCopy();
    this.#write();
    world.run(DEADTIME / 2);
  }

  /** Restarts an agent in place. The new program starts after `gap`, unless the node is lost. */
  restartInPlace(name: string, gap: number): void {
    restartInPlace(this.world.node(name).agent!, () => this.startAfter(name, gap));
  }

  startAfter(name: string, delay: number): void {
    this.#after(delay, () => this.#lost !== name && this.world.start(name));
  }

  inject(fault: Fault): void {
    const { world } = this;
    if (fault.includes(">")) {
      world.cuts.add(fault);
      if (world.config.cluster.quorum !== "survivor") return;
      world.allowsSplitBrain = true;
      return world.allowDataLoss();
    }
    // The disk keeps its cache, because the world's checker reads the disks of lost nodes too.
    this.#lost = fault;
    world.crash(fault);
    world.node(fault).rebooted();
  }

  /** Ends maintenance, if it is on, so that the group may fail over. */
  endMaintenance(): void {
    const { world } = this;
    const node = ["w", ...SERVERS].find((name) => world.nodes.get(name)?.state?.maintenance);
    if (node !== undefined) execute(world, node, { type: "maintenance", on: false, force: true });
  }

  /** Waits until the group runs and acknowledges writes for a whole deadtime. */
  assertServes(when: string): void {
    const { world } = this;
    const end = world.now + 20 * DEADTIME;
    for (let streak = 0; streak < 2;) {
      assert.ok(world.now < end, `the group is down ${when}\n${world.recentEvents()}`);
      const before = this.#acknowledged.length;
      world.run(DEADTIME / 2);
      streak = world.owner() !== null && this.#acknowledged.length > before ? streak + 1 : 0;
    }
  }

  /** The owner's data, on its peer's disk if its own has failed, contain every acknowledged write. */
  assertNothingLost(when: string): void {
    const { world } = this;
    const owner = world.owner()!;
    const isDiskless = world.node(owner).plane!.state.disk === "Diskless";
    const { cache } = world.node(isDiskless ? SERVERS.find((name) => name !== owner)! : owner).disk;
    assert.deepEqual(this.#acknowledged.filter((block) => cache[block] !== block), [], when);
  }

  #write(): void {
    const plane = SERVERS.map((name) => this.world.node(name).plane)
      .find((each) => each?.serving && !each.state.frozen);
    plane?.turn(() => {
      const first = this.#block++;
      const answered = (errno: number) => void (errno === 0 && this.#acknowledged.push(first));
      const kind = RequestKind.Write;
      plane.submit({ kind, first, blocks: 1, value: first, fua: true, answered });
    });
    this.#after(WRITE_INTERVAL, () => this.#write());
  }

  #after(delay: number, action: () => void): void {
    this.world.node("a").world.schedule.after(delay, action);
  }

  /** Unlike the world's own check, this counts resources whose agent is not running. */
  #checkOneCopy(): void {
    const { world } = this;
    const runs = (name: string) =>
      world.node(name).holdsAddress("web") || world.node(name).guards.runsOn("web");
    if (!world.allowsSplitBrain && SERVERS.every(runs)) {
      assert.fail(`web runs twice\n${world.recentEvents()}`);
    }
  }
}

/** Returns a fingerprint of the cluster's state that changes with each step of an operation. */
function progressOf({ nodes }: World): string {
  return [...nodes.values()].map(({ voterLog, state, plane }) => [
    voterLog.filter(({ kind }) => kind === "accept").length,
    state?.restart,
    state?.config.hash,
    state?.config.cluster.quorum,
    state?.timing.deadtime,
    state?.timing.keepalive,
    state?.groups.get("web")?.phase,
    plane?.state.role,
    plane?.state.disk,
    plane?.state.size,
  ]).join();
}

/** Milliseconds from now to just after each step within the duration. */
function stepsOf({ world }: Trial, duration: number): number[] {
  const [began, times] = [world.now, new Set<number>()];
  let seen = "";
  world.watch = () => {
    const progress = progressOf(world);
    if (progress !== seen) times.add(world.now - began + 1e-6);
    seen = progress;
  };
  world.run(duration);
  return [...times];
}

/**
 * Yields one trial for each step and fault, just after the fault has been injected.
 *
 * @param begin creates a trial and begins the operation in it
 */
export function* interruptions(
  begin: () => Trial,
  duration: number,
  faults: readonly Fault[],
): Generator<{ trial: Trial; fault: Fault; when: string }> {
  const steps = stepsOf(begin(), duration);
  assert.ok(steps.length >= 3, `the operation has only ${steps.length} steps`);
  for (const time of steps) {
    for (const fault of faults) {
      const trial = begin();
      trial.world.run(time);
      trial.inject(fault);
      yield { trial, fault, when: `after the loss of ${fault} at ${time.toFixed(1)} ms` };
    }
  }
}

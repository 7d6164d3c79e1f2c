/** A simulated cluster with a shared volume under load. n1 and n2 have the replicas, and n3 has none. */
import assert from "node:assert/strict";
import type { Config } from "../../src/config/types.ts";
import { healthProblem, ownerOf } from "../../src/sim/checks/health.ts";
import { Injector } from "../../src/sim/faults/injector.ts";
import { simulatedConfig } from "../../src/sim/ground/configuration.ts";
import { DEFAULT_OPTIONS, type Options } from "../../src/sim/ground/options.ts";
import type { Mount } from "../../src/sim/machine/mount.ts";
import { buildClients, buildWorld } from "../../src/sim/simulation.ts";
import type { World } from "../../src/sim/world.ts";

/** The layouts with an instance on every node, and with one group that prefers n3. */
export const LAYOUTS = { everywhere: "web@*=data,job1", single: "web@n3=data,job1" } as const;

/** The constructor runs the cluster until it is healthy. Any violated guarantee throws. */
export class SharedWorld {
  readonly world: World;
  readonly injector: Injector;
  /** The mounts at the beginning. */
  readonly mounts: readonly Mount[];

  constructor(layout: string, more: Partial<Options> = {}, edit = (config: Config) => config) {
    const options: Options = {
      ...DEFAULT_OPTIONS,
      ...{ keepalive: 250, deadtime: 1000, runners: 3, witnesses: 0, power: "many", guards: true },
      ...{ shared: true, layout, think: 60, hotBlocks: 8, ...more },
    };
    const world = this.world = buildWorld(options, edit(simulatedConfig(options)), null);
    world.file = world.variants[0] = edit(world.file);
    this.injector = new Injector(world);
    for (const machine of world.machines) machine.start();
    for (const { clients } of buildClients(world)) clients[0]!.start();
    this.recover();
    this.mounts = [...world.sharing.mounts];
  }

  /** The nodes whose first mounts have ended. */
  get interrupted(): string[] {
    return this.mounts.filter((each) => !this.world.sharing.mounts.has(each)).map(({ node }) =>
      node
    );
  }

  /** Lets time pass until `problem` returns null, for at most 30 deadtimes. */
  until(problem: () => string | null): void {
    const { world } = this;
    for (const end = world.now + 30_000; problem() !== null;) {
      assert.ok(world.now < end, problem()!);
      world.schedule.run(world.now + 50);
    }
  }

  /** Waits until the mounts on these nodes receive answers. */
  served(...nodes: string[]): void {
    const { sharing, now } = this.world;
    this.until(() => {
      const waiting = nodes.find((node) => sharing.lastAnswer(node, "data") <= now + 50);
      return waiting ? `${waiting} receives no answer` : null;
    });
  }

  /** Waits until the cluster is healthy and serves all mounts, and checks what the clients have seen. */
  recover(): void {
    const { world, world: { sharing, now } } = this;
    this.until(() => {
      const waiting = world.config.groups.find(({ name, after }) =>
        after &&
        sharing.lastAnswer(ownerOf(world, name)?.name ?? "", "data") <=
          Math.max(now, world.now - 50)
      );
      return healthProblem(world) ?? (waiting ? `${waiting.name} receives no answer` : null);
    });
    world.history("data").check();
  }
}

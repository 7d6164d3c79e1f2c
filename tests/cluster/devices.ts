/** A network and fence devices that do what a test says, where the simulator's draw what they do. */
import type { Frame } from "../../src/protocol/messages.ts";
import type { Agent } from "../../src/sim/machine/agent.ts";
import { Fences } from "../../src/sim/machine/fences.ts";
import type { Machine } from "../../src/sim/machine/machine.ts";
import { Network } from "../../src/sim/hardware/network.ts";
import type { World } from "../../src/sim/world.ts";

/** What happens to the target, and what the command says. Milliseconds from the asking. */
export interface FenceDevice {
  readonly offAt: number | null;
  readonly answersAt: number;
  readonly confirmed: boolean;
}

export const FENCE_WORKS: FenceDevice = { offAt: 100, answersAt: 150, confirmed: true };
export const FENCE_FAILS: FenceDevice = { offAt: null, answersAt: 150, confirmed: false };

/** Every frame passes through this; for codecs and spies. null drops it. */
export type Wire = (frame: Frame, from: string, to: string) => Frame | null;

/** What a test may change at any time. */
export class Conditions {
  loss = 0;
  duplication = 0;
  /** Milliseconds. */
  delay: [number, number] = [0.5, 2];
  /** Directed cuts "from>to" or "from>to#link". Replication goes the way of link 0. */
  readonly cuts = new Set<string>();
  /** Frames on the wire, newest last, for replay. */
  readonly recorded: { link: number; to: string; frame: Frame }[] = [];
  /** What a fence command that is asked for does, and when; null: it never ends. */
  fenceDevice: (target: string, by: string) => FenceDevice | null = () => FENCE_WORKS;

  /** Cuts one node off from others, both ways. */
  cut(name: string, others: readonly string[]): void {
    for (const other of others) {
      this.cuts.add(`${name}>${other}`);
      this.cuts.add(`${other}>${name}`);
    }
  }

  heal(): void {
    this.cuts.clear();
  }
}

/** Two links between all machines, also those that come later. */
export class ScriptedNetwork extends Network {
  constructor(readonly world: World, readonly conditions: Conditions, readonly wire?: Wire) {
    super(world, world.chance);
  }

  override replicationPath(): number {
    return 0;
  }

  override isOpen({ name: from }: Machine, { name: to }: Machine, link: number): boolean {
    const { cuts } = this.conditions;
    return cuts.size === 0 || (!cuts.has(`${from}>${to}`) && !cuts.has(`${from}>${to}#${link}`));
  }

  override delay(): number {
    return this.world.chance.between(...this.conditions.delay);
  }

  override send(from: Machine, to: string, frame: Frame): void {
    const { machines, chance, schedule } = this.world;
    const { recorded, duplication, loss } = this.conditions;
    for (const target of machines) {
      if (target === from || (to !== "*" && to !== target.name)) continue;
      const passed = this.wire ? this.wire(frame, from.name, target.name) : frame;
      if (passed === null) continue;
      for (let link = 0; link < 2; link++) {
        if (!this.isOpen(from, target, link)) continue;
        recorded.push({ link, to: target.name, frame: passed });
        for (let copies = chance.is(duplication) ? 2 : 1; copies > 0; copies--) {
          if (!chance.is(loss)) schedule.after(this.delay(), () => target.receive(link, passed));
        }
      }
    }
    if (recorded.length > 4000) recorded.splice(0, 2000);
  }
}

/** A machine that was switched off stays off until the test starts it. */
export class ScriptedFences extends Fences {
  constructor(readonly world: World, readonly conditions: Conditions) {
    super(world);
  }

  override fence(agent: Agent, node: string, attempt: number): void {
    const { machine } = agent;
    const device = this.conditions.fenceDevice(node, machine.name);
    if (device === null) return;
    const { offAt, answersAt, confirmed } = device;
    const { schedule } = this.world;
    const target = this.world.machine(node);
    if (offAt !== null) {
      schedule.after(offAt, () => {
        target.kill(false);
        target.guards.clear();
      });
    }
    schedule.after(answersAt, () => {
      if (machine.agent !== agent) return;
      const detail = confirmed ? "off" : "the switch does not answer";
      machine.onMain(() => agent.dispatch({ type: "fenced", node, attempt, confirmed, detail }));
    });
  }
}

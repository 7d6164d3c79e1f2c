/** A network and fence devices that a test controls, in place of the simulator's random ones. */
import type { Frame } from "../../src/protocol/messages.ts";
import type { Agent } from "../../src/sim/machine/agent.ts";
import { Fences } from "../../src/sim/machine/fences.ts";
import type { Machine } from "../../src/sim/machine/machine.ts";
import { Network } from "../../src/sim/hardware/network.ts";
import type { World } from "../../src/sim/world.ts";

/**
 * When a fence powers off its target (null for never), and when and what it reports. Times are
 * milliseconds after the request.
 */
export interface FenceDevice {
  readonly offAt: number | null;
  readonly answersAt: number;
  readonly confirmed: boolean;
}

export const FENCE_WORKS: FenceDevice = { offAt: 100, answersAt: 150, confirmed: true };
export const FENCE_FAILS: FenceDevice = { offAt: null, answersAt: 150, confirmed: false };

/** Intercepts every frame, to inspect or modify it. Returning null drops the frame. */
export type Wire = (frame: Frame, from: string, to: string) => Frame | null;

/** The network and fencing conditions, which a test may change at any time. */
export class Conditions {
  loss = 0;
  duplication = 0;
  /** The minimum and maximum delay of a packet, in milliseconds. */
  delay: [number, number] = [0.5, 2];
  /** A node whose packets have a delay and a loss of their own, and use only the first link. */
  distant: { node: string; delay: [number, number]; loss: number } | null = null;
  /** One-way cuts, written as "from>to" or "from>to#link". Replication uses link 0. */
  readonly cuts = new Set<string>();
  /** The recently sent frames, oldest first, for tests that replay them. */
  readonly recorded: { link: number; to: string; frame: Frame }[] = [];
  /**
   * Determines the outcome of each fence request. If it returns null, the request never completes.
   */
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

/** Connects all machines with two links, including machines that are added later. */
export class ScriptedNetwork extends Network {
  constructor(readonly world: World, readonly conditions: Conditions, readonly wire?: Wire) {
    super(world, world.random);
  }

  override replicationPath(): number {
    return 0;
  }

  override isOpen({ name: from }: Machine, { name: to }: Machine, link: number): boolean {
    const { cuts } = this.conditions;
    return cuts.size === 0 || (!cuts.has(`${from}>${to}`) && !cuts.has(`${from}>${to}#${link}`));
  }

  override delay(): number {
    return this.world.random.between(...this.conditions.delay);
  }

  override send(from: Machine, to: string, frame: Frame): void {
    const { machines, random, schedule } = this.world;
    const { recorded, duplication, distant } = this.conditions;
    for (const target of machines) {
      if (target === from || (to !== "*" && to !== target.name)) continue;
      const passed = this.wire ? this.wire(frame, from.name, target.name) : frame;
      if (passed === null) continue;
      const isDistant = from.name === distant?.node || target.name === distant?.node;
      const { loss, delay } = isDistant ? distant! : this.conditions;
      for (let link = 0; link < (isDistant ? 1 : 2); link++) {
        if (!this.isOpen(from, target, link)) continue;
        recorded.push({ link, to: target.name, frame: passed });
        for (let copies = random.is(duplication) ? 2 : 1; copies > 0; copies--) {
          if (!random.is(loss)) {
            schedule.after(random.between(...delay), () => target.receive(link, passed));
          }
        }
      }
    }
    if (recorded.length > 4000) recorded.splice(0, 2000);
  }
}

/** Fences machines as the test specifies. A fenced machine stays off until the test starts it. */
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

/** Checks the fence devices of other nodes at intervals, so that a failure shows before a fence is needed. */
import { type Config, devicesOf, type FenceAgent } from "../../config/types.ts";
import { boottimeMs } from "../../os/clock.ts";
import { pause } from "../../os/process/timers.ts";
import type { FenceDeviceStatus } from "../../status/fence_status.ts";
import { deviceName, probeDevice } from "./fence_agent.ts";
import { whyUnusable } from "../../config/values/fence_traits.ts";

/** Milliseconds until a device that did not report `on` is checked again. */
const RECHECK = 10_000;

/** The parts of the agent that the monitoring of fence devices uses. */
export interface DevicePorts {
  /** Returns the boot clock time of a node's last heartbeat, or null if none has arrived. */
  lastHeard(node: string): number | null;
  /** A device has a new state. */
  changed(now: FenceDeviceStatus, before: FenceDeviceStatus): void;
}

/** The latest state of each device. */
export class DeviceWatch {
  readonly #ports: DevicePorts;
  readonly #states: FenceDeviceStatus[] = [];
  readonly #loops: Promise<void>[] = [];
  readonly #closing = new AbortController();
  /** Aborted while a fence runs: many devices accept only one session at a time. */
  #round = new AbortController();

  /** A witness runs no group, so it never fences and checks nothing. */
  constructor({ nodes, cluster }: Config, self: string, ports: DevicePorts) {
    this.#ports = ports;
    const isWitness = nodes.some(({ name, witness }) => name === self && witness);
    for (const { name: node, fence } of nodes.filter(({ name }) => name !== self && !isWitness)) {
      // A pair has no stored methods if a restart, and not a push, has applied the file without them.
      const isPartner = cluster.quorum === "fencing" &&
        nodes.slice(0, 2).some(({ name }) => name === node);
      if (isPartner && fence.length === 0) {
        const detail = `nodes.${node}.fence is required until the third voter has joined`;
        this.#states.push({ node, method: 0, device: "none", state: "failed", detail });
      }
      for (const [method, devices] of fence.map(devicesOf).entries()) {
        const unusable = whyUnusable(fence[method]!);
        for (const each of devices) {
          const device = "agent" in each ? deviceName(each) : each.command[0]!;
          const count = this.#states.push({ node, method, device, state: "unchecked", detail: "" });
          if ("agent" in each) this.#loops.push(this.#watch(each, count - 1, unusable));
        }
      }
    }
  }

  /** One entry for each device or command, in the order of the configuration file. */
  get states(): readonly FenceDeviceStatus[] {
    return [...this.#states];
  }

  /** Suspends the checks while `work` uses the devices. */
  async without(work: () => Promise<void>): Promise<void> {
    this.#round.abort("a fence has begun");
    try {
      await work();
    } finally {
      this.#round = new AbortController();
    }
  }

  /** Ends the checks, and waits for an agent that is running. */
  async close(): Promise<void> {
    this.#closing.abort("the agent is shutting down");
    await Promise.all(this.#loops);
  }

  async #watch(device: FenceAgent, index: number, unusable: string | null): Promise<void> {
    const { signal: closing } = this.#closing;
    if (unusable !== null) {
      // The ports must not be called before the constructor has returned.
      await pause(0, closing);
      return this.#set(index, "failed", unusable);
    }
    const { node } = this.#states[index]!;
    let previous = { state: "on", at: 0 };
    while (!closing.aborted) {
      const signal = AbortSignal.any([closing, this.#round.signal]);
      const { state, detail } = await probeDevice(device, { node, signal });
      // Only a repeated result counts: one lost packet is no failure.
      if (!signal.aborted && (state === "on" || state === previous.state)) {
        const isRunning = state === "off" && (this.#ports.lastHeard(node) ?? 0) > previous.at;
        this.#set(index, isRunning ? "wrong" : state, detail);
      }
      previous = { state: signal.aborted ? "on" : state, at: boottimeMs() };
      await pause(Math.min(state === "on" ? Infinity : RECHECK, device.monitorInterval), closing);
    }
  }

  #set(index: number, state: FenceDeviceStatus["state"], detail: string): void {
    const before = this.#states[index]!;
    this.#states[index] = { ...before, state, detail };
    if (state !== before.state) this.#ports.changed(this.#states[index], before);
  }
}

/**
 * Carries out the fences that the cluster core or an administrator requests, one at a time, and
 * checks the fence devices in between.
 *
 * @module
 */
import type { ClusterEvent } from "../../protocol/events.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import type { Config } from "../../config/types.ts";
import type { FenceDeviceStatus } from "../../status/fence_status.ts";
import type { StatusDocument } from "../../status/types.ts";
import { DeviceWatch } from "./device_watch.ts";
import { fenceNode, type FenceResult, restorePower } from "./fence_methods.ts";

/** The callbacks from the fence runner to the agent. */
export interface FencePorts {
  /** Reports the result of a fence to the core. */
  event(event: ClusterEvent): void;
  /** Writes an event to the process log and the event log. */
  note(note: LogEvent): void;
  /** Returns the boot clock time of a node's last heartbeat, or null if none has arrived. */
  lastHeard(node: string): number | null;
}

/** The configured fence methods. */
export class FenceRunner {
  #config: Config;
  readonly #node: string;
  readonly #ports: FencePorts;
  #devices: DeviceWatch;
  readonly #closing = new AbortController();
  #running: Promise<void> = Promise.resolve();

  /** @param node the name of this node */
  constructor(config: Config, node: string, ports: FencePorts) {
    this.#config = config;
    this.#node = node;
    this.#ports = ports;
    this.#devices = this.#watchDevices();
  }

  /** Applies a new configuration. A fence that is running finishes with the previous methods. */
  follow(config: Config): void {
    const methods = ({ cluster, nodes }: Config) =>
      JSON.stringify([cluster.quorum, nodes.map((it) => [it.name, it.fence])]);
    const isSame = methods(config) === methods(this.#config);
    this.#config = config;
    if (isSame) return;
    this.#running = this.#running.then(async () => {
      await this.#devices.close();
      if (!this.#closing.signal.aborted) this.#devices = this.#watchDevices();
    });
  }

  #watchDevices(): DeviceWatch {
    return new DeviceWatch(this.#config, this.#node, {
      lastHeard: (node) => this.#ports.lastHeard(node),
      changed: (now, before) => this.#deviceChanged(now, before),
    });
  }

  /** The runner's part of the status document. */
  get status(): Pick<StatusDocument, "fenceDevices"> {
    const { states } = this.#devices;
    return states.length === 0 ? {} : { fenceDevices: states };
  }

  /**
   * Fences a node. The result is reported as a `fenced` event, unless the runner is closed first.
   */
  fence(node: string, attempt: number): void {
    this.#enqueue(node, ({ confirmed, detail }) => {
      if (this.#closing.signal.aborted) return;
      this.#ports.event({ type: "fenced", node, attempt, confirmed, detail });
    });
  }

  /**
   * Fences a node for an administrator, and resolves to an error or null. The core is not told. If
   * anything waits for that node, the core requests a fence of its own.
   */
  fenceManually(node: string): Promise<string | null> {
    if (node === this.#node) {
      return Promise.resolve(`${node} cannot fence itself. Run this command on another node`);
    }
    this.#note("info", "command", node, `An administrator requested that ${node} be fenced`);
    return new Promise((resolve) =>
      this.#enqueue(node, ({ confirmed, detail }) => {
        if (confirmed) {
          this.#note("warning", "fence-confirmed", node, `${node} was fenced: ${detail}`);
        }
        resolve(confirmed ? null : `${node} could not be fenced and may be running: ${detail}`);
      })
    );
  }

  /** Kills any running fence command, and waits for it to exit. */
  async close(): Promise<void> {
    this.#closing.abort("the agent is shutting down");
    await Promise.all([this.#running, this.#devices.close()]);
  }

  #enqueue(node: string, answer: (result: FenceResult) => void): void {
    const onLine = (line: string) =>
      this.#note("info", "fence-output", node, `fence ${node}: ${line}`);
    const call = { node, signal: this.#closing.signal, onLine };
    this.#running = this.#running.then(() =>
      this.#devices.without(async () => {
        const result = await fenceNode(this.#config, this.#node, call);
        // The failover does not wait until the power is back.
        answer(result);
        for (const failure of await restorePower(result, call)) {
          const text = `The power of ${node} could not be switched on again: ${failure}`;
          this.#note("warning", "fence-device", node, text);
        }
      })
    );
  }

  #deviceChanged(
    { node, device, state, detail }: FenceDeviceStatus,
    before: FenceDeviceStatus,
  ): void {
    const what = `The fence device ${device} of ${node}`;
    if (state === "failed") {
      this.#note("warning", "fence-device", node, `${what} fails on ${this.#node}: ${detail}`);
    } else if (state === "wrong") {
      const text = `${what} reports that the power is off, but ${node} is running`;
      this.#note("error", "fence-device", node, text);
    } else if (before.state !== "unchecked" || state === "off") {
      this.#note("info", "fence-device-state", node, `${what} reports that the power is ${state}`);
    }
  }

  #note(level: LogEvent["level"], rule: LogEvent["rule"], node: string, text: string): void {
    this.#ports.note({ level, rule, node, text, known: {} });
  }
}

/** Polls the UPSes of this node. */
import type { UpsReport } from "../../protocol/power.ts";
import type { PowerConfig } from "../../config/power_types.ts";
import { Ups } from "./ups.ts";

/** Returns the UPSes of a node. They connect when they are first used. */
export function upsesFor(config: PowerConfig | undefined, node: string): Ups[] {
  if (config === undefined || !Object.hasOwn(config.ups, node)) return [];
  return config.ups[node]!.map((ups) => new Ups(ups, config));
}

/** Polls each UPS independently, so that an unresponsive UPS does not delay the others. */
export class UpsWatch {
  readonly #node: string;
  readonly #report: (id: string, report: UpsReport) => void;
  readonly #timers = new Map<Ups, ReturnType<typeof setTimeout> | undefined>();
  #followed: string | undefined;

  /** Polls nothing before `follow`. */
  constructor(node: string, report: (id: string, report: UpsReport) => void) {
    this.#node = node;
    this.#report = report;
  }

  /** Uses this configuration from now on. */
  follow(config: PowerConfig | undefined): void {
    if (JSON.stringify(config) === this.#followed) return;
    this.close();
    this.#followed = JSON.stringify(config);
    for (const ups of upsesFor(config, this.#node)) {
      this.#timers.set(ups, undefined);
      void this.#poll(ups, config!.pollInterval);
    }
  }

  /** Ends all polls and connections. */
  close(): void {
    for (const [ups, timer] of this.#timers) {
      clearTimeout(timer);
      ups.close();
    }
    this.#timers.clear();
  }

  async #poll(ups: Ups, interval: number): Promise<void> {
    const report = await ups.read();
    if (!this.#timers.has(ups)) return;
    this.#timers.set(ups, setTimeout(() => void this.#poll(ups, interval), interval));
    this.#report(ups.id, report);
  }
}

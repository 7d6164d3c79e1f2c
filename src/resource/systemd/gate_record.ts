/**
 * Remembers which units have had a start gate, so that a deleted gate is noticed. A cluster that is
 * administered without `bascule apply` has no gates, which is not a fault.
 */
import { existsSync } from "node:fs";
import { gatePath } from "./start_gate.ts";

/** The file `gates` in a state directory, with one unit per line. */
export class GateRecord {
  readonly #file: string;
  #known: readonly string[] | undefined;
  #deleted: readonly string[] = [];

  constructor(state: string) {
    this.#file = `${state}/gates`;
  }

  /** Whether the latest update missed the gate of this unit, and the gate is still missing. */
  isDeleted(unit: string): boolean {
    return this.#deleted.includes(unit) && !existsSync(gatePath(unit));
  }

  /** Looks for the gates of the node's units, and forgets all other units. Never rejects. */
  async update(units: readonly string[]): Promise<void> {
    if (units.length === 0 && this.#known?.length === 0) return;
    // "bascule apply" updates the file too.
    const known = (await Deno.readTextFile(this.#file).catch(() => "")).split("\n").filter(Boolean);
    const present = units.filter((unit) => existsSync(gatePath(unit)));
    this.#known = units.filter((unit) => known.includes(unit) || present.includes(unit));
    this.#deleted = this.#known.filter((unit) => !present.includes(unit));
    const text = this.#known.join("\n");
    // The agent reports an unusable state directory separately.
    if (text !== known.join("\n")) await Deno.writeTextFile(this.#file, text).catch(() => {});
  }
}

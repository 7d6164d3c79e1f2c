/**
 * Remembers which units have had a start gate, so that a deleted or bypassed gate is noticed. A
 * cluster that is administered without `bascule apply` has no gates, which is not a fault.
 */
import { existsSync } from "node:fs";
import { statePath } from "../../base/state_entries.ts";
import { bypassedGates, gatePath, hasAlternativeGate, installedGates } from "./start_gate.ts";

/** The file `gates` in a state directory, with one unit per line. */
export class GateRecord {
  readonly #state: string;
  readonly #file: string;
  #known: readonly string[] | undefined;
  #deleted: readonly string[] = [];
  #bypassed: readonly { readonly unit: string; readonly main: string }[] = [];

  constructor(state: string) {
    this.#state = state;
    this.#file = statePath(state, "gates");
  }

  /** Which of a resource's unit and its parts were found without a working gate, and still are. */
  ungated(main: string): string[] {
    if (this.#deleted.includes(main) && !existsSync(gatePath(main))) return [main];
    return this.#bypassed.filter((each) => each.main === main).map(({ unit }) => unit)
      .filter(hasAlternativeGate);
  }

  /** Looks for gates that the conditions of their units bypass. Never rejects. */
  async review(): Promise<void> {
    const gates = await installedGates(this.#state);
    const found = await bypassedGates(gates.keys()).catch(() => null);
    if (found !== null) this.#bypassed = found.map((unit) => ({ unit, main: gates.get(unit)! }));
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

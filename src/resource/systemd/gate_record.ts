/**
 * Remembers which units have had a start gate, so that a deleted or bypassed gate is noticed. A
 * cluster that is administered without `bascule apply` has no gates, which is not a fault.
 */
import { existsSync } from "node:fs";
import { errorMessage } from "../../base/errors.ts";
import { statePath } from "../../base/state_entries.ts";
import { ignoreMissing } from "../../os/best_effort.ts";
import { bypassedGates, gatePath, hasAlternativeGate, installedGates } from "./start_gate.ts";

/** The file `gates` in a state directory, with one unit per line. */
export class GateRecord {
  readonly #state: string;
  readonly #file: string;
  readonly #warn: ((text: string) => void) | undefined;
  readonly #reported = new Set<string>();
  #known: readonly string[] | undefined;
  #deleted: readonly string[] = [];
  #bypassed: readonly { readonly unit: string; readonly main: string }[] = [];

  constructor(state: string, warn?: (text: string) => void) {
    this.#warn = warn;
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
    try {
      const gates = await installedGates(this.#state);
      const found = await bypassedGates(gates.keys());
      this.#bypassed = found.map((unit) => ({ unit, main: gates.get(unit)! }));
    } catch (error) {
      this.#report(error);
    }
  }

  /** Looks for the gates of the node's units, and forgets all other units. Never rejects. */
  async update(units: readonly string[]): Promise<void> {
    if (units.length === 0 && this.#known?.length === 0) return;
    // "bascule apply" updates the file too.
    const stored = await Deno.readTextFile(this.#file).catch(ignoreMissing).catch(this.#report);
    const known = stored?.split("\n").filter(Boolean) ?? [];
    const present = units.filter((unit) => existsSync(gatePath(unit)));
    this.#known = units.filter((unit) => known.includes(unit) || present.includes(unit));
    this.#deleted = this.#known.filter((unit) => !present.includes(unit));
    const text = this.#known.join("\n");
    if (text !== known.join("\n")) await Deno.writeTextFile(this.#file, text).catch(this.#report);
  }

  /** The agent repeats its inspection every few seconds, so each error is reported only once. */
  readonly #report = (error: unknown): undefined => {
    const text = `Cannot inspect the start gates: ${errorMessage(error)}`;
    if (!this.#reported.has(text)) this.#warn?.(text);
    this.#reported.add(text);
  };
}

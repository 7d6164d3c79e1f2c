/** Which resources of a group run, for the next run of the agent: its file may name others. */
import type { ResourceConfig } from "../config/types.ts";

/** JSON has no word for it. */
const ENDLESS = { endless: true };

/** A file in the runtime directory. */
export class RunningResources {
  readonly #path: string;
  #written: readonly ResourceConfig[] | null = null;

  constructor(runtimeDir: string, group: string) {
    this.#path = `${runtimeDir}/resources.${group}`;
  }

  /** Null: nothing tells. */
  read(): readonly ResourceConfig[] | null {
    try {
      const text = Deno.readTextFileSync(this.#path);
      return JSON.parse(text, (_, value) => value?.endless === true ? Infinity : value);
    } catch {
      return null;
    }
  }

  /** Gives whether the next run will find them. */
  write(resources: readonly ResourceConfig[]): boolean {
    if (resources === this.#written) return true;
    try {
      const text = JSON.stringify(resources, (_, value) => value === Infinity ? ENDLESS : value);
      Deno.writeTextFileSync(`${this.#path}~`, text, { mode: 0o600 });
      Deno.renameSync(`${this.#path}~`, this.#path);
      this.#written = resources;
      return true;
    } catch {
      return false;
    }
  }
}

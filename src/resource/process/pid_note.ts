/** Records the pid of a `process` resource so that a restarted agent can find it. */

import type { ProcessIdentity } from "../../os/process/process.ts";
import type { ResourceContext } from "../kind.ts";
import { fileNameOf } from "./output/file_name.ts";

/**
 * A file in the runtime directory, from before the start until all has ended. That it is there is a word of its
 * own, which holds also where the agent died before it knew the pid, or there was no room for it.
 */
export class PidNote {
  readonly #path: string | undefined;

  constructor(id: string, { runtimeDir, group }: ResourceContext) {
    this.#path = runtimeDir && `${runtimeDir}/pid.${fileNameOf(`${group}:${id}`)}`;
  }

  /** Null: nothing is left. `unknown`: something may be. */
  read(): ProcessIdentity | "unknown" | null {
    if (this.#path === undefined) return null;
    try {
      const { pid, startTime, bootId } = JSON.parse(Deno.readTextFileSync(this.#path));
      return Number.isInteger(pid) && pid > 1 ? { pid, startTime, bootId } : "unknown";
    } catch (error) {
      return error instanceof Deno.errors.NotFound ? null : "unknown";
    }
  }

  /** Notes what {@linkcode read} is to give. */
  write(left: ProcessIdentity | "unknown" | null): void {
    if (this.#path === undefined) return;
    try {
      if (left === null) return Deno.removeSync(this.#path);
      const text = left === "unknown" ? "" : JSON.stringify(left);
      Deno.writeTextFileSync(this.#path, text, { mode: 0o600 });
    } catch {
      // No reason to leave a service down: its processes are still the guard's.
    }
  }
}

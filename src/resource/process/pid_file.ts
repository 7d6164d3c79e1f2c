/** Records the pid of a `process` resource so that a restarted agent can find it. */

import { errorMessage } from "../../base/errors.ts";
import { ifExists } from "../../os/best_effort.ts";
import type { ProcessIdentity } from "../../os/process/process.ts";
import type { ResourceContext } from "../kind.ts";
import { fileNameOf } from "./output/file_name.ts";

/**
 * A pid file in the runtime directory, which exists from before the start until all processes have
 * exited. Even an empty file shows that something may be running, in case the agent died before it
 * knew the pid or the disk was full.
 */
export class PidFile {
  readonly #path: string | undefined;
  readonly #warn: (text: string) => void;

  constructor(id: string, { runtimeDir, group, log }: ResourceContext) {
    this.#warn = (text) => log("warning", `${id}: ${text}`);
    this.#path = runtimeDir && `${runtimeDir}/pid.${fileNameOf(`${group}:${id}`)}`;
  }

  /** Returns the recorded process, "unknown" if one may be running, or null if none is. */
  read(): ProcessIdentity | "unknown" | null {
    if (this.#path === undefined) return null;
    try {
      const { pid, startTime, bootId } = JSON.parse(Deno.readTextFileSync(this.#path));
      return Number.isInteger(pid) && pid > 1 ? { pid, startTime, bootId } : "unknown";
    } catch (error) {
      return error instanceof Deno.errors.NotFound ? null : "unknown";
    }
  }

  /** Stores the value that {@linkcode read} will return. */
  write(left: ProcessIdentity | "unknown" | null): void {
    const path = this.#path;
    if (path === undefined) return;
    try {
      if (left === null) return ifExists(() => Deno.removeSync(path));
      const text = left === "unknown" ? "" : JSON.stringify(left);
      Deno.writeTextFileSync(path, text, { mode: 0o600 });
    } catch (error) {
      // A failed write must not keep the service from starting. The guard still covers its
      // processes.
      this.#warn(`cannot update the pid file for a restarted agent: ${errorMessage(error)}`);
    }
  }
}

/**
 * Records for a restarted agent that a resource was started and has not been stopped. The record is
 * ignored after a reboot.
 */

import { errorMessage, hasErrorCode } from "../../base/errors.ts";
import { ifExists } from "../../os/best_effort.ts";
import { bootId } from "../../os/clock.ts";
import { replaceVolatileFile } from "../../os/disk/durable_file.ts";
import type { ProcessIdentity } from "../../os/process/process.ts";
import type { ResourceContext } from "../kind.ts";

/** The stored details of a start. */
export interface Started {
  readonly epoch: number;
  /** The processes that the start was seen to leave running. */
  readonly seen: readonly ProcessIdentity[];
  /** The start had succeeded, and a stop has begun since. */
  readonly isStopping?: true;
}

/** The file in the runtime directory that marks a resource as started. */
export class StartMark {
  readonly #path: string | undefined;
  readonly #log: ResourceContext["log"];

  constructor(id: string, runtimeDir: string | undefined, log: ResourceContext["log"]) {
    this.#log = log;
    this.#path = runtimeDir && `${runtimeDir}/started.${encodeURIComponent(id)}`;
  }

  /** Returns the recorded start, or null if the resource is stopped. */
  read(): Started | null {
    if (this.#path === undefined) return null;
    try {
      const { boot, epoch, seen, isStopping } = JSON.parse(Deno.readTextFileSync(this.#path));
      return boot === bootId()
        ? { epoch, seen: [...seen], ...(isStopping && { isStopping }) }
        : null;
    } catch (error) {
      if (!hasErrorCode(error, "ENOENT")) this.#warn("read", error);
      return null;
    }
  }

  /** Records a start. Null records that the resource is stopped. */
  write(started: Started | null): void {
    const path = this.#path;
    if (path === undefined) return;
    try {
      if (started === null) return ifExists(() => Deno.removeSync(path));
      replaceVolatileFile(path, JSON.stringify({ boot: bootId(), ...started }));
    } catch (error) {
      // A failed write must not keep the service from starting. The guard still covers its
      // processes.
      this.#warn("update", error);
    }
  }

  #warn(verb: string, error: unknown): void {
    const text = `cannot ${verb} ${this.#path}, which records a start for a restarted agent`;
    this.#log("warning", `${text}: ${errorMessage(error)}`);
  }
}

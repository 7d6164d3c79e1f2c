/**
 * Records for a restarted agent that a resource was started and has not been stopped. The record is
 * ignored after a reboot.
 */

import { bootId } from "../../os/clock.ts";
import { replaceVolatileFile } from "../../os/disk/durable_file.ts";
import type { ProcessIdentity } from "../../os/process/process.ts";

/** What is known of a start. */
export interface Started {
  readonly epoch: number;
  /** Processes that it was seen to leave. */
  readonly seen: readonly ProcessIdentity[];
}

/** A file in the runtime directory. */
export class StartMark {
  readonly #path: string | undefined;

  constructor(id: string, runtimeDir: string | undefined) {
    this.#path = runtimeDir && `${runtimeDir}/started.${encodeURIComponent(id)}`;
  }

  /** Null: it is stopped. */
  read(): Started | null {
    if (this.#path === undefined) return null;
    try {
      const { boot, epoch, seen } = JSON.parse(Deno.readTextFileSync(this.#path));
      return boot === bootId() ? { epoch, seen: [...seen] } : null;
    } catch {
      return null;
    }
  }

  /** Null: it is stopped. */
  write(started: Started | null): void {
    if (this.#path === undefined) return;
    try {
      if (started === null) return Deno.removeSync(this.#path);
      replaceVolatileFile(this.#path, JSON.stringify({ boot: bootId(), ...started }));
    } catch {
      // No reason to leave a service down: its processes are still the guard's.
    }
  }
}

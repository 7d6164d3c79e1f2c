/**
 * Records which resources of a group are running, because a restarted agent may read a
 * configuration file that lists different ones.
 */
import { firstChanged } from "../../config/changes/resource_changes.ts";
import type { ResourceConfig } from "../../config/types.ts";
import { replaceVolatileFile } from "../../os/disk/durable_file.ts";

/** A group's resources in the configuration that runs. */
export interface Configured {
  readonly resources: readonly ResourceConfig[];
  readonly textHash: string | undefined;
}

/** JSON has no word for it. */
const ENDLESS = { endless: true };

/** A file in the runtime directory. */
export class RunningResources {
  readonly #path: string;
  #written: Configured | null = null;

  constructor(runtimeDir: string, group: string) {
    this.#path = `${runtimeDir}/resources.${group}`;
  }

  /** Null: nothing tells. The same file means the same ones, whatever keys a newer program adds to them. */
  read(now: Configured): readonly ResourceConfig[] | null {
    try {
      const text = Deno.readTextFileSync(this.#path);
      const then = JSON.parse(text, (_, value) => value?.endless === true ? Infinity : value);
      return then.textHash === now.textHash ? now.resources : [...then.resources];
    } catch {
      return null;
    }
  }

  /** Gives whether the next run will find them. */
  write(resources: readonly ResourceConfig[], now: Configured): boolean {
    if (resources === this.#written?.resources && now.textHash === this.#written.textHash) {
      return true;
    }
    const textHash = firstChanged(resources, now.resources) === null && now.textHash || null;
    try {
      const text = JSON.stringify(
        { resources, textHash },
        (_, value) => value === Infinity ? ENDLESS : value,
      );
      replaceVolatileFile(this.#path, text, { mode: 0o600 });
      this.#written = { ...now, resources };
      return true;
    } catch {
      return false;
    }
  }
}

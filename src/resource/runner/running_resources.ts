/**
 * Records which resources of a group are running, because a restarted agent may read a
 * configuration file that lists different ones.
 */
import { existsSync } from "node:fs";
import { errorMessage } from "../../base/errors.ts";
import type { ResourceLog } from "../kind.ts";
import { firstChanged } from "../../config/changes/resource_changes.ts";
import type { ResourceConfig } from "../../config/types.ts";
import { tryRemove } from "../../os/best_effort.ts";
import { replaceVolatileFile } from "../../os/disk/durable_file.ts";
import type { Standing } from "./runner_types.ts";

/** A group's resources in the running configuration. */
export interface Configured {
  readonly resources: readonly ResourceConfig[];
  readonly textHash: string | undefined;
}

/** Stands for Infinity, which JSON cannot represent. */
const ENDLESS = { endless: true };

/** The file in the runtime directory that lists a group's running resources. */
export class RunningResources {
  readonly #path: string;
  #written: Configured & { readonly standings: string | undefined } | null = null;
  #hasWarned = false;

  constructor(runtimeDir: string, group: string, prefix = "resources") {
    this.#path = `${runtimeDir}/${prefix}.${group}`;
  }

  /** The file outlives the stop of its group, but not a reboot. */
  get exists(): boolean {
    return existsSync(this.#path);
  }

  remove(): void {
    this.#written = null;
    tryRemove(this.#path);
  }

  /**
   * Returns the recorded resources, or null if there is no record. If the configuration text is
   * unchanged, the current resources are returned, since a newer version may add keys when parsing
   * it.
   */
  read(now: Configured): readonly ResourceConfig[] | null {
    try {
      const text = Deno.readTextFileSync(this.#path);
      const then = JSON.parse(text, (_, value) => value?.endless === true ? Infinity : value);
      return then.textHash === now.textHash ? now.resources : [...then.resources];
    } catch {
      return null;
    }
  }

  /** Returns the recorded state of each resource, unless they were all running. */
  readStandings(): readonly Standing[] | undefined {
    try {
      return JSON.parse(Deno.readTextFileSync(this.#path)).standings;
    } catch {
      return undefined;
    }
  }

  /** Records the resources for the next agent process, and returns whether that succeeded. */
  write(
    resources: readonly ResourceConfig[],
    now: Configured,
    standings?: readonly Standing[],
    log?: ResourceLog,
  ): boolean {
    const [old, next] = [this.#written, { ...now, resources, standings: standings?.join() }];
    const isSame = old?.resources === resources && old.textHash === now.textHash;
    if (isSame && old.standings === next.standings) return true;
    const textHash = firstChanged(resources, now.resources) === null && now.textHash || null;
    try {
      const text = JSON.stringify(
        { resources, textHash, standings },
        (_, value) => value === Infinity ? ENDLESS : value,
      );
      replaceVolatileFile(this.#path, text, { mode: 0o600 });
      [this.#written, this.#hasWarned] = [next, false];
      return true;
    } catch (error) {
      const text = `cannot update ${this.#path}, so a restarted agent could not adopt the group`;
      if (!this.#hasWarned) log?.("warning", `${text}: ${errorMessage(error)}`);
      this.#hasWarned = true;
      return false;
    }
  }
}

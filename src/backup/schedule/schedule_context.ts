/** What the schedules know about the cluster and about the passage of time. */
import type { Config } from "../../config/types.ts";
import { MAX_KEPT } from "../../config/sections/snapshots.ts";
import type { Ages } from "../../snapshot/ages.ts";
import type { AgeOf } from "../../snapshot/schedule.ts";
import { isClusterConfig } from "../../status/expiry.ts";
import type { StatusDocument } from "../../status/types.ts";
import { openAges, present } from "./age_file.ts";

/** Shared by all schedules of one agent. */
export class ScheduleContext {
  /** The running configuration. */
  config: Config;
  /** The newest status, or null just after the start. */
  document: StatusDocument | null = null;
  readonly #ages = new Map<string, Ages>();

  constructor(config: Config) {
    this.config = config;
    this.follow(config);
  }

  /** Applies a new configuration. */
  follow(config: Config): void {
    this.config = config;
    for (const { name, snapshots } of config.volumes) {
      if (snapshots && !this.#ages.has(name)) {
        this.#ages.set(name, openAges(config.paths.state, name, "write"));
      }
    }
  }

  /** Called once a second, and after every event. */
  observe(document: StatusDocument, config: Config): void {
    this.document = document;
    this.config = config;
    for (const { name, store } of document.volumes) {
      if (store?.sizeBytes) this.#ages.get(name)?.observe(store.snapshots, present());
    }
  }

  /** Measures the snapshots of a volume. `local` lists those in the local store, if it is open. */
  agesOf(
    volume: string,
    local?: { sizeBytes: number; snapshots: readonly { at: number }[] },
  ): AgeOf {
    const ages = this.#ages.get(volume)!;
    if (local?.sizeBytes) ages.observe(local.snapshots, present());
    return (at) => ages.of(at, present());
  }

  /** The number of scheduled snapshots to keep. An agent may have started with an unpushed file. */
  kept(configured: number): number {
    return this.document && isClusterConfig(this.document, this.config.hash)
      ? configured
      : MAX_KEPT;
  }
}

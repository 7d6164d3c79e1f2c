/** What the agent does about pushes beside the core: it remembers the last one, and tells of one that waits. */
import type { ClusterState } from "../cluster/cluster.ts";
import { pushedConfig } from "../cluster/groups/missed_push.ts";
import type { Config } from "../config/types.ts";
import { LazyFile } from "./lazy_file.ts";

/** Two lines: the hash of the configuration that runs, and that of the last push which was not missed. */
const FILE = "seen-push";

/** The last push seen with this configuration, running or waiting; null: it is new here, or nothing tells. */
export function readSeenPush({ paths, hash }: Config): string | null {
  try {
    const [ran, seen = null] = Deno.readTextFileSync(`${paths.state}/${FILE}`).split("\n");
    return ran === hash || seen === hash ? seen : null;
  } catch {
    // Without it the node takes its groups.
    return null;
  }
}

/** Looks at the core after each step. */
export class PushWatch {
  readonly #file: LazyFile;
  readonly #waits: (config: Config) => void;
  #kept = "";
  #told: Config | null = null;

  /** @param waits told once of a pushed configuration that waits for a restart */
  constructor(directory: string, waits: (config: Config) => void) {
    this.#file = new LazyFile(`${directory}/${FILE}`);
    this.#waits = waits;
  }

  /** Acts on what has changed since the last look. */
  look(state: ClusterState): void {
    const { pushed: running, lastPush: { seen } } = state;
    const text = `${running.hash}\n${seen}\n`;
    if (seen !== null && text !== this.#kept) this.#file.keep(this.#kept = text);
    const pushed = pushedConfig(state);
    if (pushed !== null && pushed !== running && pushed !== this.#told) this.#waits(pushed);
    this.#told = pushed;
  }

  /** Before the agent ends: without the file its next run takes an old configuration for new. */
  close(): Promise<void> {
    return this.#file.written();
  }
}

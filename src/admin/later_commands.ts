/** Notices that an administrator has given a further command on any node, and has thus taken over. */
import { askAgent } from "../api/client.ts";
import { ROUTE } from "../api/merged_events.ts";
import { CommandError } from "../base/exit.ts";
import type { MergedEvent, MergedLog } from "../status/timeline/types.ts";

/** The groups and the node for which a command counts. */
export interface Subjects {
  readonly groups: readonly string[];
  readonly node: string;
}

/** Follows the commands of other nodes from now on, and the local ones from {@link includeLocal}. */
export class LaterCommands {
  readonly #runtime: string;
  readonly #commands: MergedEvent[] = [];
  /** A node that reconnects also delivers its earlier events. */
  readonly #since = Date.now();
  /** The local agent logs the watching command too, and any others that it derives from it. */
  #localSince = Infinity;
  #cursor = "";

  constructor(runtime: string) {
    this.#runtime = runtime;
  }

  includeLocal(): void {
    this.#localSince = Date.now();
  }

  /** Describes a command for one of the subjects, or returns null if none is known. */
  async find({ groups, node }: Subjects): Promise<string | null> {
    await this.#fetch();
    const command = this.#commands.find(({ known }) =>
      known["node"] === node || groups.includes(String(known["group"]))
    );
    return command?.text ?? null;
  }

  async #fetch(): Promise<void> {
    try {
      const path = `${ROUTE}?cursor=${encodeURIComponent(this.#cursor)}`;
      const log = await askAgent(this.#runtime, "GET", path) as MergedLog;
      this.#cursor = log.cursor;
      for (const event of log.events.filter(({ rule }) => rule === "command")) {
        const isLocal = (event.by ?? event.node) === log.node;
        const since = isLocal ? this.#localSince : this.#since;
        if (Date.parse(event.time) > since) this.#commands.push(event);
      }
    } catch (error) {
      // The next request returns these events too.
      if (!(error instanceof CommandError)) throw error;
    }
  }
}

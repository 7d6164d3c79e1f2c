/** Notices that an administrator has given a further command on any node, and has thus taken over. */
import { askAgent } from "../api/client.ts";
import { ROUTE } from "../api/merged_events.ts";
import { CommandError } from "../base/exit.ts";
import type { OperatorCommand } from "../protocol/operator_command.ts";
import type { MergedEvent, MergedLog } from "../status/timeline/types.ts";

/** The groups and the node for which a command counts. */
export interface Subjects {
  readonly groups: readonly string[];
  readonly node: string;
}

/** Follows the commands of all nodes from now on. */
export class LaterCommands {
  readonly #runtime: string;
  readonly #commands: MergedEvent[] = [];
  /** A node that reconnects also delivers its earlier events. */
  readonly #since = Date.now();
  /** The watching command. The agent may log it again until it has begun to stop a group. */
  #own: OperatorCommand | undefined;
  #hasSeenOwn = false;
  #cursor = "";

  /** @param own is a command that the caller is about to send to the local agent */
  constructor(runtime: string, own?: OperatorCommand) {
    this.#runtime = runtime;
    this.#own = own;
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
      for (const event of log.events) {
        if (Date.parse(event.time) >= this.#since) this.#note(event, log.node);
      }
    } catch (error) {
      // The next request returns these events too.
      if (!(error instanceof CommandError)) throw error;
    }
  }

  #note(event: MergedEvent, self: string): void {
    if (event.rule === "stop" && this.#hasSeenOwn) this.#own = undefined;
    if (event.rule !== "command") return;
    const isLocal = (event.by ?? event.node) === self;
    if (isLocal && this.#own && isEventOf(event, this.#own)) this.#hasSeenOwn = true;
    else this.#commands.push(event);
  }
}

function isEventOf({ known }: MergedEvent, command: OperatorCommand): boolean {
  return Object.entries(command).every(([key, value]) => known[key] === `${value}`);
}

/** Notices that an administrator has given a further command on any node, and has thus taken over. */
import { askAgent } from "../api/client.ts";
import { ROUTE } from "../api/merged_events.ts";
import { waitFor } from "../api/wait.ts";
import { CommandError } from "../base/exit.ts";
import type { OperatorCommand } from "../protocol/operator_command.ts";
import type { LogSource, MergedEvent, MergedLog } from "../status/timeline/types.ts";

const POLL_MS = 100;
/** How long the events of a node are awaited in each state, in milliseconds. */
const PATIENCE: Partial<Record<LogSource["state"], number>> = { behind: 15_000, unreachable: 3000 };

/** The groups and the nodes for which a command counts. */
export interface Subjects {
  readonly groups: readonly string[];
  readonly nodes: readonly string[];
  /** Only commands of these types count. By default, all do. */
  readonly types?: readonly OperatorCommand["type"][];
}

/** Follows the commands of all nodes from now on. */
export class LaterCommands {
  readonly #runtime: string;
  readonly #commands: MergedEvent[] = [];
  /** A node that reconnects also delivers its earlier events. */
  readonly #since = Date.now();
  /** A restarted agent delivers all events again. */
  readonly #noted = new Set<string>();
  /** The watching command. The agent may log it again until it has begun to stop a group. */
  #own: OperatorCommand | undefined;
  #hasSeenOwn = false;
  #cursor = "";
  #sources: readonly LogSource[] = [];
  /** When the agent last delivered all events again, in monotonic milliseconds. */
  #restartedAt = -Infinity;

  constructor(runtime: string) {
    this.#runtime = runtime;
  }

  /** Excludes a command that the caller is about to send to the local agent. */
  async expect(own: OperatorCommand): Promise<void> {
    // The events of the caller's previous command must not be taken for later ones.
    await this.#fetch();
    this.#own = own;
    this.#hasSeenOwn = false;
  }

  /**
   * Describes a command for one of the subjects, or returns null if none is known. After a restart
   * of the local agent, it waits for the events that the agent has missed.
   */
  async find(subjects: Subjects): Promise<string | null> {
    return await waitFor(POLL_MS, async () => {
      await this.#fetch();
      const waited = performance.now() - this.#restartedAt;
      const isComplete = this.#sources.every(({ state }) => waited >= (PATIENCE[state] ?? 0));
      return this.#known(subjects) ?? (isComplete ? null : undefined);
    });
  }

  #known({ groups, nodes, types }: Subjects): string | undefined {
    const command = this.#commands.find((event) => {
      // The request for a fence is logged as an event about the fenced node.
      const { type, group, node = event.by && event.node } = event.known;
      const isForSubject = nodes.some((it) => it === node) || groups.some((it) => it === group);
      return isForSubject && (types === undefined || types.some((each) => each === type));
    });
    return command?.text;
  }

  async #fetch(): Promise<void> {
    try {
      const path = `${ROUTE}?cursor=${encodeURIComponent(this.#cursor)}`;
      const log = await askAgent(this.#runtime, "GET", path) as MergedLog;
      if (log.full && this.#cursor !== "") this.#restartedAt = performance.now();
      this.#cursor = log.cursor;
      this.#sources = log.sources;
      for (const event of log.events) {
        const key = `${event.node} ${event.loggedTime ?? event.time} ${event.text}`;
        if (Date.parse(event.time) < this.#since || this.#noted.has(key)) continue;
        this.#noted.add(key);
        this.#note(event, log.node);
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

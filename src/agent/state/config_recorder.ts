/** Stores each configuration that the agent applies: for its successor, and as a revision. */
import { errorMessage } from "../../base/errors.ts";
import type { Config } from "../../config/types.ts";
import type { Frame, LogEvent } from "../../protocol/messages.ts";
import {
  releaseRunningConfig,
  type StartConfig,
  storeRunningConfig,
} from "../../revisions/running_config.ts";
import { knownCluster, type ReadonlyState } from "../../cluster/queries.ts";
import type { StatusDocument } from "../../status/types.ts";
import { RevisionKeeper, surroundingsOf } from "./revision_keeper.ts";

/** Milliseconds after which a failed write is repeated. */
const RETRY_MS = 5000;

type Write = "running" | "revision";

const KEPT = {
  "crash": "the previous agent did not stop in order. To apply the file, run " +
    '"bascule apply", or stop and start the agent',
  "waiting-push": "the push of that file is still waiting",
  "invalid-file": 'that file is invalid. Correct the errors that "bascule check" reports',
};

/** All writes happen in the background, and none of their failures stops the agent. */
export class ConfigRecorder {
  readonly #node: string;
  readonly #state: string;
  readonly #note: (note: LogEvent) => void;
  #running: StartConfig;
  #inFile: StartConfig | undefined;
  #marks: Promise<unknown> = Promise.resolve();
  /** Its writes have their own queue, so that a script on a hung file system cannot delay a stop. */
  readonly #keeper: RevisionKeeper;
  #cluster: ReadonlyState | undefined;
  /** The facts for which the revisions were last reviewed. */
  #reviewed = "";
  #reviews = 0;
  #retry: ReturnType<typeof setTimeout> | undefined;
  #isReleased = false;
  /** The last failure of each kind of write, until that write succeeds. */
  readonly #failures = new Map<Write, { text: string; at: number; isRepeated: boolean }>();
  /** The hash of a push that waits, and that a restart must not force. */
  #awaits: string | undefined;

  constructor(start: StartConfig, node: string, note: (note: LogEvent) => void) {
    this.#running = start;
    this.#state = start.config.paths.state;
    this.#keeper = new RevisionKeeper(this.#state);
    this.#node = node;
    this.#note = note;
  }

  /** The key for the status document. */
  get status(): Pick<StatusDocument, "intermediate"> {
    return this.#keeper.isStage(this.#running.config.hash) ? { intermediate: true } : {};
  }

  /** The configuration that the agent has applied last. */
  get running(): StartConfig {
    return this.#running;
  }

  /** Why the configuration could not be stored, if a retry has failed too. */
  get fault(): string | undefined {
    return this.#failures.values().find(({ isRepeated }) => isRepeated)?.text;
  }

  /** The agent has started. */
  begin(): void {
    const { keptAfter, config: { file } } = this.#running;
    this.#record();
    if (keptAfter === undefined) return;
    const text = `The agent on ${this.#node} runs the configuration that it last applied ` +
      `instead of ${file}, because ${KEPT[keptAfter]}`;
    this.#warn("config-kept", text);
  }

  /** The file has a new configuration, which the agent may apply later. */
  offer(config: Config, text: string): void {
    this.#inFile = { config, text };
  }

  /** Called after each step of the core. */
  observe(state: ReadonlyState): void {
    const { shutdown, transition, pushed, membership, quorumSince } = this.#cluster = state;
    if (!shutdown) this.#awaits = transition.waitsFor ? this.#inFile?.config.hash : undefined;
    let facts = `${pushed.hash} ${knownCluster(state)?.version} ${quorumSince}`;
    for (const { heartbeat: said } of membership.peers.values()) {
      facts += ` ${said?.configHash} ${said?.revisions?.digest} ${!said?.revisions?.entries}`;
    }
    if (facts !== this.#reviewed) this.review();
    this.#reviewed = facts;
  }

  /** Updates the revisions. It is also called periodically, because commands add to them. */
  review(): void {
    if (this.#reviews++ === 0) void this.#updateRevisions();
  }

  /** Adds the summary of the revisions to a heartbeat. */
  frames(frame: Frame): Frame[] {
    if (frame.body.type !== "HEARTBEAT") return [frame];
    const revisions = this.#keeper.hint(this.#cluster ? surroundingsOf(this.#cluster).peers : []);
    return [revisions ? { ...frame, body: { ...frame.body, revisions } } : frame];
  }

  /** The core already keeps the last heartbeat of each node. */
  hear(): void {}

  /** The agent has applied a configuration. */
  follow({ hash }: Config): void {
    if (hash === this.#running.config.hash || hash !== this.#inFile?.config.hash) return;
    this.#running = this.#inFile;
    this.#reviewed = "";
    this.#record();
  }

  /**
   * An administrator stops or restarts the agent, so the next one uses the file if it is valid. Only
   * the first call has an effect.
   */
  async release(isDurable = true): Promise<void> {
    const awaits = this.#awaits;
    const { config: { file }, text } = this.#running;
    clearTimeout(this.#retry);
    if (!this.#isReleased) {
      this.#marks = this.#marks
        .then(() => releaseRunningConfig(this.#state, { file, text }, awaits, isDurable))
        .catch((error) => this.#report(error));
    }
    this.#isReleased = true;
    await this.#marks;
  }

  #record(): void {
    const { config: { file }, text } = this.#running;
    if (this.#isReleased) return;
    clearTimeout(this.#retry);
    this.#marks = this.#marks.then(async () => {
      if (await this.#try("running", () => storeRunningConfig(this.#state, { file, text }))) return;
      Deno.unrefTimer(this.#retry = setTimeout(() => this.#record(), RETRY_MS));
    });
  }

  async #updateRevisions(): Promise<void> {
    for (let done = 0; done < this.#reviews;) {
      done = this.#reviews;
      const failedAt = this.#failures.get("revision")?.at ?? -Infinity;
      if (!this.#cluster || this.#isReleased || performance.now() < failedAt + RETRY_MS) break;
      const [{ config, text }, around] = [this.#running, surroundingsOf(this.#cluster)];
      if (config.hash !== around.running) break;
      const file = { node: this.#node, config, text };
      await this.#try("revision", () => this.#keeper.update(file, around));
    }
    this.#reviews = 0;
  }

  /** Returns whether the write has succeeded. */
  async #try(kind: Write, write: () => Promise<void>): Promise<boolean> {
    try {
      await write();
      this.#failures.delete(kind);
      return true;
    } catch (error) {
      if (this.#failures.size === 0) this.#report(error);
      const isRepeated = this.#failures.has(kind);
      this.#failures.set(kind, { text: errorMessage(error), at: performance.now(), isRepeated });
      return false;
    }
  }

  #report(error: unknown): void {
    const text = `${this.#node} cannot record its configuration in ${this.#state}: ` +
      errorMessage(error);
    this.#warn("config-unrecorded", text);
  }

  #warn(rule: LogEvent["rule"], text: string): void {
    this.#note({ level: "warning", rule, node: this.#node, text, known: {} });
  }
}

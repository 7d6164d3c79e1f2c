/**
 * Sends alerts by running the configured alert command with lines of the event log on its standard
 * input.
 *
 * Related events are batched, because a failover produces a dozen lines within a second or two.
 * While problems continue, the interval between two alerts grows. If the command fails, for example
 * because the network is down, its lines are kept and sent with the next alert.
 */
import type { Note } from "../cluster/protocol/messages.ts";
import type { BoundedCommand, Config } from "../config/types.ts";
import { runCommand } from "../resource/process/child.ts";
import { eventText } from "../status/event_text.ts";
import { formatLine } from "../status/logging.ts";

/** So long is waited for what belongs together, milliseconds. */
const GATHER = 3000;
/** Between two commands, while there is something to tell, milliseconds: at first, and at most. */
const PAUSES = { first: 30_000, most: 600_000 } as const;
/** More lines than this are not kept; the oldest tell best how it began. */
const MOST = 200;
/** When the agent ends, so long is waited for the last command, milliseconds. */
const FAREWELL = 5000;
/** So long for the last command while the watchdog counts: the next agent has to come before it fires. */
const HASTE = 1000;
/** How an agent ends: `left`: in order, but something runs on. */
export type End = "in order" | "left" | "failed";
/** What is worth a message though it is no trouble: where a group runs, and what ended a trouble. */
const GOOD_NEWS: ReadonlySet<string> = new Set(["running", "peer-alive", "resync-done"]);
/** Warnings that pass by themselves, that any stranger can cause, or that would tell of their own failure. */
const NO_NEWS: ReadonlySet<string> = new Set([
  "peer-late",
  "status-refused",
  "alert-failed",
  "failover",
]);

/** Gathers notes, and runs the alert command with them. */
export class Alerts {
  readonly #cluster: string;
  readonly #node: string;
  readonly #note: (note: Note) => void;
  readonly #closing = new AbortController();
  #command: BoundedCommand | undefined;
  #lines: string[] = [];
  #dropped = 0;
  /** What says most about it all. */
  #head: Note | null = null;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #running: Promise<void> | null = null;
  /** When the next command is due. */
  #dueAt = Infinity;
  #pause: number = PAUSES.first;
  /** The rank of what was told, or tried to be, since it was calm. */
  #told = -1;
  /** Peers that were told to be away: that they are back is news. */
  readonly #away = new Set<string>();
  #endedAt = -Infinity;
  #failed = false;

  /** @param node the name of this node; `note`: for the log and the journal */
  constructor({ cluster }: Config, node: string, note: (note: Note) => void) {
    this.#cluster = cluster.name;
    this.#node = node;
    this.#note = note;
    this.#command = cluster.alert;
  }

  /** Another configuration has come into force. */
  follow({ cluster }: Config): void {
    this.#command = cluster.alert;
  }

  /** Something was noted: tells it soon, if it is worth it. */
  handle(note: Note): void {
    if (!this.#isNews(note)) return;
    if (this.#command === undefined || NO_NEWS.has(note.rule)) return;
    const isTrouble = note.level === "warning" || note.level === "error";
    if (!isTrouble && !GOOD_NEWS.has(note.rule)) return;
    if (this.#head === null || isBetterSummary(note, this.#head)) this.#head = note;
    if (this.#lines.length >= MOST) this.#dropped++;
    else this.#lines.push(this.#line(note));
    this.#schedule();
  }

  /**
   * Tells what is left, if that is quick.
   *
   * @param end of one that failed the others tell: it may fail over and over
   */
  async close(end: End = "in order"): Promise<void> {
    clearTimeout(this.#timer);
    const patience = end === "in order" ? FAREWELL : HASTE;
    const timer = setTimeout(() => this.#closing.abort("the agent is shutting down"), patience);
    await this.#running;
    const tells = end !== "failed" && this.#lines.length > 0;
    if (tells && !this.#closing.signal.aborted) await this.#tell();
    clearTimeout(timer);
    clearTimeout(this.#timer);
  }

  /** After each start every peer comes alive, which is no end of a trouble. */
  #isNews({ rule, node = "" }: Note): boolean {
    if (rule === "peer-dead" || rule === "link-down") this.#away.add(node);
    return rule !== "peer-alive" || this.#away.delete(node);
  }

  #schedule(): void {
    if (this.#running !== null || this.#head === null) return;
    const now = performance.now();
    const quiet = now - this.#endedAt;
    if (quiet > this.#pause) {
      this.#told = -1;
      if (!this.#failed) this.#pause = PAUSES.first;
    }
    // What is worse than all that was told does not wait for its turn.
    const isWorse = rank(this.#head) > this.#told;
    const wait = isWorse ? GATHER : Math.max(GATHER, this.#pause - quiet);
    if (now + wait >= this.#dueAt) return;
    clearTimeout(this.#timer);
    this.#dueAt = now + wait;
    this.#timer = setTimeout(() => {
      this.#dueAt = Infinity;
      this.#running = this.#tell().finally(() => {
        this.#running = null;
        if (this.#lines.length > 0 && !this.#closing.signal.aborted) this.#schedule();
      });
    }, wait);
  }

  async #tell(): Promise<void> {
    const [command, head] = [this.#command, this.#head];
    if (command === undefined || head === null) return void (this.#lines = []);
    const [lines, dropped] = [this.#lines, this.#dropped];
    this.#lines = [];
    this.#dropped = 0;
    this.#head = null;
    this.#told = rank(head);
    const reason = await this.#run(command, head, lines, dropped);
    this.#pause = Math.min(2 * this.#pause, PAUSES.most);
    this.#endedAt = performance.now();
    if (reason !== null) {
      const all = [...lines, ...this.#lines];
      this.#lines = all.slice(0, MOST);
      this.#dropped += dropped + all.length - this.#lines.length;
      if (this.#head === null || rank(head) > rank(this.#head)) this.#head = head;
    }
    if ((reason !== null) === this.#failed) return;
    this.#failed = reason !== null;
    this.#say(reason);
  }

  /** Null: it was told. */
  async #run(
    { command, timeout }: BoundedCommand,
    head: Note,
    lines: readonly string[],
    dropped: number,
  ): Promise<string | null> {
    const late = AbortSignal.timeout(timeout);
    const more = dropped === 0
      ? []
      : [`${dropped} more events were omitted. To see them, run "bascule events" on ${this.#node}`];
    try {
      const { code, text } = await runCommand({
        command,
        environment: {
          BASCULE_CLUSTER: this.#cluster,
          BASCULE_NODE: this.#node,
          BASCULE_SUMMARY: eventText(head),
        },
        input: [...lines, ...more, ""].join("\n"),
        onLine: () => {},
      }, AbortSignal.any([this.#closing.signal, late]));
      return code === 0 ? null : text;
    } catch (error) {
      return error instanceof Error ? error.message : String(error);
    }
  }

  #line(note: Note): string {
    const { level, rule, node } = note;
    return formatLine({ time: new Date(), level, node: node ?? this.#node, rule }, eventText(note));
  }

  #say(reason: string | null): void {
    const [level, text] = reason === null
      ? [
        "info",
        `The alert command on ${this.#node} works again, and the delayed alerts have been sent`,
      ] as const
      : [
        "warning",
        `The alert command failed on ${this.#node}: ${reason}. The alert was not sent and will ` +
        "be retried",
      ] as const;
    this.#note({ level, rule: "alert-failed", node: this.#node, text, known: {} });
  }
}

/** The later of two equal notes is the summary, but a failed link does not hide its failed node. */
function isBetterSummary(note: Note, head: Note): boolean {
  if (note.rule === "link-down" && head.rule === "peer-dead") return false;
  return rank(note) >= rank(head);
}

/** How much a note says at three in the morning: an error, where a group runs now, other trouble. */
function rank({ level, rule }: Note): number {
  if (level === "error") return 3;
  if (rule === "running") return 2;
  return level === "warning" ? 1 : 0;
}

/**
 * Stores the acknowledgements, and exchanges them like the ledger of notifications: heartbeats carry a
 * digest, and while the digests differ, a copy of each heartbeat carries one entry.
 */
import { statePath } from "../../base/state_entries.ts";
import { readState } from "../../os/disk/read_state.ts";
import type { AcknowledgeCommand } from "../../api/commands.ts";
import type { Config } from "../../config/types.ts";
import { type Code, CODES } from "../../explanations/problem_codes.ts";
import { LazyFile } from "../../os/disk/lazy_file.ts";
import { runningMs } from "../../os/process/running_time.ts";
import type { Frame, LogEvent } from "../../protocol/messages.ts";
import {
  acknowledgementText,
  causeOf,
  isSerious,
  MAXIMUM,
  whyBadReason,
} from "../../status/health/acknowledged.ts";
import { AcknowledgementTable, entriesShape, type Entry } from "./acknowledgement_table.ts";
import { healthOf, reportedHealth } from "../../status/health/health.ts";
import { limitText } from "../../status/health/time_limits.ts";
import type { StatusDocument } from "../../status/types.ts";
import { excerptSpacing } from "../notify/notifications.ts";

/** An acknowledgement without an expiry ends when its problem has been absent for this long. */
const ABSENT_MS = 15 * 60_000;
const LONGEST_SECONDS = 3650 * 86_400;

/** The acknowledgements of one agent. */
export class Acknowledgements {
  readonly #table = new AcknowledgementTable();
  readonly #file: LazyFile;
  /** The last digest of each node that has sent one. */
  readonly #digests = new Map<string, string>();
  readonly #seenAt = new Map<string, number>();
  #isWanted = false;
  #turn = 0;
  #nextEntryAt = 0;

  constructor(
    private readonly config: () => Config,
    private readonly node: string,
    private readonly note: (note: LogEvent) => void,
  ) {
    const path = statePath(config().paths.state, "acknowledgements.json");
    this.#file = new LazyFile(path);
    // The other nodes supply the entries of a damaged file. Until then, the warnings are shown.
    this.#table.merge(readState(path, entriesShape) ?? []);
  }

  /** The keys of the status document. */
  get status(): Pick<StatusDocument, "acknowledgements" | "acknowledgementsPending"> {
    const { digest } = this.#table;
    return digest === "" ? {} : {
      acknowledgements: this.#table.active(Date.now()),
      acknowledgementsPending: this.config().nodes.map(({ name }) => name)
        .filter((name) => name !== this.node && this.#digests.get(name) !== digest),
    };
  }

  /** Resolves to the reason for a refusal, or to null. */
  async command(command: AcknowledgeCommand, document: StatusDocument): Promise<string | null> {
    const { problem } = command;
    if (command.type === "acknowledge") {
      const refusal = this.#add(command, document);
      if (refusal !== null) return refusal;
    } else if (this.#table.active(Date.now()).some((each) => each.problem === problem)) {
      this.#end(problem, "was withdrawn", Date.now());
    } else return `${problem} is not acknowledged`;
    await this.#file.written();
    return null;
  }

  /** Ends obsolete acknowledgements. Their author does that, as other nodes may not see a problem. */
  observe(document: StatusDocument, now = runningMs()): void {
    const { nodes } = document;
    for (const { problem, value } of this.#table.entries) {
      if (value === null) continue;
      if (value.node !== this.node && nodes.some(({ name }) => name === value.node)) continue;
      if (value.until !== null) {
        if (Date.parse(value.until) <= Date.now()) this.#end(problem, "has expired");
        continue;
      }
      const mayExist = nodes.some(({ state }) => state === "offline") ||
        reportedHealth(document).problems.some(({ id }) => id === problem);
      if (mayExist || !this.#seenAt.has(problem)) this.#seenAt.set(problem, now);
      if (now - this.#seenAt.get(problem)! > ABSENT_MS) {
        this.#end(problem, "has ended, because the problem no longer exists");
      }
    }
  }

  /** Returns the frames to send in place of `frame`. They are unchanged until the feature is used. */
  frames(frame: Frame): Frame[] {
    const { digest, entries } = this.#table;
    if (frame.body.type !== "HEARTBEAT" || digest === "" && !this.#isWanted) return [frame];
    const body = { ...frame.body, acknowledged: digest };
    if (!this.#isWanted || digest === "" || runningMs() < this.#nextEntryAt) {
      return [{ ...frame, body }];
    }
    const acknowledgements = JSON.stringify([entries[this.#turn++ % entries.length]]);
    const long = { ...frame, body: { ...body, acknowledgements } };
    this.#isWanted = false;
    this.#nextEntryAt = runningMs() + excerptSpacing(this.config(), JSON.stringify(long).length);
    return [{ ...frame, body }, long];
  }

  /** Takes a current, authenticated frame of another node. */
  hear({ node, body }: Frame): void {
    if (body.type !== "HEARTBEAT") return;
    if (body.acknowledged === undefined) return void this.#digests.delete(node);
    this.#digests.set(node, body.acknowledged);
    if (body.acknowledgements !== undefined) this.#merge(parse(body.acknowledgements));
    this.#isWanted ||= body.acknowledged !== this.#table.digest;
  }

  /** Waits for the last write. */
  close(): Promise<void> {
    return this.#file.written();
  }

  #add(command: AcknowledgeCommand & { type: "acknowledge" }, document: StatusDocument) {
    const { problem, reason, by, seconds } = command;
    const now = Date.now();
    // The reported problem may have a line about its age, which differs between the nodes.
    const found = healthOf(document).problems.find(({ id }) => id === problem);
    if (found === undefined) return `${this.node} does not report the problem ${problem}`;
    if (isSerious(found)) {
      return `${problem} is critical or stops a group, so it cannot be acknowledged`;
    }
    const shown = reportedHealth(document).problems.find(({ id }) => id === problem);
    if (shown?.severity === "info" && !shown.acknowledged) {
      const { limit } = CODES[found.code as Code];
      const later = limit ? ` yet. It becomes one when it has lasted for ${limitText(limit)}` : "";
      return `${problem} is not a warning${later}`;
    }
    if (seconds === 0 || (seconds ?? 0) > LONGEST_SECONDS) {
      return "the duration must be between 1 second and 3650 days";
    }
    const cause = causeOf(found);
    if (cause.length > MAXIMUM.lines) return `${problem} has too many causes to be acknowledged`;
    if (this.#table.active(now).filter((it) => it.problem !== problem).length >= MAXIMUM.active) {
      return `there are already ${MAXIMUM.active} acknowledgements. Withdraw one first`;
    }
    const refusal = whyBadReason(reason);
    if (refusal !== null) return refusal;
    const until = seconds === undefined ? null : new Date(now + 1000 * seconds).toISOString();
    const value = { reason, by, node: this.node, at: new Date(now).toISOString(), until, cause };
    this.#merge([this.#table.successor(problem, value, now)]);
    this.#log(`${problem}: ${acknowledgementText({ problem, ...value })}`);
    return null;
  }

  /** An automatic end has the lowest stamp, so that it loses against a renewal on another node. */
  #end(problem: string, how: string, wall = 0): void {
    this.#merge([this.#table.successor(problem, null, wall)]);
    this.#seenAt.delete(problem);
    this.#log(`The acknowledgement of ${problem} ${how}`);
  }

  #merge(entries: readonly Entry[]): void {
    if (!this.#table.merge(entries)) return;
    this.#turn = 0;
    this.#file.keep(JSON.stringify(this.#table.entries));
  }

  #log(text: string): void {
    this.note({ level: "info", rule: "acknowledgement", node: this.node, text, known: {} });
  }
}

/** Invalid entries of a peer are ignored. */
function parse(text: string): readonly Entry[] {
  try {
    return entriesShape(JSON.parse(text), "acknowledgements");
  } catch {
    return [];
  }
}

/** Remembers which steps of the handling of connections are failing, for the log and the health. */
import type { LogEvent } from "../../protocol/messages.ts";
import type { ConnectionFailure } from "../../status/types.ts";

/** A warning is not repeated within this many milliseconds. */
const WARNING_INTERVAL = 24 * 3600_000;
/** Some steps run only when an address moves, so a failure also ends after this many milliseconds. */
const LIFETIME = 3600_000;

const WARNINGS = {
  list: [
    "connections-unhandled",
    "cannot list all connections to its virtual IP addresses, so clients may hang after a failover",
  ],
  reset: [
    "connections-unhandled",
    "cannot reset the connections to a virtual IP address, so they may delay the stop of a service",
  ],
  notify: [
    "export-left-clients",
    "cannot notify the clients of the previous active node, so they may hang until they time out",
  ],
} as const;

type Step = keyof typeof WARNINGS;

/** The last failure of each step. A success for one address does not end the failure for another. */
export class Failures {
  readonly #node: string;
  readonly #note: (note: LogEvent) => void;
  readonly #warnedAt = new Map<Step, number>();
  readonly #current = new Map<string, ConnectionFailure & { readonly at: number }>();

  constructor(node: string, note: (note: LogEvent) => void) {
    this.#node = node;
    this.#note = note;
  }

  current(now = performance.now()): ConnectionFailure[] {
    const recent = this.#current.values().filter(({ at }) => now - at < LIFETIME);
    return [...new Map(recent.map(({ step, reason }) => [step, { step, reason }])).values()];
  }

  failed(step: Step, reason: string, address = ""): void {
    const now = performance.now();
    this.#current.set(step + address, { step, reason, at: now });
    if (now - (this.#warnedAt.get(step) ?? -Infinity) < WARNING_INTERVAL) return;
    this.#warnedAt.set(step, now);
    const [node, [rule, text]] = [this.#node, WARNINGS[step]];
    this.#note({ level: "warning", rule, node, text: `${node} ${text}: ${reason}`, known: {} });
  }

  /** Ends the failure of a step, unless the attempt that began at this time has failed too. */
  attempted(step: Step, began: number, address = ""): void {
    const key = step + address;
    if ((this.#current.get(key)?.at ?? began) < began) this.#current.delete(key);
  }
}

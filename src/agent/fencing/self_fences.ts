/**
 * Records the groups for which this machine has reset itself. Repeated resets mean that the service
 * or its script is broken on every node, and that the nodes reset in turn. The group is then banned
 * from this node for a while.
 */
import { statePath } from "../../base/state_entries.ts";
import { readState } from "../../os/disk/read_state.ts";
import type { PastFailure } from "../../protocol/events.ts";
import type { ClusterEvent } from "../../protocol/events.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import type { Config } from "../../config/types.ts";
import { bootId, boottimeMs } from "../../os/clock.ts";
import { replaceFile } from "../../os/disk/durable_file.ts";
import { count, list, name, object, text } from "../../wire/shape.ts";

/** Name of the file in the state directory. */
const FILE = "self-fences";
/** Resets that are more than this many milliseconds apart do not count as consecutive. */
const CONSECUTIVE_WINDOW_MS = 6 * 3_600_000;

interface Entry {
  readonly group: string;
  readonly reason: string;
  /** The number of consecutive resets. */
  readonly count: number;
  /**
   * The group's cleanup counter at the time of the reset. A later cleanup lifts the ban
   * immediately.
   */
  readonly cleanups: number;
  /** The wall-clock time of the reset, in milliseconds. */
  readonly at: number;
  /** The id of the boot that the reset ended. */
  readonly boot: string;
}

const string = text(0, Infinity);
const shape = list<Entry>(
  object({ group: name, reason: string, count, cleanups: count, at: count, boot: string }, "drop"),
);

/** The messages of a node that resets itself because the resources `left` did not stop. */
export function selfFenceTexts(node: string, group: string, left: string) {
  const reason = `${left} of ${group} could not be stopped, even by force`;
  return {
    reason,
    text: `${reason}. ${node} is resetting itself so that another node can safely run ${group}`,
    unfit: `${reason}, so ${node} is resetting itself`,
    failed: `${reason}, and the reset of ${node} failed. Stop ${left} manually on ${node}`,
  };
}

/** The file that records this node's resets for each group. It survives reboots. */
export class SelfFences {
  readonly #directory: string;
  readonly #boot: string;

  /** @param directory the agent's state directory */
  constructor(directory: string, boot = bootId()) {
    this.#directory = directory;
    this.#boot = boot;
  }

  /** Records a reset that is about to happen. */
  add(group: string, reason: string, cleanups: number, at = Date.now()): void {
    const before = this.#read();
    const last = before.find((entry) =>
      entry.group === group && at - entry.at < CONSECUTIVE_WINDOW_MS
    );
    const count = last === undefined || cleanups > last.cleanups ? 1 : last.count + 1;
    const entry = { group, reason, count, cleanups, at, boot: this.#boot };
    const entries = [...before.filter((each) => each.group !== group), entry];
    this.#write(entries);
  }

  /**
   * Returns the groups to ban from this node. Only the first agent process after a boot receives
   * them.
   */
  takeBanned(now = Date.now()): PastFailure[] {
    const entries = this.#read();
    const fresh = entries.filter(({ at, boot }) =>
      now - at < CONSECUTIVE_WINDOW_MS && boot !== this.#boot
    );
    if (fresh.length > 0) this.#write(entries.map((entry) => ({ ...entry, boot: this.#boot })));
    return fresh.filter(({ count }) => count > 1).map(({ group, reason, cleanups, count }) => ({
      group,
      reason: `the node was reset ${count} times in a row because of this group: ${reason}`,
      // The first reset does not count, because it may have been a one-off.
      failures: count - 1,
      cleanups,
    }));
  }

  #write(entries: readonly Entry[]): void {
    try {
      const bytes = new TextEncoder().encode(`${JSON.stringify(entries)}\n`);
      replaceFile(this.#directory, FILE, bytes).close();
    } catch {
      // A failed write must not prevent the reset.
    }
  }

  #read(): readonly Entry[] {
    // If the file is missing or damaged, earlier resets are not counted.
    return readState(statePath(this.#directory, FILE), shape) ?? [];
  }
}

/** The parts of the agent that self-fencing uses. */
export interface SelfFenceParts {
  readonly config: Config;
  readonly node: { readonly name: string };
  readonly journal: { flush(): void };
  readonly note: (note: LogEvent) => void;
}

/**
 * Resets this machine, as the last resort after a failed stop. It resolves only if the reset fails.
 */
export async function selfFence(
  { config, node, journal, note }: SelfFenceParts,
  watchdog: { reset(now: number): Promise<unknown> },
  dispatch: (event: ClusterEvent) => void,
  { group, left, cleanups }: { group: string; left: string; cleanups: number },
): Promise<void> {
  const said = { level: "error", group, node: node.name, known: { left } } as const;
  const { reason, text, unfit, failed } = selfFenceTexts(node.name, group, left);
  note({ ...said, rule: "self-fence", text });
  journal.flush();
  new SelfFences(config.paths.state).add(group, reason, cleanups);
  dispatch({ type: "unfit", reason: unfit });
  await watchdog.reset(boottimeMs());
  note({ ...said, rule: "self-fence-failed", text: failed });
  dispatch({ type: "unfit", reason: null });
}

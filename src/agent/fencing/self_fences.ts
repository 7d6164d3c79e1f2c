/**
 * Records the groups for which this machine has reset itself. Repeated resets mean that the service
 * or its script is broken on every node, and that the nodes reset in turn. The group is then banned
 * from this node for a while.
 */
import type { PastFailure } from "../../protocol/events.ts";
import type { ClusterEvent } from "../../protocol/events.ts";
import type { Note } from "../../protocol/messages.ts";
import type { Config } from "../../config/types.ts";
import { bootId, boottimeMs } from "../../os/clock.ts";
import { replaceFile } from "../../os/disk/durable_file.ts";

/** Name of the file in the state directory. */
const FILE = "self-fences";
/** Resets that are further apart have nothing to do with each other, milliseconds. */
const APART = 6 * 3_600_000;

interface Entry {
  readonly group: string;
  readonly reason: string;
  /** Resets in a row. */
  readonly count: number;
  /** Of the group when it happened: a cleanup after that lets it run here at once. */
  readonly cleanups: number;
  /** Wall clock, milliseconds. */
  readonly at: number;
  /** The boot that was ended. */
  readonly boot: string;
}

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

/** The record of own resets, by group, kept over boots. */
export class SelfFences {
  readonly #directory: string;
  readonly #boot: string;

  /** @param directory the agent's state directory */
  constructor(directory: string, boot = bootId()) {
    this.#directory = directory;
    this.#boot = boot;
  }

  /** Before the reset. */
  add(group: string, reason: string, cleanups: number, at = Date.now()): void {
    const before = this.#read();
    const last = before.find((entry) => entry.group === group && at - entry.at < APART);
    const count = last === undefined || cleanups > last.cleanups ? 1 : last.count + 1;
    const entry = { group, reason, count, cleanups, at, boot: this.#boot };
    const entries = [...before.filter((each) => each.group !== group), entry];
    this.#write(entries);
  }

  /** The groups that are not to be tried here at once. Told only to the first agent after the boot. */
  takeBarred(now = Date.now()): PastFailure[] {
    const entries = this.#read();
    const fresh = entries.filter(({ at, boot }) => now - at < APART && boot !== this.#boot);
    if (fresh.length > 0) this.#write(entries.map((entry) => ({ ...entry, boot: this.#boot })));
    return fresh.filter(({ count }) => count > 1).map(({ group, reason, cleanups, count }) => ({
      group,
      reason: `the node was reset ${count} times in a row because of this group: ${reason}`,
      // Once may have been chance.
      failures: count - 1,
      cleanups,
    }));
  }

  #write(entries: readonly Entry[]): void {
    try {
      const bytes = new TextEncoder().encode(`${JSON.stringify(entries)}\n`);
      replaceFile(this.#directory, FILE, bytes).close();
    } catch {
      // A disk that refuses keeps no machine from its reset.
    }
  }

  #read(): Entry[] {
    try {
      return JSON.parse(Deno.readTextFileSync(`${this.#directory}/${FILE}`));
    } catch {
      // None yet; or a torn one, which only says less.
      return [];
    }
  }
}

/** What a self-fence needs of the agent. */
export interface SelfFenceParts {
  readonly config: Config;
  readonly node: { readonly name: string };
  readonly journal: { flush(): void };
  readonly note: (note: Note) => void;
}

/** The last step of a stop that has failed. It resolves only if this machine is not reset. */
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

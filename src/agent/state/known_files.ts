/**
 * Stores what a node must remember about configurations across agent restarts: the configurations
 * that it has run, and the reservations of its voter. No decision waits for this file to be
 * written.
 */
import { statePath } from "../../base/state_entries.ts";
import { readStateStrictly } from "../../os/disk/read_state.ts";
import { type FenceMethod, QUORUM_MODES } from "../../config/types.ts";
import type { FileMemory } from "../../protocol/config_hints.ts";
import { pushedGroups, reservation } from "../../wire/messages.ts";
import {
  count,
  flag,
  list,
  map,
  name,
  object,
  oneOf,
  optional,
  type Shape,
  text,
} from "../../wire/shape.ts";
import { readTextOrEmpty } from "../../os/best_effort.ts";
import { statIfExists } from "../../os/disk/file_errors.ts";
import { LazyFile } from "../../os/disk/lazy_file.ts";

const FILE = "known-files.json";
/** Earlier releases wrote the hash of the configuration that ran into the first line of this file. */
const EARLIER_FILE = "seen-push";
/** A take changes the reservations. Its vote reaches the disk first. */
const DELAY_MS = 10;
const string = text(0, Infinity);
const command = object({ command: list(string), timeout: count }, "drop");
const agent = object({
  agent: string,
  parameters: map(name, string),
  parameterFiles: map(name, string),
  action: oneOf("off", "reboot"),
  timeout: count,
  monitorInterval: count,
}, "drop");
const devices = object({ devices: list(agent) }, "drop");
const method: Shape<FenceMethod> = (value, path) => {
  const has = (key: string) => Object.hasOwn(value ?? {}, key);
  return (has("devices") ? devices : has("agent") ? agent : command)(value, path);
};
const pair = object(
  { fenceDelay: count, bootAlone: flag, fences: map(name, list(method)) },
  "drop",
);
const shape = object({
  ran: list(name),
  supersededBy: optional(map(name, pushedGroups)),
  reservations: list(reservation),
  remnants: optional(list(reservation)),
  quorum: optional(oneOf(...QUORUM_MODES)),
  pair: optional(pair),
  stoppedNodes: optional(list(name)),
}, "drop");

/** The file `known-files.json` in the state directory. */
export class KnownFiles {
  readonly #directory: string;
  readonly #file: LazyFile;

  /** @param directory the agent's state directory */
  constructor(directory: string) {
    this.#directory = directory;
    this.#file = new LazyFile(statePath(directory, FILE), DELAY_MS);
  }

  /**
   * Returns what previous agent processes have stored. The result is empty if the file is missing
   * or damaged.
   */
  read(): FileMemory {
    const path = statePath(this.#directory, FILE);
    const stored = readStateStrictly(path, shape);
    if (stored !== null) return stored;
    const isOlder = statIfExists(path) === undefined;
    const [ran = ""] = isOlder
      ? readTextOrEmpty(statePath(this.#directory, EARLIER_FILE)).split("\n")
      : [];
    return { ran: /^\w{1,64}$/.test(ran) ? [ran] : [], reservations: [] };
  }

  /** Stores `memory` in the background, after any write that is in progress. */
  keep(memory: FileMemory): void {
    this.#file.keep(JSON.stringify(memory));
  }

  /** Resolves when the last write has ended. */
  close(): Promise<void> {
    return this.#file.written();
  }
}

/**
 * Watches the configuration file of a running agent. A change to the file has no effect until it is
 * pushed (see `cluster/voters/config_push.ts`).
 *
 * @module
 */
import { diffConfigs, type Differences } from "../config/changes/diff.ts";
import { loadConfig } from "../config/load.ts";
import { formatProblem } from "../config/syntax/problem.ts";
import type { Config } from "../config/types.ts";
import { stampOf } from "../os/disk/file_stamp.ts";
import { every } from "../os/process/periodic.ts";

/** How often the file is looked at, in milliseconds. */
const INTERVAL = 1000;

/** What the file holds. */
export interface FileState {
  /** Another configuration than the running one, and how it differs. */
  readonly found: Config | null;
  readonly differences: Differences;
  /** The first thing that is wrong with it; null: it is good. */
  readonly problem: string | null;
}

const NONE: Differences = { live: [], restart: [], refused: [] };

/** A file that holds what runs. */
export const UNCHANGED: FileState = { found: null, differences: NONE, problem: null };

/** The configuration file as it is now, read again when it has changed. */
export class ConfigFile {
  readonly #node: string;
  readonly #changed: (state: FileState) => void;
  readonly #stopLooking: () => void;
  #running: Config;
  /** Null at first, because the file may have changed since the starting agent read it. */
  #stamp: string | null = null;
  #state = UNCHANGED;

  /** @param changed told when what the file holds has changed */
  constructor(running: Config, node: string, changed: (state: FileState) => void) {
    this.#running = running;
    this.#node = node;
    this.#changed = changed;
    this.#stopLooking = every(INTERVAL, () => this.#look());
  }

  /** What it holds, as last read. */
  get state(): FileState {
    return this.#state;
  }

  /** Another configuration runs now. */
  runs(config: Config): void {
    this.#running = config;
    this.read();
  }

  /** Reads the file now, changed or not. */
  read(): FileState {
    const { file, paths, hash } = this.#running;
    this.#stamp = stampOf(file);
    const { config, problems } = loadConfig(file, paths);
    const worst = problems.find(({ severity }) => severity === "error");
    const found = config === undefined || config.hash === hash ? null : config;
    const before = this.#state;
    this.#state = {
      found,
      differences: found === null ? NONE : diffConfigs(this.#running, found, this.#node),
      problem: worst === undefined ? null : formatProblem(file, worst),
    };
    if (before.found?.hash !== found?.hash || before.problem !== this.#state.problem) {
      this.#changed(this.#state);
    }
    return this.#state;
  }

  /** Stops watching. */
  close(): void {
    this.#stopLooking();
  }

  #look(): void {
    if (stampOf(this.#running.file) !== this.#stamp) this.read();
  }
}

/** What a person is told when the file has changed; null: it holds what runs. */
export function newsOf(
  node: string,
  file: string,
  { found, problem }: Omit<FileState, "differences">,
): string | null {
  if (problem !== null) {
    return `The configuration file on ${node} is invalid, and the running configuration remains in ` +
      `effect: ${problem}`;
  }
  return found &&
    `${file} on ${node} has changed (hash ${found.hash.slice(0, 12)}) and differs from the ` +
      'running configuration. To apply it, run "bascule config push"';
}

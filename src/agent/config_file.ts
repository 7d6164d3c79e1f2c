/**
 * Watches the configuration file of a running agent. A change to the file has no effect until it is
 * pushed (see `cluster/voters/config_push.ts`).
 *
 * @module
 */
import type { Differences } from "../config/changes/change.ts";
import { diffConfigs } from "../config/changes/diff.ts";
import { loadConfig } from "../config/load.ts";
import { checkKeyFile } from "../config/secrets/key_file.ts";
import { confinedDenial } from "../config/secrets/witness_account.ts";
import { isDeniedToWitness } from "../config/secrets/witness_privileges.ts";
import { formatProblem, type Problem } from "../config/syntax/problem.ts";
import type { Config } from "../config/types.ts";
import { stampOf } from "../os/disk/file_stamp.ts";
import { every } from "../os/process/periodic.ts";

/** The interval at which the file is polled, in milliseconds. */
const INTERVAL = 1000;

/** The contents of the configuration file, compared with the running configuration. */
export interface FileState {
  /** The configuration in the file, or null if it is invalid or equal to the running one. */
  readonly found: Config | null;
  /** The text of a valid file. */
  readonly text?: string | undefined;
  /** The file, if it differs only by settings that the hash omits. No push can carry them. */
  readonly unhashed?: Config;
  readonly differences: Differences;
  /** The first error in the file, or null if the file is valid. */
  readonly problem: string | null;
}

const NONE: Differences = { live: [], restart: [], refused: [] };

/** The state of a file that matches the running configuration. */
export const UNCHANGED: FileState = { found: null, differences: NONE, problem: null };

/** Polls the configuration file, and rereads it when it has changed. */
export class ConfigFile {
  readonly #node: string;
  readonly #changed: (state: FileState) => void;
  readonly #stopPolling: () => void;
  #running: Config;
  /** Null at first, because the file may have changed since the starting agent read it. */
  #stamp: string | null = null;
  #state = UNCHANGED;

  /** @param changed called when the configuration in the file, or its error, has changed */
  constructor(running: Config, node: string, changed: (state: FileState) => void) {
    this.#running = running;
    this.#node = node;
    this.#changed = changed;
    this.#stopPolling = every(INTERVAL, () => this.#poll());
  }

  /** The result of the last read. */
  get state(): FileState {
    return this.#state;
  }

  /** Sets the running configuration, and compares the file with it. */
  setRunning(config: Config): void {
    this.#running = config;
    this.read();
  }

  /** Reads the file immediately, even if it has not changed. */
  read(): FileState {
    const { file, paths, hash } = this.#running;
    this.#stamp = this.#stamps();
    const { config, text, problems } = loadConfig(file, paths);
    const worst = problems.find(({ severity }) => severity === "error");
    const found = config === undefined || config.hash === hash ? null : config;
    const before = this.#state;
    this.#state = {
      found,
      text,
      differences: found === null ? NONE : diffConfigs(this.#running, found, this.#node),
      problem: worst ? problemText(file, worst) : found && keyProblem(this.#running, found),
    };
    if (config?.hash === hash && unhashedSettings(config) !== unhashedSettings(this.#running)) {
      this.#running = { ...this.#running, volumes: config.volumes };
      this.#changed({ ...this.#state, unhashed: config });
    } else if (before.found?.hash !== found?.hash || before.problem !== this.#state.problem) {
      this.#changed(this.#state);
    }
    return this.#state;
  }

  close(): void {
    this.#stopPolling();
  }

  #poll(): void {
    if (this.#stamps() !== this.#stamp) this.read();
  }

  /** A new key file may arrive after the configuration that names it. */
  #stamps(): string {
    const keyFile = this.#state.found?.cluster.keyFile;
    return `${stampOf(this.#running.file)} ${keyFile && stampOf(keyFile)}`;
  }
}

/** The agent could not start with a file that names another key file, unless that one is usable. */
function keyProblem(running: Config, { file, cluster: { keyFile } }: Config): string | null {
  return keyFile === running.cluster.keyFile || checkKeyFile(keyFile).state === "good"
    ? null
    : `${file}: cluster.key_file: ${keyFile} is missing or is not a usable key file`;
}

function problemText(file: string, problem: Problem): string {
  const denial = confinedDenial();
  return denial && isDeniedToWitness(file) ? `${file}: ${denial}` : formatProblem(file, problem);
}

function unhashedSettings({ volumes }: Config): string {
  return volumes.map(({ verify, encrypt }) => `${verify.never} ${encrypt}`).join();
}

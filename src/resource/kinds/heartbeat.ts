/**
 * The `heartbeat` resource: a Heartbeat resource script, run and evaluated as Heartbeat's
 * ResourceManager does.
 */

import type { HeartbeatResource } from "../../config/types.ts";
import { pause } from "../../os/process/timers.ts";
import { ProbingScriptKind } from "./probing_script.ts";
import { addressOfScript } from "../guard/script_address.ts";
import type { Health, ResourceContext } from "../kind.ts";
import { followsStorage } from "../preflight.ts";
import { findProgram } from "../process/program.ts";
import type { Outcome, ScriptAction } from "./script.ts";
import { StartMark } from "../process/start_mark.ts";

/** The directories in which Heartbeat looks for a script, in search order. */
const DIRECTORIES = ["/etc/ha.d/resource.d", "/etc/init.d"];

/** How many times a failed stop is retried, and the pause before each retry in milliseconds. */
const STOP_RETRIES = 10;
const STOP_PAUSE = 1_000;

/** The exit codes of a shell that cannot execute a program, or cannot find it. */
const NOT_EXECUTED: readonly number[] = [126, 127];

/** The environment variables of Heartbeat that its scripts rely on. */
const ENVIRONMENT = {
  HA_DIR: "/etc/ha.d",
  HA_FUNCS: "/etc/ha.d/shellfuncs",
  HA_RESOURCEDIR: "/etc/ha.d/resource.d",
};

/** `"heartbeat:SCRIPT::ARG::ARG"`: runs `SCRIPT ARG ARG start`. */
export class HeartbeatKind extends ProbingScriptKind {
  readonly #config: HeartbeatResource;
  protected override readonly address: string | undefined;
  protected readonly confirms: boolean;
  protected override readonly trustsStatus: boolean;
  /**
   * Whether the script's status has ever exited with a nonzero code, under this or a previous agent
   * process.
   */
  #knowsCodes: boolean;
  readonly #codesMark: StartMark;

  constructor(config: HeartbeatResource, context: ResourceContext) {
    super(config, context);
    this.#config = config;
    this.address = addressOfScript(config.script, config.args);
    this.confirms = this.trustsStatus = config.monitorInterval > 0;
    this.#codesMark = new StartMark(`codes.${config.id}`, context.runtimeDir, context.log);
    this.#knowsCodes = this.#codesMark.read() !== null;
  }

  preflight(): void {
    findHeartbeatScript(this.#config);
  }

  protected command(action: string): readonly string[] {
    return [findHeartbeatScript(this.#config), ...this.#config.args, action];
  }

  protected async act(action: ScriptAction, signal: AbortSignal): Promise<Outcome> {
    for (let retries = 0;; retries++) {
      const { code, text } = await this.#script(action, {}, signal);
      if (code === 0) return { why: null, refused: false };
      if (action !== "stop" || retries === STOP_RETRIES) return { why: text, refused: false };
      await pause(STOP_PAUSE, signal);
    }
  }

  protected async checkStatus(signal: AbortSignal, _probe: boolean): Promise<Health> {
    const said: string[] = [];
    // Force English output, because the status is recognized by its wording.
    const { code, text } = await this.#script("status", { LC_ALL: "C" }, signal, (line, from) => {
      if (from === "stdout") said.push(line);
    });
    if (this.#meansRunning(said.join("\n"), code)) return { state: "running" };
    // A program that is on the group's storage may have vanished together with the service's data.
    const mayRun = this.trustsStatus && (this.begun || this.isLeft) &&
      !followsStorage(this.context);
    if (mayRun && NOT_EXECUTED.includes(code)) return { state: "failed", reason: text };
    return { state: "stopped", reason: `its status does not report that it is running: ${text}` };
  }

  /**
   * Interprets a status. The output takes precedence, because old scripts always exit with 0. The
   * exit code decides for a silent script that is known to use other codes, and for `systemctl
   * status`, whose log excerpt may contain any word.
   */
  #meansRunning(output: string, code: number): boolean {
    if (/^\s*Active: /m.test(output)) return code === 0;
    if (saysRunning(output)) return true;
    if (code !== 0 && !this.#knowsCodes) {
      this.#knowsCodes = true;
      this.#codesMark.write({ epoch: 0, seen: [] });
    }
    return output === "" && code === 0 && this.#knowsCodes;
  }

  #script(
    action: string,
    environment: Readonly<Record<string, string>>,
    signal: AbortSignal,
    onLine?: Parameters<HeartbeatKind["run"]>[3],
  ): ReturnType<HeartbeatKind["run"]> {
    const all = { ...ENVIRONMENT, HA_CURHOST: this.context.node, ...environment };
    return this.run(action, all, signal, onLine);
  }
}

/**
 * Whether the output of a status reports a running resource. Heartbeat checks only these words, not
 * the exit code.
 */
export function saysRunning(output: string): boolean {
  return !/[Nn][Oo][Tt] .*[Rr]unning/s.test(output) && /[Rr]unning|OK/.test(output);
}

/** Returns the path of a Heartbeat script on this node. Throws if it is not found. */
export function findHeartbeatScript({ script, directory }: HeartbeatResource): string {
  const directories = directory === undefined ? DIRECTORIES : [directory];
  try {
    return findProgram(script, directories.join(":"));
  } catch (error) {
    throw new Error(
      `cannot find the executable ${script} in ${directories.join(" or ")}. Install it, or ` +
        "set directory to its location",
      { cause: error },
    );
  }
}

/** The `ocf` resource: a resource agent of the Open Cluster Framework, version 1.1. */

import { dirname } from "node:path";
import { errorMessage } from "../../base/errors.ts";
import { times } from "../../config/groups/resource_context.ts";
import type { OcfResource } from "../../config/types.ts";
import { withTimeout } from "../../os/process/timers.ts";
import { ProbingScriptKind } from "./probing_script.ts";
import { addressOfAgent } from "../guard/script_address.ts";
import type { Health, ResourceContext } from "../kind.ts";
import {
  agentEnvironment,
  type AgentMetadata,
  agentPath,
  NoMetadata,
  readMetadata,
  requiredDefaults,
  whyPromotable,
} from "./ocf_metadata.ts";
import { type Outcome, outcomeOf, type ScriptAction } from "./script.ts";
import { type Earlier, mayAppear, mayBringAnything } from "../preflight.ts";
import { isAbsence } from "../process/program.ts";
import { checkInstalled, checkPrograms, isSystemFolder } from "../process/program_needs.ts";
import { availableValues, checkValueFiles, skippedCheck } from "../value_files.ts";

export { agentPath };

/**
 * The prefix of the line on standard error in which a resource agent gives the reason for a
 * failure.
 */
const REASON_PREFIX = "ocf-exit-reason:";

/** The reason that `check_binary` of the agents' shell library gives. */
const MISSING_PROGRAM = /couldn't find command: (\S+)$/;
const ERR_INSTALLED = 5;

/** The meanings of the exit codes. 0, 8, 190 and 191 all mean that the resource is running. */
const MEANING: Readonly<Record<number, string>> = {
  1: "failed",
  2: "the parameters are invalid on the node",
  3: "the resource agent does not implement this action",
  4: "insufficient privileges",
  5: "a required component is not installed",
  6: "the parameters are invalid",
  7: "not running",
  8: "running as promoted",
  9: "failed as promoted",
  190: "running, but degraded",
  191: "running as promoted, but degraded",
};
const NOT_RUNNING = 7;
/**
 * The exit codes of the error classes "hard" and "fatal", for which a restart on this node cannot
 * help.
 */
const HARD: readonly number[] = [2, 3, 4, 5, 6];
/**
 * The exit codes with which validate-all rejects a configuration. Many resource agents return other
 * errors merely because the resource has not started yet.
 */
const INVALID: readonly number[] = [2, 4, 5, 6];
const NO_METADATA: AgentMetadata = { parameters: [], actions: [], timeouts: {} };
const RUNNING: readonly number[] = [0, 8, 190, 191];

/**
 * Implements `"ocf:PROVIDER:AGENT"` with the actions `start`, `stop` and `monitor`. The resource is
 * never promoted.
 */
export class OcfKind extends ProbingScriptKind {
  readonly #config: OcfResource;
  protected override readonly address: string | undefined;
  /**
   * No confirmation is needed, because a resource agent must verify an action before it reports
   * success.
   */
  protected readonly confirms = false;
  /**
   * The exit code of the last successful health check, so that a degraded or promoted state is
   * logged only once.
   */
  #lastCode = 0;
  /** The latest answer, so that a stop gets the same default parameters as its start. */
  #metadata = NO_METADATA;

  constructor(config: OcfResource, context: ResourceContext) {
    super(config, context);
    this.#config = config;
    this.address = addressOfAgent(config.agent, config.parameters);
  }

  /**
   * Returns the error from validate-all, or null. Starts do not depend on it, because some resource
   * agents reject working configurations.
   */
  async whyInvalid(signal: AbortSignal): Promise<string | null> {
    if (!(await this.#describe(signal)).actions.includes("validate-all")) return null;
    const { code, text } = await this.#agent("validate-all", 0, signal);
    return INVALID.includes(code) ? text : null;
  }

  async preflight(before: Earlier, signal: AbortSignal): Promise<void> {
    const path = agentPath(this.#config);
    if (await mayAppear(path, before.filter(({ kind }) => kind === "mount"))) return;
    await checkInstalled("resource agent", path);
    const why = await this.#whyRefused(signal);
    if (why !== null) throw new Error(why);
    if (!this.context.runsElsewhere?.()) return;
    // Unlike validate-all, a probe changes nothing. Only a missing program is conclusive, because
    // agents use the same exit code for files on a volume that is mounted on the active node.
    const { code, reason } = await this.#agent("monitor", 0, signal);
    const program = MISSING_PROGRAM.exec(reason)?.[1];
    if (code !== ERR_INSTALLED || program === undefined) return;
    // An earlier agent may mount the software, as is usual for /opt/oracle and /usr/sap.
    const isPackaged = !program.includes("/") || isSystemFolder(dirname(program));
    if (isPackaged || !before.some(mayBringAnything)) await checkPrograms([[program]], before);
  }

  override async ready(): Promise<void> {
    await super.ready();
    await checkValueFiles(this.#config.parameterFiles, this.context.mounts);
  }

  protected command(action: string): readonly string[] {
    return [agentPath(this.#config), action];
  }

  protected async act(action: ScriptAction, signal: AbortSignal): Promise<Outcome> {
    const why = action === "start" ? await this.#whyRefused(signal) : null;
    if (why !== null) return { why, refused: true };
    const { code, text } = await this.#agent(action, 0, signal);
    const unknown = code === 0 ? null : await this.whyUnknown();
    // This is no refusal that shows that nothing has been started.
    if (unknown !== null) return { why: `${text}; ${unknown}`, refused: false };
    const isVague = action === "start" && code !== 0 && !HARD.includes(code);
    const invalid = isVague
      ? await this.whyInvalid(signal).catch((error) => this.#report("validate-all", error, signal))
      : null;
    const outcome = outcomeOf(code, invalid === null ? text : `${text}; ${invalid}`);
    return { ...outcome, isHard: HARD.includes(code) };
  }

  override async monitor(signal: AbortSignal): Promise<Health> {
    const skipped = await skippedCheck(this.#config.parameterFiles, this.context.node);
    return skipped ?? await super.monitor(signal);
  }

  protected async checkStatus(signal: AbortSignal, probe: boolean): Promise<Health> {
    const unknown = await this.whyUnknown();
    if (unknown !== null) return { state: "failed", reason: unknown };
    const interval = probe ? 0 : this.#config.monitorInterval;
    const { code, text } = await this.#agent("monitor", interval, signal);
    if (code === NOT_RUNNING) return { state: "stopped", reason: text };
    if (!RUNNING.includes(code)) {
      return { state: "failed", reason: text, ...(HARD.includes(code) && { hard: true }) };
    }
    if (code !== this.#lastCode && code !== 0) {
      this.context.log("warning", `${this.#config.id}: ${text}`);
    }
    this.#lastCode = code;
    return { state: "running" };
  }

  async #whyRefused(signal: AbortSignal): Promise<string | null> {
    await this.#readMetadata(signal);
    return whyPromotable(this.#config, this.#metadata);
  }

  /** Never rejects, because a stop and a health check must run without new metadata too. */
  async #describe(signal: AbortSignal): Promise<AgentMetadata> {
    await this.#readMetadata(signal).catch((error) => this.#report("meta-data", error, signal));
    return this.#metadata;
  }

  /**
   * A resource agent without metadata still runs, and `bascule check` reports it. The next action
   * reports a missing agent.
   */
  async #readMetadata(signal: AbortSignal): Promise<void> {
    try {
      this.#metadata = await readMetadata(this.#config, signal);
    } catch (error) {
      if (!(error instanceof NoMetadata) && !isAbsence(error)) throw error;
    }
  }

  /** Logs the failure of an action that only informs, unless it was aborted. */
  #report(action: string, error: unknown, signal: AbortSignal): null {
    const text = `${this.#config.id}: the action ${action} could not be run: ${
      errorMessage(error)
    }`;
    if (!signal.aborted) this.context.log("warning", text);
    return null;
  }

  /**
   * The timeout of an action. A resource agent's recommendation is a minimum, so it never lowers
   * the default for scripts.
   */
  #timeoutOf(action: ScriptAction | "monitor", { timeouts }: AgentMetadata): number {
    const key = `${action}Timeout` as const;
    if (!this.#config.advised?.includes(action)) return this.#config[key];
    return Math.min(this.#config[key], Math.max(timeouts[action] ?? 0, times(true)[key]));
  }

  /**
   * Runs an action. `text` has the meaning of the exit code, and the resource agent's exit reason
   * or else its last output.
   */
  async #agent(
    action: ScriptAction | "monitor" | "validate-all",
    interval: number,
    signal: AbortSignal,
  ): Promise<{ readonly code: number; readonly reason: string; readonly text: string }> {
    const metadata = await this.#describe(signal);
    const timeout = Math.max(
      this.#timeoutOf(action === "validate-all" ? "start" : action, metadata),
      action === "start" ? this.context.leastStartTime?.() ?? 0 : 0,
    );
    const values = await availableValues(this.#config.parameterFiles, signal);
    const parameters = { ...requiredDefaults(metadata), ...this.#config.parameters, ...values };
    let reason = "";
    const environment = {
      ...agentEnvironment({ ...this.#config, parameters }),
      OCF_EXIT_REASON_PREFIX: REASON_PREFIX,
      OCF_RESKEY_CRM_meta_name: action,
      OCF_RESKEY_CRM_meta_timeout: String(timeout),
      OCF_RESKEY_CRM_meta_interval: String(interval),
      OCF_RESKEY_CRM_meta_on_node: this.context.node,
      ...(action === "monitor" && { OCF_CHECK_LEVEL: String(this.#config.checkLevel) }),
    };
    const { code, text } = await withTimeout(
      timeout,
      (limit) =>
        this.run(action, environment, AbortSignal.any([signal, limit]), (line, from) => {
          if (from === "stderr" && line.startsWith(REASON_PREFIX)) {
            reason = line.slice(REASON_PREFIX.length).trim();
          }
        }),
    );
    const meaning = MEANING[code];
    const why = reason === "" ? text : `${reason} (exit code ${code} of ${action})`;
    return { code, reason, text: meaning === undefined ? why : `${meaning}: ${why}` };
  }
}

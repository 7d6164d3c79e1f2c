/**
 * Manages the watchdog, which resets the machine if the agent dies or hangs. Without an agent,
 * nothing could stop this node's resources while another node starts them.
 *
 * The watchdog is armed only while resources may be running on this node. Resetting an idle node
 * would only remove a replica and a vote. It is fed after steps of the cluster core, so an agent
 * that is alive but makes no decisions counts as hung. It is disarmed in maintenance mode, because
 * no failover occurs then and an administrator may stop the agent.
 *
 * A restarted agent continues to feed a watchdog that the previous agent process left armed, so one
 * crash does not cause a reset. An agent that keeps crashing before it has stopped the resources
 * would keep them running indefinitely, so feeding stops after a few such crashes.
 *
 * @module
 */
import { errorMessage } from "../../base/errors.ts";
import { pause } from "../../os/process/timers.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import type { Config, WatchdogConfig } from "../../config/types.ts";
import { OsError } from "../../os/libc.ts";
import { armWatchdog, type Watchdog } from "../../os/device/watchdog.ts";
import type { WatchdogStatus } from "../../status/types.ts";
import type { WatchdogMark } from "./watchdog_mark.ts";
import type { Rule } from "../../explanations/rules.ts";

/**
 * How many times the watchdog is fed per timeout. After a crash, nearly the whole timeout remains
 * for the next agent process to start.
 */
const FEEDS_PER_TIMEOUT = 20;
/** Milliseconds between attempts to arm a device that could not be armed. */
const RETRY = 10_000;
/** Milliseconds allowed for the news of a reset to reach the log and the other nodes. */
const RESET_DELAY_MS = 300;
/** A crash counts as early if the agent has run for less than this many milliseconds. */
const EARLY_CRASH_MS = 30_000;
/**
 * After more than this many consecutive early crashes, the next agent process does not feed the
 * watchdog.
 */
const MAX_EARLY_CRASHES = 5;
/**
 * Milliseconds to wait beyond the device's timeout before a requested reset is considered to have
 * failed.
 */
const GRACE = 5_000;

/** The callbacks from the watchdog keeper to the agent. */
export interface WatchdogPorts {
  /** The name of this node. */
  readonly node: string;
  /** Whether any resource may be running on this node. */
  active(): boolean;
  /** Reports why this node must not run any group. Null lifts the restriction. */
  unfit(reason: string | null): void;
  /** Writes an event to the process log and the event log. */
  note(level: LogEvent["level"], rule: Rule, text: string): void;
}

/** Arms, feeds and disarms the machine's watchdog. */
export class WatchdogKeeper {
  /**
   * Whether the previous agent process left the watchdog armed, so that resources may still be
   * running.
   */
  readonly inherited: boolean;
  #config: WatchdogConfig | undefined;
  readonly #ports: WatchdogPorts;
  readonly #mark: Pick<WatchdogMark, "read" | "write">;
  readonly #arm: typeof armWatchdog;
  /** The number of consecutive early crashes before this agent process. */
  #earlyCrashes = 0;
  #firstAt: number | null = null;
  /**
   * True until the first attempt to arm the device. The first step makes one, to reveal problems
   * early.
   */
  #untried = true;
  #armed: Watchdog | null = null;
  #problem: string | null = null;
  #triedAt = -Infinity;
  #fedAt = -Infinity;
  #reset: Promise<void> | null = null;
  /** These flags ensure that each message is logged only once per agent process. */
  #loggedReset = false;
  #loggedCrashLoop = false;

  /** @param arm opens the device; tests pass a fake */
  constructor(
    config: WatchdogConfig | undefined,
    ports: WatchdogPorts,
    mark: Pick<WatchdogMark, "read" | "write">,
    arm = armWatchdog,
  ) {
    this.#config = config;
    this.#ports = ports;
    this.#mark = mark;
    this.#arm = arm;
    const left = config === undefined ? null : mark.read();
    this.inherited = left !== null;
    if (left === null) return;
    this.#earlyCrashes = left + 1;
    mark.write(this.#earlyCrashes);
  }

  /** Applies a new timeout, or begins to use the device when the node gets its first group. */
  follow(config: WatchdogConfig | undefined): void {
    // After the last group, the device is still managed, because some cannot be disarmed.
    if (config === undefined || config.timeout === this.#config?.timeout) return;
    this.#config = config;
    this.recheck();
    if (this.#armed === null || this.#reset !== null) return;
    try {
      this.#armed.setTimeout(config.timeout / 1000);
    } catch (error) {
      // The next message reports the timeout that the device has kept.
      if (!(error instanceof OsError)) throw error;
    }
    this.#logArmed(config, this.#armed);
  }

  /**
   * Arms the watchdog before a group starts. Returns the reason why the group must not start, or
   * null.
   */
  arm(now: number): string | null {
    const config = this.#config;
    if (config === undefined || this.#armed !== null) return null;
    this.#triedAt = now;
    this.#untried = false;
    try {
      const armed = this.#arm(config.device, config.timeout / 1000);
      this.#armed = armed;
      this.#mark.write(this.#earlyCrashes);
      this.#fedAt = now;
      if (this.#problem !== null && config.required) this.#ports.unfit(null);
      this.#problem = null;
      this.#logArmed(config, armed);
      return null;
    } catch (error) {
      const problem = describeArmFailure(config.device, error);
      if (problem !== this.#problem) this.#reportProblem(config, problem);
      this.#problem = problem;
      return config.required ? problem : null;
    }
  }

  /**
   * Arms, feeds or disarms the watchdog. Called when all effects of a step of the core have been
   * carried out.
   */
  stepped(now: number): void {
    const { timeout = Infinity } = this.#config ?? {};
    // Some devices use a shorter timeout than the requested one.
    const counts = Math.min(timeout, (this.#armed?.timeout ?? Infinity) * 1000);
    if (now - this.#fedAt < counts / FEEDS_PER_TIMEOUT || this.#reset !== null) return;
    this.#fedAt = now;
    this.#clearCrashesIfStable(now);
    const needed = this.#ports.active();
    if (this.#untried) {
      if (needed && this.#earlyCrashes > MAX_EARLY_CRASHES) return this.#logCrashLoop();
      this.arm(now);
      if (!needed && this.#armed?.stays === false) this.#disarm();
    } else if (this.#armed === null) {
      const again = this.#problem !== null && now - this.#triedAt >= RETRY;
      if (again || (needed && this.#problem === null)) this.arm(now);
    } else if (needed || this.#armed.stays) {
      this.#feed(this.#armed);
    } else {
      this.#disarm();
    }
  }

  /** Makes the next step check again whether resources may be running. */
  recheck(): void {
    this.#fedAt = -Infinity;
  }

  /**
   * Resets this machine, and resolves only if the reset fails. The caller must log and announce the
   * reset first.
   */
  reset(now: number): Promise<void> {
    this.arm(now);
    if (this.#armed === null) return Promise.resolve();
    this.#reset ??= this.#expire(this.#armed);
    return this.#reset;
  }

  /**
   * Disarms the watchdog when the agent exits. It stays armed if resources may still be running.
   */
  close(): void {
    const armed = this.#armed;
    if (armed === null || this.#reset !== null) return;
    this.#mark.write(0);
    if (!this.#ports.active()) return this.#disarm();
    const text =
      `The agent on ${this.#ports.node} is exiting while resources may still be running. The ` +
      `watchdog will reset ${this.#ports.node} in ${armed.timeout} s unless the agent is ` +
      "started again first";
    this.#ports.note("error", "watchdog-left", text);
  }

  /**
   * Leaves the watchdog armed for the next agent process. A restart in place does not count as a
   * crash.
   */
  leave(): void {
    if (this.#armed !== null) this.#mark.write(0);
  }

  /** The watchdog's part of the status document, or undefined if none is configured. */
  get status(): WatchdogStatus | undefined {
    const config = this.#config;
    if (config === undefined) return undefined;
    const { device, required } = config;
    const state = this.#reset !== null
      ? "resetting"
      : this.#armed !== null
      ? "armed"
      : this.#problem !== null
      ? "failed"
      : "off";
    const timeout = this.#armed?.timeout ?? config.timeout / 1000;
    return { device, state, timeout, required, problem: this.#problem };
  }

  async #expire(armed: Watchdog): Promise<void> {
    await pause(RESET_DELAY_MS);
    armed.expire();
    await pause(RESET_DELAY_MS);
    try {
      armed.restart();
    } catch (error) {
      this.#ports.note(
        "warning",
        "self-fence",
        `The immediate reboot of ${this.#ports.node} failed, so it waits for the watchdog: ` +
          `${error}`,
      );
    }
    await pause(armed.timeout * 1000 + GRACE);
  }

  #clearCrashesIfStable(now: number): void {
    this.#firstAt ??= now;
    if (this.#earlyCrashes === 0 || now - this.#firstAt < EARLY_CRASH_MS) return;
    this.#earlyCrashes = 0;
    if (this.#armed !== null) this.#mark.write(0);
  }

  #logCrashLoop(): void {
    if (this.#loggedCrashLoop) return;
    this.#loggedCrashLoop = true;
    const text =
      `The agent on ${this.#ports.node} died ${this.#earlyCrashes} times in a row before it could ` +
      `stop its resources. The watchdog will reset ${this.#ports.node} unless they are ` +
      "stopped in time";
    this.#ports.note("error", "watchdog-left", text);
  }

  #feed(armed: Watchdog): void {
    try {
      armed.feed();
      this.#problem = null;
    } catch (error) {
      const problem = errorMessage(error);
      if (problem !== this.#problem) {
        const text = `The watchdog cannot be fed and may reset ${this.#ports.node}: ${problem}`;
        this.#ports.note("error", "watchdog-deaf", text);
      }
      this.#problem = problem;
    }
  }

  #disarm(): void {
    const armed = this.#armed!;
    armed.disarm();
    this.#armed = null;
    if (!armed.stays) {
      this.#mark.write(null);
      const text =
        `Watchdog disarmed: ${this.#ports.node} runs no group, or maintenance mode is on`;
      return this.#ports.note("info", "watchdog-off", text);
    }
    const text = `The watchdog ${this.#config!.device} cannot be disarmed. It will reset ` +
      `${this.#ports.node} in ${armed.timeout} s unless the agent is started again first`;
    this.#ports.note("warning", "watchdog-stays", text);
  }

  #logArmed({ device, timeout }: WatchdogConfig, armed: Watchdog): void {
    const { node, note } = this.#ports;
    const [seconds, wanted] = [armed.timeout, timeout / 1000];
    const what = `${device} (${armed.identity}) resets ${node}`;
    note(
      "info",
      "watchdog-armed",
      `Watchdog armed: ${what} if its agent is unresponsive for ${seconds} s`,
    );
    if (armed.hasFired && !this.#loggedReset) {
      this.#loggedReset = true;
      note(
        "warning",
        "watchdog-fired",
        `The last reboot of ${node} was caused by the watchdog ${device}`,
      );
    }
    if (seconds !== wanted) {
      const text =
        `The watchdog ${device} on ${node} does not support a timeout of ${wanted} s and uses ` +
        `${seconds} s instead`;
      note("warning", "watchdog-timeout", text);
    }
    if (!armed.stays) return;
    const text =
      `The watchdog cannot be disarmed (nowayout), so ${what} ${seconds} s after even a clean ` +
      "shutdown of the agent. Load its driver with nowayout=0";
    note("warning", "watchdog-stays", text);
  }

  #reportProblem({ required }: WatchdogConfig, problem: string): void {
    const harm = required
      ? `${this.#ports.node} cannot run any group because the watchdog is required`
      : `If the agent on ${this.#ports.node} dies, its resources may keep running while ` +
        "another node starts them";
    this.#ports.note("error", "watchdog-failed", `${problem}. ${harm}`);
    if (required) this.#ports.unfit(problem);
  }
}

/** The watchdog that a node uses. One that can run no group needs none. */
export function watchdogOf({ cluster, groups }: Config, node: string): WatchdogConfig | undefined {
  return groups.some(({ candidates }) => candidates.includes(node)) ? cluster.watchdog : undefined;
}

/** The problem and its fix. */
function describeArmFailure(device: string, error: unknown): string {
  const reason = errorMessage(error);
  const fix = error instanceof OsError ? FIXES[error.code] : "configure a different device";
  return `the watchdog cannot be armed: ${reason}` +
    (fix === undefined ? "" : `; ${fix.replaceAll("DEVICE", device)}`);
}

/** The advice that is given when the watchdog device does not exist. */
export const NO_DEVICE =
  'load the driver for the hardware watchdog, or run "modprobe softdog" if there is none';

const FIXES: Readonly<Record<string, string>> = {
  ENOENT: NO_DEVICE,
  EBUSY: 'run "fuser -v DEVICE" to find the program that uses it (if that is systemd, unset ' +
    "RuntimeWatchdogSec)",
  ENXIO: "start the program that reads this pipe",
  EACCES: "run the agent as root",
  EPERM: "run the agent as root",
  EINVAL: "the device does not support this timeout, so configure a different one",
};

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
import type { Note } from "../../protocol/messages.ts";
import type { WatchdogConfig } from "../../config/types.ts";
import { OsError } from "../../os/libc.ts";
import { armWatchdog, type Watchdog } from "../../os/device/watchdog.ts";
import { pause } from "../../resource/process/process_group.ts";
import type { WatchdogStatus } from "../../status/types.ts";
import type { WatchdogMark } from "./watchdog_mark.ts";
import type { Rule } from "../../journal/rules.ts";

/** Signs of life in each timeout: after a crash nearly all of it is left for the next agent to start in. */
const FEEDINGS = 20;
/** How often a device that could not be armed is tried again, milliseconds. */
const RETRY = 10_000;
/** The log and the others hear of a reset within so long, milliseconds. */
const LAST_WORDS = 300;
/** An agent that lives for so long is no young death, milliseconds. */
const YOUTH = 30_000;
/** More young deaths in a row than this are not made up for by the next agent. */
const DEATHS_MOST = 5;
/** A device that was told to fire has its timeout and so long; milliseconds. */
const GRACE = 5_000;

/** What the watchdog's keeper needs of the agent. */
export interface WatchdogPorts {
  /** The name of this node. */
  readonly node: string;
  /** Whether something of a group runs here, or may. */
  active(): boolean;
  /** Why this node may run no group; null: it may. */
  unfit(reason: string | null): void;
  /** One line for the log and the journal. */
  note(level: Note["level"], rule: Rule, text: string): void;
}

/** Arms, feeds and disarms the machine's watchdog. */
export class WatchdogKeeper {
  /** An earlier agent left it armed: something of a group may run. */
  readonly inherited: boolean;
  readonly #config: WatchdogConfig | undefined;
  readonly #ports: WatchdogPorts;
  readonly #mark: Pick<WatchdogMark, "read" | "write">;
  readonly #arm: typeof armWatchdog;
  /** Young deaths in a row before this agent. */
  #deaths = 0;
  #firstAt: number | null = null;
  /** Whether it can be armed at all shows at the first step. */
  #untried = true;
  #armed: Watchdog | null = null;
  #problem: string | null = null;
  #triedAt = -Infinity;
  #fedAt = -Infinity;
  #reset: Promise<void> | null = null;
  /** Told once in a run. */
  #saidReset = false;
  #saidLetGo = false;

  /** @param arm opens the device; tests put in their own */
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
    this.#deaths = left + 1;
    mark.write(this.#deaths);
  }

  /** Before something starts. Gives the reason why it must not. */
  arm(now: number): string | null {
    const config = this.#config;
    if (config === undefined || this.#armed !== null) return null;
    this.#triedAt = now;
    this.#untried = false;
    try {
      const armed = this.#arm(config.device, config.timeout / 1000);
      this.#armed = armed;
      this.#mark.write(this.#deaths);
      this.#fedAt = now;
      if (this.#problem !== null && config.required) this.#ports.unfit(null);
      this.#problem = null;
      this.#sayArmed(config, armed);
      return null;
    } catch (error) {
      const problem = whyNot(config.device, error);
      if (problem !== this.#problem) this.#sayProblem(config, problem);
      this.#problem = problem;
      return config.required ? problem : null;
    }
  }

  /** The cluster core has made a step, and its effects are carried out. */
  stepped(now: number): void {
    const { timeout = Infinity } = this.#config ?? {};
    // Some devices have less time than they were asked for.
    const counts = Math.min(timeout, (this.#armed?.timeout ?? Infinity) * 1000);
    if (now - this.#fedAt < counts / FEEDINGS || this.#reset !== null) return;
    this.#fedAt = now;
    this.#grow(now);
    const needed = this.#ports.active();
    if (this.#untried) {
      if (needed && this.#deaths > DEATHS_MOST) return this.#letGo();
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

  /** Whether something runs here, or may, is to be asked anew at the next step. */
  recheck(): void {
    this.#fedAt = -Infinity;
  }

  /**
   * Has this machine reset. Resolves only if that does not happen. To be called when everybody who has to know
   * was told.
   */
  reset(now: number): Promise<void> {
    this.arm(now);
    if (this.#armed === null) return Promise.resolve();
    this.#reset ??= this.#expire(this.#armed);
    return this.#reset;
  }

  /** The agent ends in order. What still runs then is left to the watchdog. */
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

  /** A restart in place is no death. It stays armed, for the next run to feed. */
  leave(): void {
    if (this.#armed !== null) this.#mark.write(0);
  }

  /** For the status; undefined without a watchdog. */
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
    await pause(LAST_WORDS);
    armed.expire();
    await pause(LAST_WORDS);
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

  #grow(now: number): void {
    this.#firstAt ??= now;
    if (this.#deaths === 0 || now - this.#firstAt < YOUTH) return;
    this.#deaths = 0;
    if (this.#armed !== null) this.#mark.write(0);
  }

  #letGo(): void {
    if (this.#saidLetGo) return;
    this.#saidLetGo = true;
    const text =
      `The agent on ${this.#ports.node} died ${this.#deaths} times in a row before it could ` +
      `stop its resources. The watchdog will reset ${this.#ports.node} unless they are ` +
      "stopped in time";
    this.#ports.note("error", "watchdog-left", text);
  }

  #feed(armed: Watchdog): void {
    try {
      armed.feed();
      this.#problem = null;
    } catch (error) {
      const problem = error instanceof Error ? error.message : String(error);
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

  #sayArmed({ device, timeout }: WatchdogConfig, armed: Watchdog): void {
    const { node, note } = this.#ports;
    const [seconds, wanted] = [armed.timeout, timeout / 1000];
    const what = `${device} (${armed.identity}) resets ${node}`;
    note(
      "info",
      "watchdog-armed",
      `Watchdog armed: ${what} if its agent is unresponsive for ${seconds} s`,
    );
    if (armed.hasFired && !this.#saidReset) {
      this.#saidReset = true;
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

  #sayProblem({ required }: WatchdogConfig, problem: string): void {
    const harm = required
      ? `${this.#ports.node} cannot run any group because the watchdog is required`
      : `If the agent on ${this.#ports.node} dies, its resources may keep running while ` +
        "another node starts them";
    this.#ports.note("error", "watchdog-failed", `${problem}. ${harm}`);
    if (required) this.#ports.unfit(problem);
  }
}

/** The problem and its fix. */
function whyNot(device: string, error: unknown): string {
  const reason = error instanceof Error ? error.message : String(error);
  const fix = error instanceof OsError ? FIXES[error.code] : "configure a different device";
  return `the watchdog cannot be armed: ${reason}` +
    (fix === undefined ? "" : `; ${fix.replaceAll("DEVICE", device)}`);
}

/** What to do where there is no such device. */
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

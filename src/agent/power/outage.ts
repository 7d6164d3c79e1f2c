/**
 * Handles a power outage while the daemon is not running an agent: before the first start after a
 * boot, and after a shutdown because of a low battery.
 *
 * @module
 */
import { existsSync } from "node:fs";
import { assess, remember } from "../../protocol/power_supply.ts";
import { pause } from "../../os/process/timers.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import type { PowerConfig } from "../../config/power_types.ts";
import { boottimeMs } from "../../os/clock.ts";
import { LOCK, underUmask } from "../../api/api.ts";
import { POWER_FILE } from "../../api/client.ts";
import { afterShutdown, type BatteryOutcome } from "../after_shutdown.ts";
import { upsesFor } from "./ups_watch.ts";

/** What an outage needs from the process. */
export interface OutagePorts {
  readonly node: string;
  /** The runtime directory, which a boot empties. */
  readonly runtime: string;
  /** Aborted when the process is told to stop. */
  readonly signal: AbortSignal;
  /** Writes to the event log. */
  note(note: LogEvent): void;
  /** Shows on the console and in systemd why the process waits. */
  waiting(text: string): void;
}

/**
 * Delays the first agent after a boot while the supply is exhausted, because its groups would have
 * to stop again at once. A later agent is not delayed, because it may have groups to adopt.
 * Returns false if the process was told to stop during the delay.
 */
export async function awaitPowerAtBoot(
  config: PowerConfig | undefined,
  ports: OutagePorts,
): Promise<boolean> {
  const path = `${ports.runtime}/${POWER_FILE}`;
  const isFirst = !existsSync(path) && !existsSync(`${ports.runtime}/${LOCK}`);
  if (isFirst) await awaitPower({ ending: "resume", config, ups: new Map() }, ports);
  // A process that was killed while it waited has left its text.
  else if (existsSync(path)) await publish(ports, "");
  return !(isFirst && ports.signal.aborted);
}

/** Powers the machine off, or waits for the mains. Returns whether the agent is to start again. */
export async function afterBattery(outcome: BatteryOutcome, ports: OutagePorts): Promise<boolean> {
  const { ending, config } = outcome;
  if (ending === "poweroff" || ending === "power-cycle" && await cyclePower(config, ports)) {
    // A machine that cannot be powered off can still come back with the mains.
    const failure = await afterShutdown("poweroff", ports.node).then(() => null, (error) => error);
    if (failure === null) return false;
    log(ports, "error", "poweroff-failed", `${ports.node} was not powered off: ${failure.message}`);
  }
  await awaitPower(outcome, ports);
  return !ports.signal.aborted;
}

/** Returns whether a UPS will switch the machine on again. */
async function cyclePower(config: PowerConfig | undefined, ports: OutagePorts): Promise<boolean> {
  const { node } = ports;
  const results = await Promise.all(
    upsesFor(config, node).map(async (ups) => {
      const failure = await ups.powerCycle();
      ups.close();
      const request = `UPS ${ups.id} to cut and restore the power`;
      if (failure === null) log(ports, "warning", "power-cycle", `${node} has told ${request}`);
      else {
        const text = `${node} could not tell ${request}: ${failure}. ${node} stays powered on`;
        log(ports, "error", "poweroff-failed", text);
      }
      return failure === null;
    }),
  );
  // A machine does not notice a cut on one power supply while the other one still has power.
  return !results.includes(false);
}

/** Returns when a poll shows mains power. For `resume`, any first poll that is not exhausted does. */
async function awaitPower(outcome: BatteryOutcome, ports: OutagePorts): Promise<void> {
  const { config, ending } = outcome;
  const { node, signal } = ports;
  if (config === undefined) return;
  // A login would make a primary upsmon wait for a node that has nothing left to stop.
  const { user: _user, passwordFile: _file, ...anonymous } = config;
  const [upses, memories] = [upsesFor(anonymous, node), new Map(outcome.ups)];
  if (upses.length === 0) return;
  const text =
    `${node} is waiting for mains power on UPS ${upses.map(({ id }) => id).join(" or ")}` +
    ", and then starts its agent automatically. To start the agent now, run " +
    `"systemctl restart bascule" on ${node}`;
  for (let isFirst = true; !signal.aborted; isFirst = false) {
    await Promise.all(upses.map(async (ups) => {
      memories.set(ups.id, remember(memories.get(ups.id) ?? {}, await ups.read(), boottimeMs()));
    }));
    const readable = new Map([...memories].filter(([, { error }]) => error === undefined));
    const supplyOf = (some: typeof memories) => assess(some, config, boottimeMs()).supply;
    if (readable.size > 0 && supplyOf(readable) === "mains") break;
    if (isFirst && ending === "resume" && supplyOf(memories) !== "exhausted") break;
    if (isFirst) {
      log(ports, "warning", "awaiting-mains", text);
      await publish(ports, text);
    }
    ports.waiting(text);
    await pause(config.pollInterval, signal);
  }
  for (const ups of upses) ups.close();
  await publish(ports, "");
}

/** Commands show this text in place of the usual error for a missing agent. */
async function publish({ runtime }: OutagePorts, text: string): Promise<void> {
  try {
    underUmask(0o022, () => Deno.mkdirSync(runtime, { recursive: true, mode: 0o755 }));
    await Deno.writeTextFile(`${runtime}/${POWER_FILE}`, text);
  } catch {
    // The agent reports a runtime directory that it cannot use.
  }
}

function log(
  ports: OutagePorts,
  level: LogEvent["level"],
  rule: LogEvent["rule"],
  text: string,
): void {
  ports.note({ level, rule, node: ports.node, text, known: {} });
}

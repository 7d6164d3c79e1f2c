/** Judges the supply of a node from the readings of its UPSes and the time. */
import { formatSeconds } from "../base/format.ts";
import type { PowerConfig } from "../config/power_types.ts";
import type { StatedPower, Supply, UpsReading, UpsReport } from "./power.ts";

/**
 * Milliseconds for which FSD counts while there is mains power. upsd keeps the flag until it is
 * restarted, so a forced shutdown that never cut the power would keep the cluster down forever.
 */
export const FORCED_FOR = 300_000;

/** What a node remembers about one UPS. */
export interface UpsMemory extends UpsReport {
  /** When the reading was taken. */
  readonly readAt?: number;
  /** When FSD appeared. It is -Infinity if the first reading had it, because it may then be old. */
  readonly forcedAt?: number;
}

/** The supply of a node or of one UPS. `why` explains an exhausted one. */
export interface Assessment {
  readonly supply: Supply;
  readonly why: string;
}

/** Whether `ups.status` contains a flag. */
export function hasFlag(reading: UpsReading | undefined, flag: string): boolean {
  return reading?.status.split(" ").includes(flag) ?? false;
}

/**
 * Whether the mains has failed. A calibration discharges the battery, but is not an outage. TEST
 * excuses nothing, because the driver for RFC 1628 derives it from the id of the last test.
 */
export function isOnBattery(reading: UpsReading | undefined): boolean {
  return hasFlag(reading, "OB") && !hasFlag(reading, "CAL");
}

/** Adds the result of a poll. A failed poll keeps the previous reading. */
export function remember(before: UpsMemory, report: UpsReport, now: number): UpsMemory {
  const { error: _error, warning: _warning, ...kept } = before;
  if (report.reading === undefined) return { ...kept, ...report };
  const forcedAt = before.forcedAt ?? (before.reading === undefined ? -Infinity : now);
  return { ...report, readAt: now, ...(hasFlag(report.reading, "FSD") && { forcedAt }) };
}

/** A node is supplied as well as its best UPS supplies it. An unknown UPS counts as on mains. */
export function assess(
  memories: ReadonlyMap<string, UpsMemory>,
  config: PowerConfig,
  now: number,
): Assessment {
  // A node that runs although all its UPSes are off is supplied from elsewhere.
  const feeding = [...memories].filter(([, { reading }]) => !hasFlag(reading, "OFF"));
  const reasons = feeding.map(([id, memory]) => {
    const why = whyExhausted(memory, config, now);
    return why && `UPS ${id} ${why}`;
  });
  if (reasons.length === 0) return { supply: "mains", why: "" };
  if (!reasons.includes(null)) return { supply: "exhausted", why: reasons.join(", and ") };
  const hasMains = feeding.some(([, { reading }], at) => !reasons[at] && !isOnBattery(reading));
  return { supply: hasMains ? "mains" : "battery", why: "" };
}

function whyExhausted(memory: UpsMemory, config: PowerConfig, now: number): string | null {
  const { reading, error, readAt = now, forcedAt } = memory;
  if (forcedAt !== undefined && (isOnBattery(reading) || now - forcedAt < FORCED_FOR)) {
    return "announces a forced shutdown (FSD)";
  }
  if (reading === undefined || !isOnBattery(reading)) return null;
  const low = whyLow(reading, config);
  if (low !== null) return low;
  return error !== undefined && now - readAt >= config.unreachableTimeout
    ? `was last seen on battery and has been unreadable for ${
      formatSeconds(config.unreachableTimeout)
    }` +
      " (unreachable_timeout)"
    : null;
}

/** Why the battery counts as empty as soon as the mains fails, or null. */
export function whyLow(reading: UpsReading, config: PowerConfig): string | null {
  const { charge = Infinity, runtime = Infinity } = reading;
  if (hasFlag(reading, "LB")) return "reports a low battery (LB)";
  if (charge < config.shutdownCharge) {
    return `has ${charge} % charge, which is less than ${config.shutdownCharge} % (shutdown_charge)`;
  }
  if (runtime * 1000 < config.shutdownRuntime) {
    return `has ${runtime} s left, which is less than ${formatSeconds(config.shutdownRuntime)} ` +
      "(shutdown_runtime)";
  }
  return null;
}

/** The result of {@linkcode whyLow} for each UPS whose battery is low, by its id. */
export function lowBatteries({ ups }: StatedPower, config: PowerConfig): Record<string, string> {
  return Object.fromEntries(
    Object.entries(ups).flatMap(([id, { reading }]) => {
      const why = reading && whyLow(reading, config);
      return why ? [[id, why]] : [];
    }),
  );
}

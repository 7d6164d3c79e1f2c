/** Translates the operations and the failure limit of a primitive into timeouts and intervals. */

import { type Settings, tomlDuration } from "../result/toml.ts";
import { type Item, OVERRIDDEN } from "../tree/item.ts";
import { takeDuration, takeInteger, takeTruth } from "../tree/values.ts";
import { isPassiveRole, type Pairs, pairsOf, takeAttribute, takeScore } from "./cib.ts";
import { dismissOperation, operationsOf, type Primitive } from "./resources.ts";

const UNUSED =
  /^(reload(-agent)?|meta-data|validate-all|methods|notify|promote|demote|migrate_(to|from))$/;
const MAX_RESTARTS = 1000;
const DEFAULT_TIMEOUT = 20_000;
/**
 * Stands in for a missing failure timeout, with which Pacemaker never forgets a failure. It is
 * about the longest duration that the configuration accepts.
 */
const FOREVER = 24 * 86_400_000;

/** The translation of the operations of one primitive. */
export interface Timing {
  readonly settings: Settings;
  /** Whether the Pacemaker resource had a recurring monitor operation. */
  readonly isMonitored: boolean;
  /** The `OCF_CHECK_LEVEL` of that monitor. */
  readonly level: Item | undefined;
}

/** An operation with its settings, which can be attributes or pairs. */
interface Operation {
  readonly op: Item;
  readonly name: string;
  readonly setting: (name: string) => Item | undefined;
}

function operationOf(op: Item): Operation {
  const pairs = [pairsOf(op, "meta_attributes"), pairsOf(op, "instance_attributes")];
  const setting = (name: string) =>
    op.attribute(name) ?? op.attribute(name.replace("-", "_")) ?? pairs[0]!.get(name) ??
      pairs[1]!.get(name);
  return { op, name: takeAttribute(op, "name") ?? "", setting };
}

/** Translates the operations. `defaults` are the pairs of `op_defaults`. */
export function timingOf({ sources, meta }: Primitive, defaults: Pairs): Timing {
  const operations = sources.flatMap(operationsOf).map(operationOf).filter(({ op, setting }) => {
    const enabled = setting("enabled");
    if (enabled === undefined || takeTruth(enabled)) return true;
    dismissOperation(op, "the operation was disabled");
    return false;
  });
  const [start, stop] = ["start", "stop"].map((wanted) => {
    const [first, ...others] = operations.filter(({ name }) => name === wanted);
    for (const { op } of others) dismissOperation(op, OVERRIDDEN);
    return first;
  });
  const monitor = chooseMonitor(operations.filter(({ name }) => /^(monitor|status)$/.test(name)));
  for (const { op, name } of operations) {
    if (!UNUSED.test(name)) continue;
    dismissOperation(op, "it only sets the timeout of an action that bascule does not use");
  }
  const timeout = (key: string, operation: Operation | undefined): Settings => {
    operation?.op.take(1);
    for (const name of ["interval", "role"]) operation?.setting(name)?.take(1);
    const onFail = operation?.setting("on-fail");
    if (onFail?.value === "restart" && operation !== stop) onFail.take(1);
    const item = operation?.setting("timeout") ?? defaults.get("timeout");
    // The default timeout of bascule's health checks is shorter than Pacemaker's.
    const value = item && takeDuration(item) || (key === "monitor_timeout" ? DEFAULT_TIMEOUT : 0);
    return value ? [[key, tomlDuration(value)]] : [];
  };
  const settings: Settings = [
    ...timeout("start_timeout", start),
    ...timeout("stop_timeout", stop),
    ...monitor === undefined ? [] : [
      ["monitor_interval", tomlDuration(monitor.interval)] as const,
      ...timeout("monitor_timeout", monitor),
    ],
    ...restartsOf(meta),
  ];
  return { settings, isMonitored: monitor !== undefined, level: monitor?.level };
}

/** A resource has one health check. The most frequent monitor is the one that detects failures. */
function chooseMonitor(monitors: readonly Operation[]) {
  const recurring = monitors.flatMap((monitor) => {
    const { op, setting } = monitor;
    const item = setting("interval");
    const interval = item === undefined ? 0 : takeDuration(item);
    if (interval === 0) dismissOperation(op, "it only sets the timeout of the initial probe");
    else if (isPassiveRole(setting("role")?.value)) {
      op.lose("a resource is monitored only on the node where it runs", "difference");
    } else return [{ ...monitor, interval, level: setting("OCF_CHECK_LEVEL") }];
    return [];
  });
  const [first, ...others] = recurring.sort((a, b) => a.interval - b.interval);
  for (const { op, interval, level } of others) {
    op.lose(
      `a resource has one health check, so this ${level ? "deep " : ""}monitor every ` +
        `${JSON.parse(tomlDuration(interval))} is left out in favour of the most frequent one`,
      "step",
    );
  }
  if (first?.level !== undefined && first.level.value === "0") takeInteger(first.level);
  return first;
}

function restartsOf(meta: Pairs): Settings {
  const threshold = meta.get("migration-threshold");
  if (threshold === undefined) return [];
  const failures = takeScore(threshold);
  const isUnlimited = failures <= 0 || failures > MAX_RESTARTS;
  if (isUnlimited) {
    threshold.differs("the group fails over after 3 restarts in 5 minutes; see restarts");
    return [];
  }
  const expiry = meta.get("failure-timeout");
  const window = expiry && takeDuration(expiry) || FOREVER;
  return [
    ["restarts", String(Math.ceil(failures) - 1)],
    ...failures > 1 ? [["restart_window", tomlDuration(window)] as const] : [],
  ];
}

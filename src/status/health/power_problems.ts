/** The problems of UPSes. A UPS that several nodes share causes one problem. */
import { shellLine } from "../../base/quote.ts";
import { hasFlag, isOnBattery } from "../../protocol/power_supply.ts";
import type { Supply, UpsReading, UpsReport } from "../../protocol/power.ts";
import { formatDuration, listed } from "../../base/format.ts";
import { manual, problem, remedy, run } from "./problem.ts";
import type { Survey } from "./survey.ts";
import type { Problem } from "../health_types.ts";

/** What one node reports about one UPS. */
interface Sight extends UpsReport {
  readonly id: string;
  readonly node: string;
  readonly supply: Supply;
  /** Why the battery is below a shutdown threshold. */
  readonly low: string | undefined;
}

/** The flags that mean a fault. Those after ALARM are not standard, but some NUT drivers set them. */
const FAULTS: Readonly<Record<string, string>> = {
  OFF: "that its output is off",
  BYPASS: "that its battery is bypassed",
  OVER: "an overload",
  ALARM: "an alarm",
  BY: "that its battery is bypassed",
  OVERHEAT: "overheating",
  COMMFAULT: "an internal fault",
  DEPLETED: "a depleted battery",
  SD: "a pending shutdown",
};

/** Returns the problems of the UPSes of all reachable nodes. */
export function powerProblems(survey: Survey): Problem[] {
  const sights = survey.online.flatMap(({ name: node, power }) =>
    Object.entries(power?.ups ?? {}).map(([id, it]) => ({
      ...it,
      id,
      node,
      supply: power!.supply,
      low: power!.low?.[id],
    }))
  );
  return [...Map.groupBy(sights, ({ id }) => id).values()].flatMap((all) => [
    ...onBattery(survey, all),
    ...unreadable(survey, all.filter(({ error }) => error !== undefined)),
    ...noReserve(survey, all),
    ...degraded(survey, all),
  ]);
}

/** Describes the battery, as in "45 % charge, 12 min 00 s left". */
export function batteryText({ charge, runtime }: UpsReading): string {
  return [
    charge === undefined ? "charge unknown" : `${charge} % charge`,
    runtime === undefined ? "remaining time unknown" : `${formatDuration(runtime * 1000)} left`,
  ].join(", ");
}

function nodesOf(sights: readonly Sight[]): string {
  return listed(sights.map(({ node }) => node));
}

function onBattery({ document }: Survey, all: readonly Sight[]): Problem[] {
  const seen = all.filter(({ reading, supply }) => isOnBattery(reading) || supply === "exhausted");
  const first = seen.find(({ error }) => error === undefined) ?? seen[0];
  if (first?.reading === undefined) return [];
  const isExhausted = all.some(({ supply }) => supply === "exhausted");
  const state = isOnBattery(first.reading) ? "is on battery" : "is being switched off";
  return [problem("on-battery", "cluster", document.cluster, {
    at: first.id,
    ...(isExhausted && { severity: "critical" }),
    summary: `UPS ${first.id} of ${nodesOf(all)} ${state}: ${batteryText(first.reading)}`,
    consequence: isExhausted
      ? "The nodes that have no other supply are shutting down"
      : seen.every(({ supply }) => supply === "mains")
      ? `Another UPS still supplies ${nodesOf(all)} with mains power`
      : "Groups move to a node that has mains power, if there is one. The nodes shut down when " +
        "the battery is low",
    remedies: [remedy("Restore the mains power", manual(first.node, "Check the input of the UPS"))],
  })];
}

function unreadable({ document }: Survey, failed: readonly Sight[]): Problem[] {
  const [first] = failed;
  if (first === undefined) return [];
  const isUrgent = failed.some(({ reading }) => isOnBattery(reading));
  return [problem("ups-unreadable", "cluster", document.cluster, {
    at: first.id,
    summary: `${nodesOf(failed)} cannot read UPS ${first.id}`,
    details: [first.error],
    consequence: isUrgent
      ? "The UPS was last seen on battery. It counts as empty if no node can read it within " +
        "unreachable_timeout"
      : "If no node can read the UPS, a power outage is not noticed and ends in a crash",
    remedies: [remedy(
      "Repair upsd, its driver or the network",
      run(
        first.node,
        "Test the connection",
        shellLine("upsc", first.id.replace(`@${first.node}`, "@localhost")),
      ),
    )],
  })];
}

function noReserve({ document }: Survey, all: readonly Sight[]): Problem[] {
  const found = all.find(({ low, error }) => low !== undefined && error === undefined);
  if (found === undefined || all.some(({ reading }) => isOnBattery(reading))) return [];
  const { id, node, low, reading } = found;
  // Some models report an outage as OL DISCHRG, and others report a self-test in that way.
  const isDraining = hasFlag(reading, "DISCHRG") || hasFlag(reading, "CAL");
  const fix = isDraining
    ? "Check the mains, and end any battery test. If this model reports an outage as OL DISCHRG, " +
      "set onlinedischarge in ups.conf"
    : "Let the battery charge. If it is full, reduce the load, replace the battery, or lower the " +
      "threshold";
  return [problem("ups-no-reserve", "cluster", document.cluster, {
    at: id,
    summary: `UPS ${id} of ${nodesOf(all)} ${isDraining ? "is discharging and " : ""}${low}`,
    consequence: isDraining
      ? "The UPS reports no outage, so the nodes do not shut down and may lose their power"
      : "Even a short outage or a self-test shuts down the nodes that have no other supply",
    remedies: [remedy("Restore the reserve of the battery", manual(node, fix))],
  })];
}

function degraded({ document }: Survey, all: readonly Sight[]): Problem[] {
  const [found] = all.flatMap((sight) => faultOf(sight).map((fault) => ({ ...sight, ...fault })));
  if (found === undefined) return [];
  const { id, node, summary, consequence, fix } = found;
  return [problem("ups-degraded", "cluster", document.cluster, {
    at: id,
    summary,
    consequence,
    remedies: [remedy("Repair the UPS or its settings", manual(node, fix))],
  })];
}

function faultOf({ id, node, reading, warning, supply }: Sight) {
  const fault = (summary: string, consequence: string, fix: string) => [
    { summary, consequence, fix },
  ];
  if (warning !== undefined) {
    return fault(
      `${node} cannot control UPS ${id}: ${warning}`,
      `${node} still shuts down at a low battery, but cannot have the power cut and restored`,
      "Compare [power] with upsd.users and with the output of upscmd -l",
    );
  }
  if (hasFlag(reading, "FSD") && supply === "mains") {
    return fault(
      `UPS ${id} announces a forced shutdown (FSD), but ${node} has mains power`,
      "Even a short power outage may shut the cluster down",
      "Restart upsd, which keeps the flag until then",
    );
  }
  const unprotected = "The UPS may not supply the nodes during a power outage";
  if (hasFlag(reading, "RB")) {
    return fault(`UPS ${id} reports a worn battery (RB)`, unprotected, "Replace the battery");
  }
  const flags = Object.keys(FAULTS).filter((flag) => hasFlag(reading, flag));
  return flags.length === 0 ? [] : fault(
    `UPS ${id} reports ${listed(flags.map((flag) => `${FAULTS[flag]} (${flag})`))}`,
    unprotected,
    "Check the UPS, and the variable ups.alarm in the output of upsc",
  );
}

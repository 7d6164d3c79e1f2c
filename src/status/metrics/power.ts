/** The metrics of the UPSes of the scraped node. */
import { isOnBattery } from "../../protocol/power_supply.ts";
import type { UpsReport } from "../../protocol/power.ts";
import type { StatusDocument } from "../types.ts";
import { AGENT, gauge, type Metrics, type Scope, stateSet } from "./metric.ts";

const ownPower = ({ node, nodes }: StatusDocument) =>
  nodes.find(({ name }) => name === node)?.power;

const UPSES: Scope<UpsReport> = {
  labels: ["ups"],
  items: (document) => Object.entries(ownPower(document)?.ups ?? {}).map(([id, it]) => [[id], it]),
};

/** An old reading is omitted, so that a graph does not show it as current. */
const current = ({ reading, error }: UpsReport) => error === undefined ? reading : undefined;

/** The metrics of the power supply. A node without a UPS has none. */
export const POWER_METRICS: Metrics = {
  power_supply: stateSet(
    AGENT,
    "1 for the current power supply of the scraped node, 0 for the other states.",
    ["supply", { mains: 0, battery: 0, exhausted: 0 }],
    (document) => ownPower(document)?.supply,
  ),
  ups_readable: gauge(
    UPSES,
    "1 if the latest poll of the UPS succeeded, otherwise 0.",
    (ups) => current(ups) !== undefined,
  ),
  ups_on_battery: gauge(
    UPSES,
    "1 if the UPS was last seen on battery, otherwise 0.",
    ({ reading }) => reading && isOnBattery(reading),
  ),
  ups_charge_ratio: gauge(UPSES, "Charge of the battery, from 0 to 1.", (ups) => {
    const charge = current(ups)?.charge;
    return charge === undefined ? undefined : charge / 100;
  }),
  ups_runtime_seconds: gauge(
    UPSES,
    "Time for which the UPS expects its battery to last.",
    (ups) => current(ups)?.runtime,
  ),
};

/** The phases of the switchovers and failovers of an incident. */
import { count } from "../../../base/format.ts";
import type { Outage, Phase } from "../../phases/types.ts";
import {
  outageCaveats,
  pathText,
  phaseTime,
  slowestOf,
  slowestText,
  totalText,
} from "../../phases/wording.ts";
import { type Element, element } from "../tree.ts";
import { quiet } from "./parts.ts";

/** The failure of a node can move hundreds of groups, so only the longest outages are shown. */
const SHOWN = 3;

/** One line for each outage, which names its slowest phase and expands to all phases. */
export function outageList(outages: readonly Outage[]): Element {
  const longest = outages.toSorted((a, b) => b.totalMs - a.totalMs).slice(0, SHOWN);
  const omitted = outages.length - longest.length;
  return element(
    "div",
    {},
    ...outages.filter((each) => longest.includes(each)).map(outageItem),
    omitted > 0 &&
      quiet(
        `${count(omitted, "shorter outage")} omitted. Run "bascule explain --verbose" on any node.`,
      ),
  );
}

function outageItem(outage: Outage): Element {
  const { group, epoch, phases, totalMs } = outage;
  const slowest = slowestOf(outage);
  const row = (phase: Phase) => {
    const before = phases.slice(0, phases.indexOf(phase)).reduce((sum, { ms }) => sum + ms, 0);
    const share = (ms: number) => `${(100 * ms / Math.max(1, totalMs)).toFixed(1)}%`;
    const bar = element("rect", { x: share(before), width: share(phase.ms), height: "100%" });
    return element(
      "li",
      { class: `in-${phase.spentIn}` },
      element(phase === slowest ? "b" : "span", {}, phase.text),
      element("svg", { "aria-hidden": "true" }, bar),
      element("span", {}, phaseTime(phase.ms)),
    );
  };
  const detail = slowest && `: ${slowestText(outage)}`;
  return element(
    "details",
    { class: "phases", "data-key": `${group} ${epoch}` },
    element("summary", {}, `Slowest phase of ${group}`, detail),
    quiet(`${pathText(outage)}: ${totalText(outage)}`),
    element("ol", {}, ...phases.map(row)),
    ...outageCaveats(outage).map((text) => element("p", { class: "caveat" }, text)),
  );
}

/** Finds the nodes whose clocks differ from those of the others. */
import { formatDuration, listed } from "../../base/format.ts";
import type { Problem } from "../health_types.ts";
import type { StatusDocument } from "../types.ts";
import { manual, problem, remedy } from "./problem.ts";

/** The largest difference between two clocks that is tolerated, in milliseconds. */
const TOLERANCE = 60_000;

function clocksOf({ node, nodes }: StatusDocument): { name: string; offset: number }[] {
  return nodes.flatMap(({ name, state, clockOffsetMs }) => {
    const offset = name === node ? 0 : clockOffsetMs;
    return offset === undefined || state === "offline" ? [] : [{ name, offset }];
  });
}

/** The nodes that do not agree with a majority of the known clocks. Of two nodes, that is both. */
export function wrongClocks(document: StatusDocument): string[] {
  const clocks = clocksOf(document);
  return clocks.filter((one) =>
    clocks.filter(({ offset }) => Math.abs(offset - one.offset) <= TOLERANCE).length <=
      clocks.length / 2
  ).map(({ name }) => name);
}

/** Returns one problem for the whole cluster, because no node knows the true time. */
export function clockProblems(document: StatusDocument): Problem[] {
  const wrong = wrongClocks(document);
  if (wrong.length === 0) return [];
  const offsets = clocksOf(document).map(({ offset }) => offset);
  const minutes = Math.round((Math.max(...offsets) - Math.min(...offsets)) / 60_000);
  const what = wrong.length === 1
    ? `The clock of ${wrong[0]} differs from those of the other nodes`
    : `The clocks of ${listed(wrong)} differ`;
  return [problem("clock-difference", "cluster", document.cluster, {
    summary: `${what} by about ${formatDuration(minutes * 60_000)}`,
    consequence: "Events, snapshots and backups may have wrong times, and no backups expire. " +
      "Failover is not affected",
    remedies: [remedy(
      "Synchronize the clocks",
      ...wrong.map((node) => manual(node, 'Check the time and the NTP service with "timedatectl"')),
    )],
  })];
}

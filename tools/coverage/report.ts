/** Formats the results of a coverage run. */
import { layerOf } from "../layers.ts";
import type { Probe } from "./instrument.ts";

/** A probe, and whether any process reached it. */
export interface Result extends Probe {
  readonly reached: boolean;
}

/** A table by folder. `agent` is listed separately, because the simulator runs none of its code. */
export function summary(results: readonly Result[]): string {
  const isAgent = ({ path }: Result) => layerOf(path) === "agent";
  const others = results.filter((each) => !isAgent(each));
  const folders = Map.groupBy(others, ({ path }) => layerOf(path));
  return [
    "Statements that the tests reached:",
    ...[...folders].map(([folder, own]) => row(folder, own)).sort(),
    "",
    row("without agent", others),
    row("agent", results.filter(isAgent)),
  ].join("\n");
}

function row(name: string, results: readonly Result[]): string {
  const reached = results.filter((each) => each.reached).length;
  const percent = (100 * reached / Math.max(1, results.length)).toFixed(1);
  return `${name.padEnd(14)}${percent.padStart(6)} %  ${reached} of ${results.length}`;
}

/** Lists each file that has unreached statements, with the lines on which they begin. */
export function unreached(results: readonly Result[]): string {
  const missed = results.filter(({ reached }) => !reached).sort((a, b) => a.line - b.line);
  return [...Map.groupBy(missed, ({ path }) => path)]
    .map(([path, own]) => `${path}: ${[...new Set(own.map(({ line }) => line))].join(" ")}\n`)
    .sort().join("");
}

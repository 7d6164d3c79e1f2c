/** The results of the benchmark: raw figures for the output file, and medians for display. */
import { formatTable } from "../../../src/cli/base/output.ts";
import type { AgentEnd, Disruption, Idle, Measured } from "./trial.ts";
import { PATIENCE_MS } from "./waiting_client.ts";

/** The results of one contender with one deadtime. */
export interface Row {
  readonly name: string;
  readonly deadtime: number;
  readonly crash: Measured[];
  readonly graceful: Measured[];
  readonly partition: Disruption[];
  readonly pause: Disruption[];
  waitingCrash?: Measured[];
  waitingGraceful?: Measured[];
  killed?: AgentEnd[];
  upgraded?: AgentEnd[];
  idle?: Idle;
  /** The error that ended this contender's measurements. */
  failure?: string;
}

/** The results of all contenders. */
export interface Results {
  /** The version of each contender, or the reason why it was skipped. */
  readonly versions: Record<string, string>;
  readonly rows: Row[];
}

/** Returns NaN for an empty list. */
export function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  const middle = sorted.length >> 1;
  return sorted.length % 2 === 1 ? sorted[middle]! : (sorted[middle - 1]! + sorted[middle]!) / 2;
}

/** Formats the results as lines of text. */
export function tables({ versions, rows }: Results): string[] {
  return [
    ...Object.entries(versions).map(([name, version]) => `${name}: ${version}`),
    ...rows.flatMap(({ name, deadtime, failure }) =>
      failure === undefined ? [] : [`${name}/${deadtime} was measured no further: ${failure}`]
    ),
    "",
    "Outage that the client sees (a probe every 2 ms), milliseconds: min / median / max (rounds)",
    ...formatTable(
      [
        "CLUSTER",
        "DEADTIME",
        "CRASH",
        "CRASH/DEADTIME",
        "GRACEFUL MOVE",
        "AGENT KILLED",
        "UPGRADED",
      ],
      rows.map(({ name, deadtime, crash, graceful, killed, upgraded }) => [
        name,
        `${deadtime}`,
        spread(crash),
        crash.length === 0 ? "-" : (median(crash.map(outage)) / deadtime).toFixed(2),
        spread(graceful),
        withCopies(killed),
        withCopies(upgraded),
      ]),
    ),
    ...waitingTable(rows),
    "",
    "Partition of 10 s (both nodes reach the client), SIGSTOP of the active agent for 5 s; milliseconds",
    ...formatTable(
      ["CLUSTER", "DEADTIME", "WHAT", "BOTH HAD IT", "DOWN DURING", "DOWN AFTER", "SWITCHES"],
      rows.flatMap((row) =>
        (["partition", "pause"] as const).flatMap((what) =>
          row[what].map(({ both, dark, darkAfter, switches }) => [
            row.name,
            `${row.deadtime}`,
            what,
            both.toFixed(0),
            dark.toFixed(0),
            darkAfter.toFixed(0),
            `${switches}`,
          ])
        )
      ),
    ),
    "",
    "Idle cost of each machine (10 s)",
    ...formatTable(
      ["CLUSTER", "DEADTIME", "MACHINE", "PROCESSES", "RSS MIB", "PSS MIB", "CPU %"],
      rows.flatMap(({ name, deadtime, idle }) =>
        (idle?.hosts ?? []).map(({ host, processes, rssMiB, pssMiB, cpuPercent }) => [
          name,
          `${deadtime}`,
          host,
          `${processes}`,
          rssMiB.toFixed(0),
          pssMiB.toFixed(0),
          cpuPercent.toFixed(2),
        ])
      ),
    ),
  ];
}

function waitingTable(rows: readonly Row[]): string[] {
  const cell = (all: readonly Measured[] = []) => {
    const hung = all.filter(({ hangs }) => hangs).length;
    return hung === 0 ? spread(all) : `over ${PATIENCE_MS} in ${hung} of ${all.length}`;
  };
  return [
    "",
    "Outage until the service answers and a waiting TCP client has noticed, milliseconds",
    ...formatTable(
      ["CLUSTER", "DEADTIME", "CRASH", "GRACEFUL MOVE"],
      rows.map((
        it,
      ) => [it.name, `${it.deadtime}`, cell(it.waitingCrash), cell(it.waitingGraceful)]),
    ),
  ];
}

function outage(measured: Measured): number {
  return measured.outage;
}

function withCopies(all: readonly AgentEnd[] = []): string {
  if (all.length === 0) return "-";
  const most = Math.max(...all.map(({ copies }) => copies));
  return `${spread(all.map(({ dark }) => ({ outage: dark, noise: 0 })))}, copies: ${most}`;
}

function spread(all: readonly Measured[]): string {
  if (all.length === 0) return "-";
  const values = all.map(outage);
  const parts = [Math.min(...values), median(values), Math.max(...values)];
  return `${parts.map((value) => value.toFixed(0)).join(" / ")} (${all.length})`;
}

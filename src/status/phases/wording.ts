/** Describes the phases of an outage, for the commands and the dashboard. */
import { formatDuration, formatSeconds, listed } from "../../base/format.ts";
import { KIND_TRAITS } from "../../config/constraints/kind_traits.ts";
import type { Span } from "../../protocol/outage_timing.ts";
import type { Outage, Phase, PhaseKind } from "./types.ts";

/** Adds the description to a span that was spent on `node`. */
export function phaseOf({ kind, node, subject, failed, ms }: Span & { node: string }): Phase {
  const target = `${subject ?? "the group"} on ${node}`;
  const kinds: Record<PhaseKind, [Phase["spentIn"], string]> = {
    detection: ["bascule", "failure detection"],
    lease: ["bascule", `wait for the lease of ${node}`],
    fencing: ["other", "fencing"],
    quorum: ["other", "wait for quorum"],
    maintenance: ["other", "maintenance mode"],
    dependency: [
      "other",
      `wait for ${subject === undefined ? "another group" : `group ${subject}`}`,
    ],
    candidate: ["other", "wait for a node that can run the group"],
    resync: ["bascule", `resync from ${node}`],
    stop: [spentInResource(subject), `stop of ${target}`],
    release: ["bascule", `release by ${node}`],
    vote: ["bascule", "vote"],
    start: [spentInResource(subject), `${failed ? "failed " : ""}start of ${target}`],
    settle: ["bascule", `check that ${target} keeps running`],
    agent: ["bascule", `processing in the agent on ${node}`],
    paused: ["other", `pause of the agent on ${node}`],
    other: ["other", `other steps on ${node}`],
  };
  const [spentIn, text] = kinds[Object.hasOwn(kinds, kind) ? kind as PhaseKind : "other"];
  return { kind, node, ...(subject && { subject }), ...(failed && { failed }), ms, spentIn, text };
}

/** A file system and the API of a cloud provider are neither bascule nor a service. */
function spentInResource(id = ""): Phase["spentIn"] {
  const [kind, traits] = Object.entries(KIND_TRAITS).find(([it]) => id.startsWith(`${it}:`)) ?? [];
  if (traits === undefined || kind === "mount" || kind === "external") return "other";
  return traits.provides === "service" || traits.provides === "guest" ? "service" : "bascule";
}

/** Formats a duration as in `12 ms`, `2.05 s` or `3 min 05 s`. */
export function phaseTime(ms: number): string {
  return ms < 1000 ? `${ms} ms` : ms < 60_000 ? formatSeconds(ms, 2) : formatDuration(ms);
}

/** The phase that took longest. A sum of short phases does not count. */
export function slowestOf({ phases }: Outage): Phase | undefined {
  return phases.filter(({ kind }) => kind !== "other").sort((a, b) => b.ms - a.ms)[0];
}

/** Describes the slowest phase, as in `failure detection (1.00 s)`. */
export function slowestText(outage: Outage): string | undefined {
  const slowest = slowestOf(outage);
  return slowest && `${slowest.text} (${phaseTime(slowest.ms)})`;
}

/** The nodes that the group went through, as in `node1 → node2 → node1` after a failed start. */
export function pathText({ from, to, phases }: Outage): string {
  const tried = phases.filter(({ kind }) => kind === "start").map(({ node }) => node);
  const path = [from, ...tried, to].filter((node, index, all) => node !== all[index - 1]);
  return (path.length > 1 ? path : [from, to]).join(" → ");
}

/** The total and its parts, as in `2.05 s (service 2.01 s, bascule 40 ms)`. */
export function totalText({ phases, totalMs }: Outage): string {
  const parts = [...Map.groupBy(phases, ({ spentIn }) => spentIn)]
    .map(([name, own]) => ({ name, ms: own.reduce((sum, { ms }) => sum + ms, 0) }))
    .sort((a, b) => b.ms - a.ms).map(({ name, ms }) => `${name} ${phaseTime(ms)}`);
  return `${phaseTime(totalMs)} (${parts.join(", ")})`;
}

/** One sentence for each limit of the measurement. */
export function outageCaveats({ unreported, approximate }: Outage): string[] {
  const missing = `The measurements of ${listed(unreported)} are missing, so the times are ` +
    "approximate. They arrive within seconds, unless the node is down or failed during the move.";
  const undated = "Part of the outage was not observed, so the times are approximate.";
  return [...(unreported.length > 0 ? [missing] : []), ...(approximate ? [undated] : [])];
}

/** The phases as lines for a terminal, followed by the caveats. */
export function phaseLines(outage: Outage): string[] {
  const slowest = slowestOf(outage);
  const width = Math.max(...outage.phases.map(({ ms }) => phaseTime(ms).length));
  const lines = outage.phases.map((phase) =>
    `${phaseTime(phase.ms).padStart(width)}  ${phase.spentIn.padEnd(7)}  ${phase.text}` +
    (phase === slowest ? "  (slowest)" : "")
  );
  return [...lines, ...outageCaveats(outage)];
}

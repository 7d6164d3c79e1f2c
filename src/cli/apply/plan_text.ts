/** Formats a plan for the administrator. */
import { PARTIAL_TESTS } from "../../status/health/evidence_lines.ts";
import {
  describeInterruptions,
  describeStep,
  type DrillStep,
  isIrreversible,
  type Outlook,
  type Plan,
  type Step,
} from "../../admin/apply/steps.ts";
import { minuteText } from "../../base/format.ts";
import { describeSteps, similarSteps } from "./step_summary.ts";

/** The differences, the steps with their interruptions, the expected result, notes and warnings. */
export function planLines(plan: Plan, { verbose = false } = {}): string[] {
  const { differences, steps, drills = [], notes, warnings = [], outlook } = plan;
  const section = (title: string, lines: readonly string[]) =>
    lines.length === 0 ? [] : [title, ...lines.map((line) => `  ${line}`)];
  const isHarmless = [...steps, ...drills].every(({ interrupts }) => interrupts.length === 0);
  return [
    ...section("Changes:", differences),
    ...steps.length === 0 ? ["Nothing to do: the nodes match the configuration."] : [
      ...stepLines(steps, verbose),
      ...section("Drill (to decline it, add --no-drill):", drills.flatMap(drillLines)),
      ...isHarmless ? ["No service is interrupted."] : [],
      ...section("Afterwards:", outlook.map((each) => outlookLine(each, drills))),
    ],
    ...notes.map((text) => `Note: ${text}.`),
    ...warnings.map((text) => `Warning: ${text}.`),
  ];
}

/** A line has the number of its first step, which the progress of the run shows too. */
function stepLines(steps: readonly Step[], verbose: boolean): string[] {
  const width = Math.max(...steps.map(({ node }) => node.length));
  const stages = [...Map.groupBy(steps, ({ stage }) => stage)].map(([purpose, own]) => {
    const sets = verbose ? own.map((step) => [step]) : similarSteps(own);
    return { purpose, own, sets };
  });
  const lines = stages.flatMap(({ purpose, own, sets }, nth) => [
    purpose === undefined ? "Plan:" : `Plan for stage ${nth + 1} of ${stages.length}: ${purpose}`,
    ...sets.flatMap((set) => {
      const step = set[0]!;
      const start = `${String(own.indexOf(step) + 1).padStart(3)}. ${step.node.padEnd(width)}  `;
      const services = describeInterruptions(step);
      const warnings = [
        services && `INTERRUPTS ${services}`,
        isIrreversible(step) && "CANNOT BE UNDONE",
      ];
      return [
        start + describeSteps(set),
        ...warnings.filter(Boolean).map((it) => " ".repeat(start.length) + it),
      ];
    }),
  ]);
  if (stages.every(({ own, sets }) => sets.length === own.length)) return lines;
  return [...lines, `Similar steps share a line. To see all ${steps.length} steps, add --verbose.`];
}

function drillLines(step: DrillStep): string[] {
  return [describeStep(step), `INTERRUPTS ${describeInterruptions(step)} at each move`];
}

function outlookLine(outlook: Outlook, drills: readonly DrillStep[]): string {
  const { group, node, failsOverTo, reason, servedAt, onlyTested, doubt } = outlook;
  if (node === null) return `${group} does NOT run, because ${reason}.`;
  const runs = `${group} runs on ${node}`;
  if (reason !== null) return `${runs}. It CANNOT fail over, because ${reason}.`;
  if (failsOverTo === null) return `${runs}.`;
  if (servedAt === undefined) {
    const until = drills.some((each) => each.group === group) ? " until the drill" : "";
    return `${runs}. Its failover to ${failsOverTo} is untested${until}.`;
  }
  if (doubt !== undefined) return `${runs}. Its failover to ${failsOverTo} is uncertain: ${doubt}.`;
  const proof = onlyTested ? `only ${PARTIAL_TESTS[onlyTested]} was tested` : "it last served";
  return `${runs}, and can fail over to ${failsOverTo}, where ${proof} at ${minuteText(servedAt)}.`;
}

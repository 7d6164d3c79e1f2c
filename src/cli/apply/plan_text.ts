/** Formats a plan for the administrator. */
import {
  describeInterruptions,
  describeStep,
  isIrreversible,
  type Outlook,
  type Plan,
  type Step,
} from "../../admin/apply/steps.ts";

/** The differences, the steps with their interruptions, the expected result and the notes. */
export function planLines({ differences, steps, notes, outlook }: Plan): string[] {
  const section = (title: string, lines: readonly string[]) =>
    lines.length === 0 ? [] : [title, ...lines.map((line) => `  ${line}`)];
  const isHarmless = steps.every(({ interrupts }) => interrupts.length === 0);
  return [
    ...section("Changes:", differences),
    ...steps.length === 0 ? ["Nothing to do: the nodes match the configuration."] : [
      ...stepLines(steps),
      ...isHarmless ? ["No service is interrupted."] : [],
      ...section("Afterwards:", outlook.map(outlookLine)),
    ],
    ...notes.map((text) => `Note: ${text}.`),
  ];
}

function stepLines(steps: readonly Step[]): string[] {
  const width = Math.max(...steps.map(({ node }) => node.length));
  return [...Map.groupBy(steps, ({ stage }) => stage)].flatMap(([stage, own], nth, all) => [
    stage === undefined ? "Plan:" : `Plan for stage ${nth + 1} of ${all.length}: ${stage}`,
    ...own.flatMap((step, index) => {
      const start = `${String(index + 1).padStart(3)}. ${step.node.padEnd(width)}  `;
      const services = describeInterruptions(step);
      const warnings = [
        services && `INTERRUPTS ${services}`,
        isIrreversible(step) && "CANNOT BE UNDONE",
      ];
      return [
        start + describeStep(step),
        ...warnings.filter(Boolean).map((it) => " ".repeat(start.length) + it),
      ];
    }),
  ]);
}

function outlookLine({ group, node, failsOverTo, reason }: Outlook): string {
  if (node === null) return `${group} does NOT run, because ${reason}.`;
  if (reason !== null) return `${group} runs on ${node}. It CANNOT fail over, because ${reason}.`;
  return `${group} runs on ${node}${
    failsOverTo === null ? "" : `, and can fail over to ${failsOverTo}`
  }.`;
}

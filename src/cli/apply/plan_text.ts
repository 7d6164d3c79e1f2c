/** Formats a plan for the administrator. */
import { describeInterruptions, describeStep, type Plan } from "../../admin/apply/steps.ts";

/** The differences, the steps with their interruptions, and the notes. */
export function planLines({ differences, steps, notes }: Plan): string[] {
  const width = Math.max(0, ...steps.map(({ node }) => node.length));
  const rows = steps.flatMap((step, index) => {
    const start = `${String(index + 1).padStart(3)}. ${step.node.padEnd(width)}  `;
    const services = describeInterruptions(step);
    const warning = services === "" ? [] : [`${" ".repeat(start.length)}INTERRUPTS ${services}`];
    return [start + describeStep(step), ...warning];
  });
  const isHarmless = steps.every(({ interrupts }) => interrupts.length === 0);
  return [
    ...differences.length === 0 ? [] : ["Changes:", ...differences.map((line) => `  ${line}`)],
    ...steps.length === 0
      ? ["Nothing to do: the nodes match the configuration."]
      : ["Plan:", ...rows, ...isHarmless ? ["No service is interrupted."] : []],
    ...notes.map((text) => `Note: ${text}.`),
  ];
}

/**
 * Checks that no address or process runs twice, regardless of its group in each node's
 * configuration.
 */
import { Violation } from "../ground/violation.ts";
import type { Observed } from "./observed.ts";
import { isInstance } from "../../config/constraints/instances.ts";

/** Throws a `Violation` of P3 if a resource is active on two machines, or in two groups, except in instances. */
export function checkResourcesRunOnce({ machines, now }: Observed): void {
  const places = new Map<string, { readonly text: string; readonly group: string }>();
  for (const machine of machines) {
    if (!machine.isAwake || machine.stale) continue;
    for (const [group, shell] of machine.agent!.groups) {
      for (const id of shell.active) {
        const [first, second] = [places.get(id), `${machine.name} (group ${group})`];
        if (first !== undefined && !(isInstance(first.group) && isInstance(group))) {
          throw new Violation(
            "P3",
            `${id} runs on ${first.text} and on ${second} at ${now.toFixed(1)} ms`,
          );
        }
        places.set(id, { text: second, group });
      }
    }
  }
}

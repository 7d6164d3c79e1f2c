/** Checks that no constraint draws a group from the primary of a database to a second primary. */
import { ROLE } from "../ground/configuration.ts";
import { Violation } from "../ground/violation.ts";
import type { Observed } from "./observed.ts";

/** Called when a node gives up a group because of a colocation constraint. */
export function checkStaysOnPrimary(world: Observed, node: string, group: string): void {
  if (group !== world.options.follower) return;
  const { agent, sensors } = world.machine(node);
  if (sensors.readings.failing.includes(ROLE.name)) return;
  for (const [name, { placement: { decision } }] of agent!.state.groups) {
    if (decision.why.rule !== "failback") continue;
    throw new Violation(
      "role",
      `${group} leaves the primary on ${node}, because ${name} fails back`,
    );
  }
}

/**
 * Checks whether a running guest would have the same disks and firmware state after its next boot.
 */
import type { Caveat } from "../caveat.ts";
import { readDefinition } from "./definition.ts";
import { diskDifferences, disksOf, located } from "./disks.ts";
import { runningDefinition } from "./domain.ts";
import { type Setting, unreplicatedOf } from "./flaws.ts";

/** Describes the data that the guest would lose in a restart or a failover. */
export type Audit = Pick<Caveat, "risk" | "riskCause" | "unreplicated">;

/** Compares the running domain with its XML file. Rejects if either definition cannot be read. */
export async function auditGuest(setting: Setting, signal: AbortSignal): Promise<Audit> {
  const running = await runningDefinition(setting.vm.name);
  const defined = await readDefinition(setting.vm);
  const disks = await Promise.all(disksOf(defined).map((disk) => located(disk, signal)));
  const risk = diskDifferences(running, defined).join("; ");
  const unreplicated = (await unreplicatedOf(running, disks, setting)).join(" and ");
  return {
    ...(risk && { risk, riskCause: "guest-disks-differ" }),
    ...(unreplicated && { unreplicated }),
  };
}

/** Compares a running guest with what its next boot would find. */
import type { Caveat } from "../caveat.ts";
import { readDefinition } from "./definition.ts";
import { diskDifferences, disksOf, located } from "./disks.ts";
import { runningDefinition } from "./domain.ts";
import { type Setting, unreplicatedOf } from "./flaws.ts";

/** What a restart or a failover would lose. */
export type Audit = Pick<Caveat, "risk" | "unreplicated">;

/** Rejects if one of the two definitions cannot be read. */
export async function auditGuest(setting: Setting, signal: AbortSignal): Promise<Audit> {
  const running = await runningDefinition(setting.vm.name);
  const defined = await readDefinition(setting.vm);
  const disks = await Promise.all(disksOf(defined).map((disk) => located(disk, signal)));
  const risk = diskDifferences(running, defined).join("; ");
  const unreplicated = (await unreplicatedOf(running, disks, setting)).join(" and ");
  return { ...(risk && { risk }), ...(unreplicated && { unreplicated }) };
}

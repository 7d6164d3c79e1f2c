/**
 * A group that an administrator has stopped. Its volumes keep an owner and are still served,
 * because a restore or an fsck must reach both replicas. A volume becomes Primary only once per
 * epoch, so both stopping and starting the group involve a release.
 */
import type { Decision } from "../../protocol/decision.ts";
import { none, release } from "./decision.ts";
import type { GroupFacts } from "./input.ts";

/** The decision that a stopped group remains stopped. */
export function staysStopped({ group, record, volumes }: GroupFacts): Decision {
  const served = record?.owner && volumes.length > 0
    ? `; ${record.owner.node} serves only its volumes`
    : "";
  return none(
    "operator-stop",
    `An administrator stopped the group${served}. To start it, run "bascule start ${group.name}"`,
  );
}

/**
 * Releases the group if an administrator has stopped or started it since the owner took it. Returns
 * null otherwise.
 */
export function followStop({ record, bare = false }: GroupFacts): Decision | null {
  if ((record?.stopped ?? false) === bare) return null;
  return bare
    ? release(
      "operator-start",
      "An administrator started the group, so its volumes are restarted first",
      undefined,
    )
    : release("operator-stop", "An administrator stopped the group", undefined);
}

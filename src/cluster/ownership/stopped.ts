/**
 * A group that an administrator has stopped. Its volumes keep an owner and are still served,
 * because a restore or an fsck must reach both replicas. A volume becomes Primary only once per
 * epoch, so both stopping and starting the group involve a release.
 */
import type { Decision } from "../../protocol/decision.ts";
import { none, release } from "./decision.ts";
import type { Standing } from "./input.ts";

/** Nothing is to be done about a stopped group. */
export function staysStopped({ group, record, volumes }: Standing): Decision {
  const served = record?.owner && volumes.length > 0
    ? `; ${record.owner.node} serves only its volumes`
    : "";
  return none(
    "operator-stop",
    `An administrator stopped the group${served}. To start it, run "bascule start ${group.name}"`,
  );
}

/** Ends the owner's life of the group if the record asks for the other kind; null: it does not. */
export function followStop({ record, bare = false }: Standing): Decision | null {
  if ((record?.stopped ?? false) === bare) return null;
  return bare
    ? release(
      "operator-start",
      "An administrator started the group, so its volumes are restarted first",
      undefined,
    )
    : release("operator-stop", "An administrator stopped the group", undefined);
}

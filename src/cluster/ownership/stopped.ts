/**
 * A group that an operator has stopped. Its volumes keep an owner and are served, since a restore or an fsck has to
 * reach both replicas. A volume is Primary once in an epoch, so the way there and back leads over a release.
 */
import type { Decision } from "../protocol/decision.ts";
import { none, release } from "./decision.ts";
import type { Standing } from "./input.ts";

/** Nothing is to be done about a stopped group. */
export function staysStopped({ group, record, volumes }: Standing): Decision {
  const served = record?.owner && volumes.length > 0
    ? `; ${record.owner.node} serves only its volumes`
    : "";
  return none(
    "operator-stop",
    `An operator stopped the group, until "bascule start ${group.name}"${served}`,
  );
}

/** Ends the owner's life of the group if the record asks for the other kind; null: it does not. */
export function followStop({ record, bare = false }: Standing): Decision | null {
  if ((record?.stopped ?? false) === bare) return null;
  return bare
    ? release("operator-start", "An operator started the group: its volumes begin anew", undefined)
    : release("operator-stop", "An operator stopped the group", undefined);
}

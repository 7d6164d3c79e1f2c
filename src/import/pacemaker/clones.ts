/** Completes the groups that clones have become, and the groups that are colocated with them. */

import { tomlString } from "../../base/quote.ts";
import { takeInteger } from "../tree/values.ts";
import type { Colocations } from "./constraints.ts";
import type { Scope } from "./locations.ts";

/** Translates the colocations with clones. The bans of all groups must have been read. */
export function followClones(followers: Colocations["followers"], { draft, groupOf }: Scope): void {
  for (const { constraint, follower, clone } of followers) {
    const [own, other] = [groupOf.get(follower)!, groupOf.get(clone)!];
    if (own === other) continue;
    if (!other.everywhere || other.resources.length === 0) {
      constraint.lose(
        `${clone.id} does not run on every node, so ${follower.id} no longer follows it`,
      );
      continue;
    }
    own.checks.set(draft.check(other.name, [["instance", tomlString(other.name)]]), "required");
    if (own.volumes.size === 0) { for (const node of other.banned) own.banned.add(node); }
    if (other.after.delete(own)) {
      constraint.requires(
        `${other.name} now starts first, because ${own.name} runs only where it is running`,
      );
    }
  }
}

/** Reports each `clone-max` that allowed fewer instances than the group has. */
export function reportCloneLimits({ draft, groupOf, resources }: Scope): void {
  for (const [{ top }, group] of groupOf) {
    const most = resources.clones.get(top);
    if (most === undefined || !group.everywhere) continue;
    const { length } = draft.nodes.filter((node) =>
      group.canRunOn(node) && !group.banned.has(node)
    );
    if (takeInteger(most) >= length) continue;
    most.requires(
      `${group.name} runs on all ${length} of its nodes; to run fewer instances, set nodes`,
    );
  }
}

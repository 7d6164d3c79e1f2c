/**
 * Finds settings that appear in the `keepalived.conf` of one node but not in that of another.
 * bascule uses one configuration for all nodes, so the administrator has to choose between them.
 *
 * @module
 */

import { named, type Statement } from "./blocks.ts";

/** What is each node's own, or read for each. */
const PER_NODE = new Set(
  ("state priority nopreempt preempt preempt_delay unicast_src_ip mcast_src_ip unicast_peer " +
    "authentication virtual_router_id advert_int").split(" "),
);

/** A parameter or a section that only one of two nodes has. */
export interface Difference {
  /** The instance, group or script that it is in. */
  readonly within: string;
  readonly statement: Statement;
}

/** What the second has and the first, which is believed, has not. */
export function differences(
  first: readonly Statement[],
  second: readonly Statement[],
): readonly Difference[] {
  return ["vrrp_instance", "vrrp_sync_group", "vrrp_script"].flatMap((kind) =>
    named(second, kind).flatMap((section): Difference[] => {
      const within = section.words[1] ?? kind;
      const other = named(first, kind).find(({ words }) => words[1] === section.words[1]);
      if (other !== undefined) {
        return missing(section.body ?? [], other.body ?? []).map((statement) => ({
          within,
          statement,
        }));
      }
      // Instances and scripts that only one node has are taken from there.
      return kind === "vrrp_sync_group" ? [{ within, statement: section }] : [];
    })
  );
}

function missing(own: readonly Statement[], others: readonly Statement[]): readonly Statement[] {
  return own.flatMap((each) => {
    if (PER_NODE.has(each.words[0] ?? "")) return [];
    const same = others.find(({ words }) => words.join(" ") === each.words.join(" "));
    return same === undefined ? [each] : missing(each.body ?? [], same.body ?? []);
  });
}

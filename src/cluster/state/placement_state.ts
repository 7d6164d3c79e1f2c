/** The decision about where one group runs. The modules in `groups/placement` write this state. */
import type { Decision } from "../../protocol/decision.ts";

export class PlacementState {
  decision: Decision = {
    action: "wait",
    why: { rule: "unread", text: "The state of the group has not been read yet", known: {} },
  };
  /** Since when a peer has reported a newer record of the group than this node knows. */
  outdatedSince: number | null = null;
  /** The better candidate for which this node is waiting, and when the wait began. */
  waiting: { readonly on: string; readonly since: number } | null = null;
  /** Since when the take has waited for earlier groups, and when one was last able to start. */
  turn: { readonly since: number; hopeAt: number } | null = null;
  /** Whether the group is banned from this node while a group that it depends on is down. */
  lacksEarlierGroup = false;
}

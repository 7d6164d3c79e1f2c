/** Derives the role of a node for a group, which is what hooks report. */
import type { GroupStatus, NodeStatus } from "../types.ts";

/** Returns the role of the reporting node, or null while the group is starting or stopping on it. */
export function roleOf(
  group: GroupStatus,
  node: string,
  { checks: results = {}, unanswered = [] }: Pick<NodeStatus, "checks" | "unanswered"> = {},
): "active" | "passive" | "fault" | null {
  const { owner, state, resources, failed = {} } = group;
  if (owner === node && state === "running") return "active";
  if (owner === node && (state === "frozen" || state === "failed")) return "fault";
  // A group that an administrator has stopped can keep its volumes.
  const isDown = resources.every((each) =>
    each.state === "stopped" || each.state === "unclean" ||
    each.kind === "volume" && state === "stopped"
  );
  if (!isDown) return null;
  const isUnclean = resources.some((each) => each.state === "unclean");
  const isIneligible = group.checks?.some(({ name, weight, expect }) =>
    weight === undefined && results[name] === false &&
    (expect === undefined || unanswered.includes(name))
  );
  return isUnclean || isIneligible || Object.hasOwn(failed, node) ? "fault" : "passive";
}

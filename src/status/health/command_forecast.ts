/**
 * Forecasts which groups a command would leave without a node. The command is applied to a copy of
 * the status document, which is then judged by the rules of the failover forecast.
 */
import { groupsNamed } from "../../config/constraints/instances.ts";
import type { Config } from "../../config/types.ts";
import type { GroupStatus, StatusDocument } from "../types.ts";
import { Aftermath } from "./aftermath.ts";
import { type Excuse, excusing } from "./objections.ts";
import { pushedGroups } from "./pushed_groups.ts";
import { isStoppedByOperator, Survey } from "./survey.ts";

/** A command that can stop a group, although that is not its purpose. */
export type Intervention =
  | { readonly type: "standby" | "shutdown" | "fence"; readonly node: string }
  | { readonly type: "move"; readonly group: string; readonly to?: string }
  | { readonly type: "start"; readonly group: string }
  | { readonly type: "disconnect"; readonly volume: string }
  | { readonly type: "push"; readonly config: Config }
  | { readonly type: "maintenance-off" };

/** A group that would be left without a node. */
export interface Outage {
  readonly group: string;
  readonly reason: string;
}

/** A message names this many groups, and counts the others. */
const MAX_NAMED = 5;

/** Returns the groups that have a node now, or are about to get one, but not after the command. */
export function outagesOf(
  document: StatusDocument,
  command: Intervention,
  excused = excusing(),
): Outage[] {
  // A push takes effect when maintenance mode ends.
  if (command.type === "push" && document.maintenance) {
    return outagesOf({ ...document, maintenance: false }, command, excused);
  }
  // The target repeats a failed test of its prerequisites before a planned move, which then decides.
  const isRetested = command.type === "standby" || command.type === "move";
  const excuses: Excuse = (code, node, group) =>
    isRetested && code === "unready" || excused(code, node, group);
  const [present, next] = [new Survey(document), new Survey(applied(document, command))];
  // The groups have already lost an unreachable node, and fencing it may be what lets them fail over.
  if (command.type === "fence" && !present.isOnline(command.node)) return [];
  const before = Aftermath.settled(present);
  const after = command.type === "fence"
    ? Aftermath.settled(next, excuses, { kind: "node", node: command.node })
    : Aftermath.settled(next, excuses);
  const remaining = new Map(next.document.groups.map((group) => [group.name, group]));
  const outages = document.groups.flatMap((group) => {
    const later = remaining.get(group.name);
    if (later === undefined) return [];
    const isAtStake = !isStoppedByOperator(group) && before.serves(group) &&
      (!document.maintenance || present.isServing(group)) && !followsPrimary(group, command);
    return isAtStake && !after.serves(later)
      ? [{ group: group.instanceOf ?? group.name, reason: after.reason(later) }]
      : [];
  });
  return [...new Map(outages.map((each) => [each.group, each])).values()];
}

/** The cluster core refuses standby mode for the node of a primary, with advice of its own. */
function followsPrimary({ owner, checks = [] }: GroupStatus, command: Intervention): boolean {
  return command.type === "standby" && owner === command.node &&
    checks.some(({ expect, weight }) => expect === "one" && weight === undefined);
}

/** The document at the moment when the command has been accepted, and no group has reacted yet. */
function applied(document: StatusDocument, command: Intervention): StatusDocument {
  const withGroups = (change: (group: GroupStatus) => GroupStatus) => ({
    ...document,
    groups: document.groups.map(change),
  });
  switch (command.type) {
    case "standby":
      return withGroups((group) =>
        without(group, command.node, "standby", "would be in standby mode")
      );
    case "move":
      return withGroups((group) => group.name === command.group ? moved(group, command.to) : group);
    case "shutdown":
      return {
        ...withGroups((group) => without(group, command.node, "stopping", "would be shut down")),
        nodes: document.nodes.map((node) =>
          node.name === command.node ? { ...node, stopping: true } : node
        ),
      };
    case "fence":
      return withGroups((group) => without(group, command.node, "unreachable", "would be off"));
    case "start":
      return withGroups((group) => {
        const { why: _why, ...started } = group;
        return groupsNamed([group], command.group).length > 0 ? started : group;
      });
    case "disconnect": {
      const survey = new Survey(document);
      const volume = document.volumes.find(({ name }) => name === command.volume);
      const user = volume && survey.groupOf(volume);
      // An active node without an up-to-date replica of its own reads from its peer.
      return withGroups((group) =>
        group === user && !survey.isInSync(volume!, group.owner ?? "")
          ? { ...group, state: "stopping" }
          : group
      );
    }
    case "push":
      return { ...document, groups: pushedGroups(document, command.config) };
    case "maintenance-off":
      return { ...document, maintenance: false };
  }
}

/** A group that is not running loses nothing by a move, and neither does one that stays on its node. */
function moved(group: GroupStatus, to: string | undefined): GroupStatus {
  const targets = (group.candidates ?? [])
    .filter(({ node }) => node !== group.owner && node === (to ?? node));
  return group.state === "running" && targets.length > 0
    ? { ...group, state: "stopping", candidates: targets }
    : group;
}

/** The groups that have no node, but would run on `node` if it left standby mode. */
export function groupsThatNeed(document: StatusDocument, node: string): GroupStatus[] {
  // A start may succeed against these predictions, and is therefore awaited.
  const excuses = excusing("check-pending", "unready", "difference");
  const now = Aftermath.settled(new Survey(document), excuses);
  // The checks of the node are not consulted, because they may test an instance that standby has stopped.
  const groups = document.groups.map((group) => ({
    ...group,
    candidates: (group.candidates ?? []).map((each) =>
      each.node === node && group.failed?.[node] === undefined ? { ...each, against: null } : each
    ),
  }));
  const later = Aftermath.settled(new Survey({ ...document, groups }), excuses);
  return document.groups.filter((group, index) =>
    !now.serves(group) && later.nodeOf(groups[index]!) === node
  );
}

function without(
  group: GroupStatus,
  node: string,
  code: "standby" | "stopping" | "unreachable",
  against: string,
): GroupStatus {
  const candidates = (group.candidates ?? []).map((each) =>
    each.node === node ? { ...each, against, objection: { code } } : each
  );
  return { ...group, candidates };
}

/** Describes outages, as a clause without a full stop. */
export function outageText(outages: readonly Outage[], verb = "would be"): string {
  const named = outages.slice(0, MAX_NAMED)
    .map(({ group, reason }) => `group ${group} ${verb} left without a node (${reason})`);
  const more = outages.length - named.length;
  return [...named, ...more > 0 ? [`so ${verb} ${more} more`] : []].join(", and ");
}

/** The message with which a command is refused. */
export function refusalText(outages: readonly Outage[], command: Intervention): string {
  return `nothing was changed, because ${outageText(outages)}. Remove the cause and repeat the ` +
    `command. ${overrideText(command)}`;
}

/** Refuses a shutdown while locks are blocked. Its time limit would end it with GFS2 still mounted. */
export function whyNoUnmount(document: StatusDocument, isForAll: boolean): string | null {
  const blocked = new Survey(document).reports("locks-blocked")
    .find(({ node }) => isForAll || node === document.node);
  if (blocked === undefined) return null;
  return `nothing was changed, because GFS2 cannot be unmounted while its locks are blocked on ` +
    `${blocked.node}. Run "bascule health" for the remedies. To accept a reset by the watchdog, ` +
    "repeat the command with --force";
}

/** Tells how to run a command in spite of its forecast. */
export function overrideText(command: Intervention): string {
  const accept = (words: string) => `To accept an outage, run "bascule ${words} --force"`;
  switch (command.type) {
    case "standby":
    case "fence":
      return accept(`${command.type} ${command.node}`);
    case "move":
      return accept(["move", command.group, command.to].filter(Boolean).join(" "));
    case "shutdown":
      return `${accept("shutdown")} on ${command.node}`;
    case "start":
      return accept(`start ${command.group}`);
    case "disconnect":
      return accept(`volume disconnect ${command.volume}`);
    case "push":
      return accept("config push");
    case "maintenance-off":
      return `${accept("maintenance off")}, after you have verified that no unreachable node ` +
        "is running a service";
  }
}

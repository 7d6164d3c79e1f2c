/** Each node with the groups that it runs, and the state of each resource. */
import { showsDetails } from "./problems.ts";
import { count } from "../../../base/format.ts";
import type { ClusterHealth, Readiness } from "../../health_types.ts";
import { type LinkState, linkStates, linksText } from "../../health/link_states.ts";
import { Survey } from "../../health/survey.ts";
import type { GroupOutage } from "../../incidents/group_outages.ts";
import type { GroupStatus, NodeStatus } from "../../types.ts";
import { type Child, type Element, element } from "../tree.ts";
import { type Dashboard, groupStates, nodeState, resourcesOn, toneOf } from "./model.ts";
import { badge, momentText, quiet, section, spanText } from "./parts.ts";
import { endpointPhrases } from "../../endpoints/wording.ts";
import { evidenceLines, hasOnlyStarted } from "../../health/evidence_lines.ts";
import { rehearsedLines } from "../../rehearsal_status.ts";

/** The diagnosis of the cluster, which all items share. */
interface Diagnosis {
  readonly health: ClusterHealth;
  readonly survey: Survey;
  readonly links: ReadonlyMap<string, readonly LinkState[]>;
  readonly groups: ReadonlyMap<string, string>;
  /** The outages in which a group moved, oldest first. */
  readonly moves: readonly GroupOutage[];
}

/** The section. Groups that have no active node come first. */
export function groupsByNode(
  dashboard: Dashboard,
  health: ClusterHealth,
  outages: readonly GroupOutage[] = [],
): Element {
  const survey = new Survey(dashboard.document);
  const moves = outages.filter(({ move }) => move !== undefined);
  const links = linkStates(survey);
  const diagnosis = { health, survey, links, groups: groupStates(dashboard), moves };
  const { nodes, groups } = dashboard.document;
  const placeless = groups.filter(({ owner }) => !nodes.some(({ name }) => name === owner));
  return section(
    "groups",
    "Groups by node",
    placeless.length > 0 && element(
      "article",
      { "data-key": "" },
      element("h3", {}, "No active node"),
      ...placeless.map((group) => groupItem(dashboard, diagnosis, group, null)),
    ),
    ...nodes.map((node) => nodeItem(dashboard, diagnosis, node)),
  );
}

function nodeItem(dashboard: Dashboard, diagnosis: Diagnosis, node: NodeStatus): Element {
  const groups = dashboard.document.groups.flatMap((group) => {
    const states = resourcesOn(dashboard, node, group);
    if (group.owner === node.name) return [groupItem(dashboard, diagnosis, group, states)];
    return states === null ? [] : [remainsItem(group, states)];
  });
  const facts = nodeFacts(node, diagnosis.links.get(node.name)!);
  const state = nodeState(diagnosis.survey, node);
  return element(
    "article",
    { "data-key": node.name },
    element(
      "h3",
      {},
      nodeTitle(dashboard, node),
      " ",
      badge(
        state === "not heard" ? `${state} by ${dashboard.document.node}` : state,
        toneOf(state),
      ),
      element("span", { class: "quiet" }, ` ${facts.join(", ")}`),
    ),
    ...groups,
  );
}

/** The name of another node leads to its page, which shows the cluster as that node sees it. */
function nodeTitle({ document, port }: Dashboard, { name, links }: NodeStatus): Child {
  const hosts = links.filter(({ up }) => up).map(({ address }) =>
    /^udp:\/\/(.+):\d+$/.exec(address)
  );
  const host = hosts.find(Boolean)?.[1];
  if (port === null || host === undefined || name === document.node) return name;
  return element("a", { href: `http://${host}:${port}/` }, name);
}

function nodeFacts(
  { name, state, role, reach = {}, checks = {}, heardAgo }: NodeStatus,
  links: readonly LinkState[],
): string[] {
  const facts = role === "witness" && name !== role ? [role] : [];
  if (state === "offline") {
    const last = heardAgo == null ? null : `last heartbeat ${spanText(heardAgo)} ago`;
    return [...facts, last ?? "no heartbeat received"];
  }
  facts.push(linksText(links, true));
  for (const [check, passes] of Object.entries(checks)) {
    facts.push(`check ${check} ${passes ? "passes" : "fails"}`);
  }
  const targets = Object.values(reach);
  if (targets.length === 0) return facts;
  const reached = targets.filter(Boolean).length;
  return [...facts, `${reached} of ${count(targets.length, "ping target")} reachable`];
}

function groupItem(
  { document, now }: Dashboard,
  { health, groups, moves }: Diagnosis,
  group: GroupStatus,
  states: readonly string[] | null,
): Element {
  const { name, owner, reason } = group;
  const state = groups.get(name)!;
  const readiness = health.failover.find((each) => each.group === name);
  const move = moves.findLast((each) => each.group === name);
  const tone = owner === null && state === "stopped" ? "error" : toneOf(state);
  // A group is running only while all its resources have been started.
  const isStopped = owner === null && state !== "unknown";
  const assumed = isStopped ? "stopped" : state === "running" ? "started" : "unknown";
  // The last check of a resource is older than the loss of the lease.
  const shown = (its: string) => state === "frozen" && toneOf(its) === "good" ? state : its;
  return element(
    "div",
    { class: `group ${tone}`, "data-key": name },
    element("h4", {}, `${name} `, badge(state, tone)),
    group.state !== "running" && !showsDetails(health, name) && reason !== undefined &&
      element("p", {}, reason),
    resourceList(group, (states ?? group.resources.map(() => assumed)).map(shown)),
    state === "running" && readiness !== undefined && readinessLine(group, readiness),
    readiness?.without !== undefined && quiet(`Would fail over without ${readiness.without}`),
    ...(readiness ? [...evidenceLines(document, readiness), ...rehearsedLines(readiness)] : []).map(
      (line) => quiet(line),
    ),
    move && quiet(moveText(move, now)),
    ...(group.endpoint ? endpointPhrases(group.endpoint, 0) : []).map((phrase) =>
      quiet(phrase[0]!.toUpperCase() + phrase.slice(1))
    ),
  );
}

function moveText({ move, from, to, end }: GroupOutage, now: number): string {
  return `Last ${move} at ${momentText(new Date(end!), now)}, from ${from} to ${to}`;
}

function readinessLine(group: GroupStatus, readiness: Readiness): Element {
  const { ready, reason, doubt, untested } = readiness;
  const line = (tone: string, text: string) => element("p", { class: `readiness ${tone}` }, text);
  if (!ready) return line("warning", `Cannot fail over: ${reason}`);
  if (doubt) return line("warning", `Might not work after a failover: ${doubt}`);
  if (untested) return line("warning", "Failover is untested");
  if (hasOnlyStarted(group, readiness)) {
    return line("warning", "Can fail over, but the service has only started on the other node");
  }
  const { instanceOf } = group;
  return line("good", instanceOf === undefined ? "Can fail over now" : "Also runs on another node");
}

/** Resources that are not stopped on a node that is not the group's active node. */
function remainsItem(group: GroupStatus, states: readonly string[]): Element {
  return element(
    "div",
    { class: "group warning", "data-key": group.name },
    element("h4", {}, `${group.name} `, badge("not active on this node", "warning")),
    resourceList(group, states),
  );
}

function resourceList({ resources }: GroupStatus, states: readonly string[]): Element {
  const items = resources.map(({ id }, index) => {
    const state = states[index]!;
    return element(
      "li",
      { class: state === "started" ? "plain" : toneOf(state) },
      element("span", {}, id),
      " ",
      element("b", {}, state),
    );
  });
  return element("ul", { class: "resources" }, ...items);
}

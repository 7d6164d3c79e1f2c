/** Each node with the groups that it runs, and the state of each resource. */
import { showsDetails } from "./problems.ts";
import { count } from "../../../base/format.ts";
import type { ClusterHealth, Readiness } from "../../health_types.ts";
import { sharedLinks } from "../../shared_links.ts";
import type { GroupStatus, NodeStatus } from "../../types.ts";
import { type Child, type Element, element } from "../tree.ts";
import { type Dashboard, resourcesOn, toneOf } from "./model.ts";
import { ago, badge, momentText, quiet, section, spanText } from "./parts.ts";
import { endpointPhrases } from "../../endpoints/wording.ts";
import { evidenceLines } from "../../health/evidence_lines.ts";
import { rehearsedLines } from "../../rehearsal_status.ts";

/** The section. Groups that have no active node come first. */
export function groupsByNode(dashboard: Dashboard, health: ClusterHealth): Element {
  const { nodes, groups } = dashboard.document;
  const placeless = groups.filter(({ owner }) => !nodes.some(({ name }) => name === owner));
  return section(
    "groups",
    "Groups by node",
    placeless.length > 0 && element(
      "article",
      { "data-key": "" },
      element("h3", {}, "No active node"),
      ...placeless.map((group) => groupItem(dashboard, health, group, null)),
    ),
    ...nodes.map((node) => nodeItem(dashboard, health, node)),
  );
}

function nodeItem(dashboard: Dashboard, health: ClusterHealth, node: NodeStatus): Element {
  const groups = dashboard.document.groups.flatMap((group) => {
    const states = resourcesOn(dashboard, node, group);
    if (group.owner === node.name) return [groupItem(dashboard, health, group, states)];
    return states === null ? [] : [remainsItem(group, states)];
  });
  const facts = nodeFacts({ ...node, links: sharedLinks(dashboard.document, node) });
  return element(
    "article",
    { "data-key": node.name },
    element(
      "h3",
      {},
      nodeTitle(dashboard, node),
      " ",
      badge(node.state, toneOf(node.state)),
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
  { name, state, role, links, reach = {}, checks = {}, heardAgo }: NodeStatus,
): string[] {
  const facts = role === "witness" && name !== role ? [role] : [];
  if (state === "offline") {
    const last = heardAgo == null ? null : `last heartbeat ${spanText(heardAgo)} ago`;
    return [...facts, last ?? "no heartbeat received"];
  }
  facts.push(`${links.filter(({ up }) => up).length} of ${count(links.length, "link")} up`);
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
  health: ClusterHealth,
  group: GroupStatus,
  states: readonly string[] | null,
): Element {
  const { name, owner, reason } = group;
  // Only the active node has this state. The others learn it from that node's findings.
  const state = health.problems.some(({ id }) => id === `group-frozen:${name}`)
    ? "frozen"
    : group.state;
  const readiness = health.failover.find((each) => each.group === name);
  const move = document.failovers?.recent.find((each) => each.group === name);
  const tone = owner === null && state === "stopped" ? "error" : toneOf(state);
  // A group is running only while all its resources have been started.
  const assumed = owner === null ? "stopped" : state === "running" ? "started" : "unknown";
  // The last check of a resource is older than the loss of the lease.
  const shown = (its: string) => state === "frozen" && toneOf(its) === "good" ? state : its;
  return element(
    "div",
    { class: `group ${tone}`, "data-key": name },
    element("h4", {}, `${name} `, badge(state, tone)),
    state !== "running" && !showsDetails(health, name) && reason !== undefined &&
      element("p", {}, reason),
    resourceList(group, (states ?? group.resources.map(() => assumed)).map(shown)),
    state === "running" && readiness !== undefined && readinessLine(group, readiness),
    readiness?.without !== undefined && quiet(`Would fail over without ${readiness.without}`),
    ...(readiness ? [...evidenceLines(document, readiness), ...rehearsedLines(readiness)] : []).map(
      (line) => quiet(line),
    ),
    move && quiet(`Last ${move.kind} ${ago(move.at, now)}, from ${move.from} to ${move.to}`),
    ...(group.endpoint
      ? endpointPhrases(group.endpoint, 5, (at) => momentText(new Date(at), now))
      : []).map((phrase) => quiet(phrase[0]!.toUpperCase() + phrase.slice(1))),
  );
}

function readinessLine({ instanceOf }: GroupStatus, readiness: Readiness): Element {
  const { ready, reason, doubt, untested } = readiness;
  const line = (tone: string, text: string) => element("p", { class: `readiness ${tone}` }, text);
  if (!ready) return line("warning", `Cannot fail over: ${reason}`);
  if (doubt) return line("warning", `Might not work after a failover: ${doubt}`);
  if (untested) return line("warning", "Failover is untested");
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

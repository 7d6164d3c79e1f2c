/**
 * The diagram of the cluster. The nodes are in a row. Each heartbeat network is a line below them,
 * to which every node has one connection, and replication is an arrow above them.
 */
import { count, formatMilliseconds } from "../../../base/format.ts";
import { type LinkState, linkStates } from "../../health/link_states.ts";
import { Survey } from "../../health/survey.ts";
import type { LinkStatus, NodeStatus } from "../../types.ts";
import { type Child, type Element, element } from "../tree.ts";
import {
  type Dashboard,
  groupStates,
  nodeState,
  type Replication,
  type Tone,
  toneOf,
} from "./model.ts";

/** Sizes in the units of the drawing, which are about one pixel on a phone. */
const BOX = { width: 108, height: 66 };
const COLUMN = 124;
const ARROW_ROW = 34;
const NETWORK_ROW = 36;
/** The number of letters that fit into a box. */
const LETTERS = 11;
const BY_GRAVITY: readonly Tone[] = ["error", "warning", "plain", "good"];

interface Arrow {
  readonly from: number;
  readonly to: number;
  readonly label: string;
  readonly worst: Replication;
}

/** Draws the diagram. Everything in it is also available as text in other sections. */
export function picture(dashboard: Dashboard, replications: readonly Replication[]): Element {
  const { nodes } = dashboard.document;
  const survey = new Survey(dashboard.document);
  const links = linkStates(survey);
  const states = groupStates(dashboard);
  const arrows = arrowsOf(nodes, replications);
  const top = arrows.length * ARROW_ROW + (arrows.length > 0 ? 14 : 2);
  const networks = Math.max(0, ...nodes.map(({ links }) => links.length));
  const observer = `as measured by ${shortened(dashboard.document.node)}`;
  const width = nodes.length * COLUMN;
  const height = top + BOX.height + networks * NETWORK_ROW + 18;
  return shape(
    "svg",
    {
      viewBox: `0 0 ${width} ${height}`,
      class: `nodes-${nodes.length}`,
      role: "img",
      "aria-label": "Diagram of the nodes, their heartbeat links and the replication",
    },
    ...Array.from({ length: networks }, (_, link) => network(nodes, links, link, top + BOX.height)),
    networks > 0 && shape("text", { x: 4, y: height - 6, class: "caption observer" }, observer),
    ...arrows.map((arrow, row) => arrowShape(arrow, row, arrows.length, top)),
    ...nodes.map((node, column) => nodeBox(survey, states, node, middleOf(column), top)),
  );
}

/** Volumes that are replicated in the same direction share an arrow, which shows the worst state. */
function arrowsOf(nodes: readonly NodeStatus[], replications: readonly Replication[]): Arrow[] {
  const column = (node: string) => nodes.findIndex(({ name }) => name === node);
  const single = replications.flatMap((replication) => {
    const from = replication.primary ?? replication.nodes[0]!;
    return replication.nodes.filter((node) => node !== from)
      .map((to) => ({ from: column(from), to: column(to), replication }));
  });
  return [...Map.groupBy(single, ({ from, to }) => `${from} ${to}`).values()].map((same) => {
    const all = same.map(({ replication }) => replication)
      .sort((one, other) => BY_GRAVITY.indexOf(one.tone) - BY_GRAVITY.indexOf(other.tone));
    const worst = all[0]!;
    const alike = all.filter(({ state }) => state === worst.state).length;
    const what = alike === 1 ? shortened(worst.volume.name) : count(alike, "volume");
    return { ...same[0]!, label: `${what}: ${worst.state}`, worst };
  });
}

function arrowShape(arrow: Arrow, row: number, rows: number, top: number): Element {
  const { label, worst: { tone, connected, primary } } = arrow;
  const way = Math.sign(arrow.to - arrow.from);
  // Each arrow is wider than the one below it, so that they do not cross.
  const spread = way * (row - (rows - 1) / 2) * Math.min(28, 80 / rows);
  const [from, to] = [middleOf(arrow.from) - spread, middleOf(arrow.to) + spread];
  const y = top - 26 - row * ARROW_ROW;
  const end = primary === null ? top : top - 10;
  const line = `M${from} ${top}V${y + 10}q0 -10 ${10 * way} -10H${to - 10 * way}` +
    `q${10 * way} 0 ${10 * way} 10V${end}`;
  return shape(
    "g",
    { class: `replication ${tone}${connected ? "" : " broken"}` },
    shape("path", { d: line, class: "line" }),
    primary !== null && shape("path", { d: `M${to - 7} ${top - 12}h14l-7 12z`, class: "head" }),
    shape("text", { x: (from + to) / 2, y: y - 8 }, label),
  );
}

function nodeBox(
  survey: Survey,
  groupStates: ReadonlyMap<string, string>,
  node: NodeStatus,
  x: number,
  y: number,
): Element {
  const { name, role } = node;
  const state = nodeState(survey, node);
  const isSilent = node.state === "offline";
  const owned = survey.document.groups.filter(({ owner }) => owner === name);
  const isActive = !isSilent && owned.length > 0;
  const troubles = owned.map((it) => groupStates.get(it.name)!).filter((it) => it !== "running");
  const trouble = troubles.find((it) => toneOf(it) === "error") ?? troubles[0];
  const tone = toneOf(isActive ? trouble ?? state : state);
  const usual = role === "witness" ? "votes only" : isActive ? trouble ?? "ACTIVE" : "passive";
  const groups = owned.length === 1 ? shortened(owned[0]!.name) : count(owned.length, "group");
  const observer = state === "not heard" && `by ${shortened(survey.document.node)}`;
  const third = isActive ? groups : observer;
  const middle = y + (third ? 0 : 8);
  return shape(
    "g",
    { class: `node ${tone}${isActive ? " active" : ""}${isSilent ? " broken" : ""}` },
    shape("title", {}, name),
    shape("rect", { x: x - BOX.width / 2, y, ...BOX, rx: 9 }),
    shape("text", { x, y: middle + 23, class: "name" }, shortened(name)),
    shape("text", { x, y: middle + 40, class: "role" }, state === "online" ? usual : state),
    third && shape("text", { x, y: middle + 56 }, third),
  );
}

function network(
  nodes: readonly NodeStatus[],
  states: ReadonlyMap<string, readonly LinkState[]>,
  index: number,
  top: number,
): Element {
  const y = top + (index + 1) * NETWORK_ROW;
  const connections = nodes.flatMap((node, column) => {
    const { links } = node;
    const link = links[index];
    // Later networks connect further left, so that no line crosses a label.
    const x = middleOf(column) - BOX.width / 2 + 12 + (links.length - 1 - index) * 14;
    if (link === undefined) return [];
    return [connection(link, lookOf(link, states.get(node.name)![index]!), x, top, y)];
  });
  return shape(
    "g",
    {},
    shape("path", { d: `M4 ${y}H${nodes.length * COLUMN - 4}`, class: "network" }),
    shape("text", { x: nodes.length * COLUMN - 4, y: y + 12, class: "caption" }, `link ${index}`),
    ...connections,
  );
}

/** The classes and the label of a connection. */
type Look = readonly [classes: string, label: string];

function lookOf(
  { narrow, frequentLoss: loss = 0, roundTripMs, up }: LinkStatus,
  state: LinkState,
): Look {
  if (state === "unmeasured") return ["plain", "not measured"];
  if (state === "unknown") return ["plain broken", "unknown"];
  if (state === "down") return ["error broken", "down"];
  // The measurements of the answering node show the fault of its own link.
  if (!up) return ["good", "up"];
  const isLossy = loss >= 0.01;
  const trip = roundTripMs === undefined ? "up" : formatMilliseconds(roundTripMs);
  const fault = narrow ? "MTU mismatch" : isLossy ? `${Math.round(100 * loss)} % loss` : null;
  return fault === null ? ["good", trip] : ["warning", fault];
}

function connection({ address }: LinkStatus, look: Look, x: number, top: number, y: number) {
  const [classes, label] = look;
  return shape(
    "g",
    { class: `link ${classes}` },
    shape("title", {}, address),
    shape("path", { d: `M${x} ${top}V${y}`, class: "line" }),
    shape("circle", { cx: x, cy: y, r: 4 }),
    shape("text", { x: x + 7, y: y - 7 }, label),
  );
}

function middleOf(column: number): number {
  return (column + 0.5) * COLUMN;
}

function shortened(name: string): string {
  // Shorten the middle, because host names often differ only at the end.
  return name.length <= LETTERS ? name : `${name.slice(0, LETTERS - 5)}…${name.slice(-4)}`;
}

function shape(
  tag: string,
  attributes: Readonly<Record<string, string | number>>,
  ...children: readonly Child[]
): Element {
  const texts = Object.entries(attributes).map(([name, value]) => [name, String(value)]);
  return element(tag, Object.fromEntries(texts), ...children);
}

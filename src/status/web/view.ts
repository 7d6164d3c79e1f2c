/**
 * The content of the status page: the warnings, then the groups, volumes, nodes and recent events.
 *
 * @module
 */

import type { WalkProgress } from "../../volume/types.ts";
import { count, formatBytes, formatDuration, formatFacts } from "../amounts.ts";
import { eventText } from "../event_text.ts";
import type { JournalEntry } from "../journal_entries.ts";
import type { GroupStatus, NodeStatus, StatusDocument, VolumeStatus } from "../types.ts";
import type { Warning } from "../warning.ts";
import { warningsOf } from "../warnings.ts";
import type { Snapshot } from "./messages.ts";
import { type Element, element, type Tree } from "./tree.ts";

/** In milliseconds: what is older has a date. */
const DAY = 86_400_000;

/** How something is: it decides the colour, which never says anything alone. */
type Tone = "good" | "warning" | "error" | "plain";

/** The page's changing part. `port`: where the other nodes answer; null: only on themselves. */
export function viewOf({ document, events }: Snapshot, port: number | null, now: number): Element {
  const warnings = warningsOf(document);
  return element(
    "main",
    {},
    header(document, now),
    verdict(warnings),
    section("Groups", document.groups.map((group) => groupCard(group, document))),
    section("Volumes", document.volumes.map((volume) => volumeCard(volume, document.node))),
    section("Nodes", [
      element(
        "article",
        {},
        element(
          "ul",
          { class: "rows" },
          ...document.nodes.map((node) => nodeRow(node, document.node, port)),
        ),
      ),
    ]),
    section(`Recent events on ${document.node}`, [decisions(events, now)]),
  );
}

/** For the tab of the browser. */
export function titleOf({ document }: Snapshot): string {
  const troubles = warningsOf(document).filter(({ level }) => level !== "note").length;
  return troubles === 0 ? `${document.cluster}: healthy` : `(${troubles}) ${document.cluster}`;
}

function header({ cluster, node, quorum }: StatusDocument, now: number): Element {
  const { have, votes, expected } = quorum;
  return element(
    "header",
    {},
    element("h1", {}, cluster),
    element(
      "p",
      {},
      `Reported by ${node}: ${have ? "quorum" : "no quorum"}, ${votes} of ${expected} votes, ` +
        "at ",
      time(new Date(now)),
    ),
  );
}

function verdict(warnings: readonly Warning[]): Element {
  const troubles = warnings.filter(({ level }) => level !== "note");
  const worst: Tone = troubles.some(({ level }) => level === "error")
    ? "error"
    : troubles.length > 0
    ? "warning"
    : "good";
  const title = worst === "good"
    ? "The cluster is healthy"
    : `${count(troubles.length, "problem")} found`;
  const lines = warnings.map(({ level, text }): Element => element("li", { class: level }, text));
  const list: Tree[] = lines.length === 0 ? [] : [element("ul", {}, ...lines)];
  return element("section", { class: `verdict ${worst}` }, element("h2", {}, title), ...list);
}

function section(title: string, cards: readonly Element[]): Element {
  const none: Element = element("p", { class: "quiet" }, "none");
  return element("section", {}, element("h2", {}, title), ...(cards.length === 0 ? [none] : cards));
}

function badge(text: string, tone: Tone): Element {
  return element("b", { class: `badge ${tone}` }, text);
}

function card(title: readonly Tree[], ...rest: readonly Tree[]): Element {
  return element("article", {}, element("h3", {}, ...title), ...rest);
}

function groupCard(group: GroupStatus, { node: here, quorum }: StatusDocument): Element {
  const { name, owner, state, reason, why, resources, candidates = [] } = group;
  const tone = state === "running"
    ? "good"
    : ["taking", "starting", "stopping"].includes(state)
    ? "warning"
    : "error";
  const where = owner === null ? [] : [` on ${owner}`];
  const unusual = owner === here && state === "running" ? "running" : "";
  const chips = resources.map(({ id, state: its }): Element => {
    const shown = its === unusual || owner !== here ? id : `${id} ${its}`;
    const bad = its === "failed" || its === "unclean";
    return element("li", bad ? { class: "error" } : {}, shown);
  });
  const able = quorum.have ? "can take over" : "cannot take over without quorum";
  const others = candidates.filter(({ node }) => node !== owner).map(({ node, against }) =>
    against === null ? `${node} ${able}` : `${node}: ${against}`
  );
  return card(
    [name, " ", badge(state, tone), ...where],
    // That its owner serves it stands above.
    ...(reason === undefined || why?.rule === "serving" ? [] : [element("p", {}, reason)]),
    element("ul", { class: "chips" }, ...chips),
    ...others.map((text): Element => element("p", { class: "quiet" }, text)),
  );
}

function volumeCard(volume: VolumeStatus, here: string): Element {
  const { name, size, role, peers, upToDate, frozen, connection } = volume;
  const own = role === "Unknown"
    ? []
    : [{ node: here, disk: volume.disk as string, outOfSyncBytes: 0 }];
  const replicas = [...own, ...peers];
  const rows = replicas.map((replica): Element => {
    const whole = upToDate.includes(replica.node);
    const missing = replica.outOfSyncBytes === 0
      ? ""
      : `, ${formatBytes(replica.outOfSyncBytes)} out of sync`;
    const disk = replica.disk === "DUnknown" ? "state unknown" : replica.disk;
    const is = replica.node === here && role !== "Unknown" ? `${role}, ` : "";
    return element(
      "li",
      {},
      `${replica.node} `,
      badge(whole ? "in sync" : "out of sync", whole ? "good" : "warning"),
      element("span", { class: "quiet" }, ` ${is}${disk}${missing}`),
    );
  });
  const walks = peers.flatMap(({ node, resync, verify }) => [
    ...(resync
      ? walk(`resync ${connection === "SyncTarget" ? "from" : "to"} ${node}`, resync)
      : []),
    ...(verify ? walk(`verify with ${node}`, verify) : []),
  ]);
  const head: Tree[] = [name, ...(frozen ? [" ", badge("I/O frozen", "error")] : [])];
  if (size !== undefined) head.push(element("span", { class: "quiet" }, ` ${formatBytes(size)}`));
  return card(head, element("ul", { class: "rows" }, ...rows), ...walks);
}

function walk(what: string, { doneBytes, totalBytes, bytesPerSecond }: WalkProgress): Element[] {
  const share = totalBytes === 0 ? 1 : Math.min(1, doneBytes / totalBytes);
  const left = bytesPerSecond > 0
    ? `, ${formatBytes(bytesPerSecond)}/s, ` +
      `${formatDuration(1000 * Math.max(0, totalBytes - doneBytes) / bytesPerSecond)} left`
    : "";
  const text = `${what}: ${Math.floor(100 * share)} %, ${formatBytes(doneBytes)} of ` +
    `${formatBytes(totalBytes)}${left}`;
  return [
    element("p", {}, text, element("progress", { value: share.toFixed(3), "aria-label": what })),
  ];
}

function nodeRow(node: NodeStatus, here: string, port: number | null): Element {
  const { name, state, role, links, reach = {}, heardAgo } = node;
  const tone = state === "online" ? "good" : state === "offline" ? "error" : "warning";
  const up = links.filter((link) => link.up);
  const targets = Object.values(reach);
  const facts = [
    ...(role === "witness" ? ["witness"] : []),
    state !== "offline"
      ? `${up.length} of ${count(links.length, "link")} up`
      : heardAgo == null
      ? "no heartbeat received"
      : `last heartbeat ${formatDuration(heardAgo)} ago`,
    ...(state === "offline" || targets.length === 0 ? [] : [
      `${targets.filter((answers) => answers).length} of ${targets.length} ping targets ` +
      "reachable",
    ]),
  ];
  // The page of another node sees the cluster for itself.
  const host = /^udp:\/\/(.+):\d+$/.exec(up[0]?.address ?? "")?.[1];
  const title: Tree = port === null || host === undefined || name === here
    ? name
    : element("a", { href: `http://${host}:${port}/` }, name);
  return element(
    "li",
    {},
    title,
    " ",
    badge(state, tone),
    element("span", { class: "quiet" }, ` ${facts.join(", ")}`),
  );
}

function decisions(events: readonly JournalEntry[], now: number): Element {
  const lines = events.toReversed().map((event): Element => {
    const { time: at, level, group, text, rule, known } = event;
    const when = new Date(at);
    const age = Math.max(0, now - when.getTime());
    const ago = age < DAY ? `, ${formatDuration(age)} ago` : ` on ${when.toDateString()}`;
    const facts = group === undefined ? "" : formatFacts(known);
    return element(
      "li",
      {},
      element("p", { class: "quiet" }, time(when), `${ago}: ${rule}`),
      element(
        "p",
        level === "info" ? {} : { class: level },
        eventText({ group, text }),
      ),
      ...(facts === "" ? [] : [element("p", { class: "quiet" }, facts)]),
    );
  });
  return element("ol", { class: "journal" }, ...lines);
}

/** On the clock of the node, as in its log. */
function time(at: Date): Element {
  const two = (value: number) => String(value).padStart(2, "0");
  const text = [at.getHours(), at.getMinutes(), at.getSeconds()].map(two).join(":");
  return element("time", { datetime: at.toISOString() }, text);
}

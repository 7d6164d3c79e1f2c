/**
 * The content of the dashboard. It is built on the agent as a tree of elements, so that it is
 * complete without JavaScript and the browser never interprets text as markup.
 *
 * - `model.ts` combines the status document with the reports of the other nodes.
 * - `recorder.ts` accumulates the agent's snapshots, and `history.ts` the values for the graphs.
 * - `problems.ts`, `picture.ts`, `volumes.ts`, `groups.ts`, `graphs.ts` and `timeline.ts` each
 *   build one part of the page from the elements in `parts.ts`.
 *
 * @module
 */
import { reportedHealth } from "../../health/health.ts";
import { groupOutages } from "../../incidents/group_outages.ts";
import { type Element, element } from "../tree.ts";
import { graphs } from "./graphs.ts";
import { groupsByNode } from "./groups.ts";
import { type Dashboard, replicationOf } from "./model.ts";
import { clockText, section } from "./parts.ts";
import { picture } from "./picture.ts";
import { alarmsOf, noticeList, problemList, verdictBand } from "./problems.ts";
import { timeline } from "./timeline.ts";
import { volumeItem } from "./volumes.ts";

/** The changing parts of the page. */
export interface View {
  /** The title of the browser's tab. */
  readonly title: string;
  readonly view: Element;
}

/** Builds the page's title and its `main` element. */
export function viewOf(dashboard: Dashboard): View {
  const { document, series, now } = dashboard;
  const health = reportedHealth(document);
  const replications = document.volumes.map((volume) => replicationOf(dashboard, volume));
  const outages = groupOutages(document, dashboard.log, now);
  const alarms = alarmsOf(health).length;
  const view = element(
    "main",
    {},
    verdictBand(dashboard, health),
    problemList(health, now),
    element(
      "div",
      { id: "state" },
      section(
        "cluster",
        "Nodes and replication",
        picture(dashboard, replications),
        ...replications.map((replication) => volumeItem(dashboard, replication)),
      ),
      groupsByNode(dashboard, health, outages),
      replications.length > 0 && graphs(series),
      noticeList(health, now),
    ),
    timeline(dashboard, outages),
  );
  const title = `${alarms === 0 ? "" : `(${alarms}) `}${document.cluster}: ${health.verdict}`;
  return { title, view };
}

/** Builds the page that has every incident. It does not change while it is being read. */
export function wholeTimeline(dashboard: Dashboard): View {
  const { document, log, now } = dashboard;
  const title = `${document.cluster}: all outages and events`;
  const view = element(
    "main",
    { class: "archive" },
    element("h1", {}, title),
    element(
      "p",
      {},
      `Reported by ${document.node} at ${clockText(new Date(now))}. This page is not updated. `,
      element("a", { href: "." }, "Show the present state"),
    ),
    timeline(dashboard, groupOutages(document, log, now), Infinity),
  );
  return { title, view };
}

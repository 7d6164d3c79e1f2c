/** How the events of all nodes become the entries of the timeline. */
import assert from "node:assert/strict";
import fc from "fast-check";
import { RULES } from "../../src/explanations/rules.ts";
import { groupOutages } from "../../src/status/incidents/group_outages.ts";
import { incidentsOf } from "../../src/status/incidents/incidents.ts";
import type { LogSource, MergedEvent } from "../../src/status/timeline/types.ts";
import type { StatusDocument } from "../../src/status/types.ts";
import { Recorder } from "../../src/status/web/dashboard/recorder.ts";
import { viewOf, wholeTimeline } from "../../src/status/web/dashboard/view.ts";
import { type Element, toHtml, type Tree } from "../../src/status/web/tree.ts";
import { ENDPOINT, exchangeOf, HEALTHY } from "./fixtures.ts";

const NOW = 5_000_000;
const RUNNING = "1 node1 info running web epoch=1";

/** Parses `SECOND LOGGER LEVEL RULE SUBJECT KEY=VALUE…`. A subject that begins with `web` is a group. */
function eventsOf(lines: readonly string[]): MergedEvent[] {
  return lines.map((line, id) => {
    const [second, by = "", level, rule = "", subject = by, ...facts] = line.split(" ");
    const about = /^web/.test(subject) ? { node: by, group: subject } : { node: subject, by };
    const time = new Date(1000 * Number(second)).toISOString();
    const known = Object.fromEntries(
      facts.map((fact) => fact.split("=")).map(([key, value]) => [key, Number(value) || value]),
    );
    return { id, time, level: level as "info", rule, text: `${rule}. Advice`, known, ...about };
  });
}

function dashboardOf(lines: readonly string[], document = HEALTHY, sources: LogSource[] = []) {
  const log = { ...exchangeOf(eventsOf(lines)).merged(), sources };
  return { ...new Recorder().add({ document, reports: [], log }, 0), port: null, now: NOW };
}

function find(tree: Tree, matches: (element: Element) => boolean): Element[] {
  if (typeof tree === "string") return [];
  return matches(tree) ? [tree] : tree[2].flatMap((child) => find(child, matches));
}

/** The badge, the title and the lines of each entry, oldest first. */
function entries(lines: string[], document?: StatusDocument, sources?: LogSource[]): string[] {
  const { view } = wholeTimeline(dashboardOf(lines, document, sources));
  return find(view, ([, { class: name }]) => name?.startsWith("incident") === true).map((entry) =>
    find(entry, ([tag, { class: name }]) => /^(b|h3|ul)$/.test(tag) || name === "events")
      .filter(([tag]) => tag !== "ol")
      .flatMap((part) => find(part, ([tag]) => tag !== "ul")).map(([, , [text]]) => text).join(
        " | ",
      )
  ).reverse();
}

/** The entries after the first start of the group. */
function after(...lines: string[]): string[] {
  return entries([RUNNING, ...lines]).slice(1);
}

Deno.test("a restart in place lasts until the last dependent resource is running", () => {
  assert.deepEqual(
    after(
      "100 node1 warning restart web resource=process:app",
      "100 node1 info resource-stop web resource=ip:a",
      "100 node1 info resource-stop web resource=process:app",
      "102 node1 info resource-start web resource=process:app",
      "103 node1 info resource-start web resource=ip:a",
    ),
    ["resolved | Group web was down for 3.0 s | It stopped serving because process:app failed on node1."],
  );
});

Deno.test("a failure in maintenance mode is finished when the resource is back", () => {
  const [entry] = after(
    "100 node1 error failed-held web resource=process:app",
    "400 node1 info resource-back web resource=process:app",
  );
  assert.match(entry!, /^resolved \| Group web was down for 5 min.* in maintenance mode\.$/);
});

Deno.test("the replacement of a resource is an outage, and its removal is not", () => {
  const removal = "100 node1 info resource-stop web resource=process:old";
  assert.doesNotMatch(after(removal).join(), /down/);
  const found = after(
    removal,
    "102 node1 info resource-start web resource=process:new",
    "200 node1 info resource-stop web resource=process:new",
    "205 node1 info resource-start web resource=process:new",
  );
  assert.deepEqual(found.map((entry) => /^planned .* for (\S+)/.exec(entry)?.[1]), ["2.0", "5.0"]);
});

// Breaks when the time between two pushes is shown as an outage.
Deno.test("a push does not continue the removal of a resource by an earlier push", () => {
  const push = (second: number) => `${second} node1 info config node1 before=a`;
  const stop = (second: number, id: string) =>
    `${second} node1 info resource-stop web resource=${id}`;
  const start = (second: number, id: string) => stop(second, id).replace("-stop", "-start");
  const spans = (...lines: string[]) => after(...lines).join().match(/(?<=down for )[^|]*/g) ?? [];
  const removal = [push(100), stop(100, "ip:a")];
  assert.deepEqual(spans(...removal, push(900), start(901, "ip:a")), []);
  assert.deepEqual(spans(...removal, push(900), stop(900, "ip:b"), start(902, "ip:b")), ["2.0 s "]);
  // The resources that follow a removed volume stop before the push takes effect.
  const trim = [stop(100, "ip:a"), stop(101, "volume:old"), push(102), start(103, "ip:a")];
  assert.deepEqual(spans(...trim, push(900), start(901, "ip:b")), ["3.0 s "]);
});

Deno.test("a resource that does not start with its new settings is down from its stop", () => {
  const [entry] = after(
    "100 node1 info resource-stop web resource=process:app",
    "130 node1 warning restart web resource=process:app",
    "140 node1 info resource-start web resource=process:app",
  );
  assert.match(
    entry!,
    /^resolved \| Group web was down for 40\.0 s .* process:app failed on node1/,
  );
});

// Breaks when a node that has no battery for its clock shows a failover to itself after a power cut.
Deno.test("the old events of a node that boots with a late clock are no move", () => {
  const found = entries([
    "1 node2 info owned web owner=node1",
    "103 node2 warning peer-dead node1 silentForMs=3000",
    "104 node2 info running web epoch=2",
    "104 node2 warning failover web from=node1 to=node2 epoch=2 downMs=4000",
    "500 node1 info start web epoch=1",
    "501 node1 info running web epoch=1",
    "510 node1 info agent-started",
    "700 node2 info stop web",
    "701 node1 info running web epoch=3",
  ]);
  assert.deepEqual(found.join().match(/down for \S+/g), ["down for 4.0", "down for 1.0"]);
});

Deno.test("an agent that adopts its resources has caused no outage, unless they were frozen", () => {
  const start = ["100 node1 info agent-started", "100 node2 info peer-restarted node1"];
  const end = ["101 node1 info adopted web", "101 node1 info running web epoch=2"];
  assert.doesNotMatch(after(...start, ...end).join(), /down/);
  assert.match(
    after(...start, "100 node1 warning guard-froze web", ...end).join(),
    /down for 1\.0 s .* the agent on node1 restarted/,
  );
});

// Breaks when an outage is filed under a fault that has nothing to do with it.
Deno.test("a stop is not part of a failed link, and a long stop does not absorb other faults", () => {
  assert.deepEqual(
    after(
      "100 node2 warning link-down node1 link=0",
      "101 node1 info command",
      "101 node1 info operator-stop web",
      "101 node1 info stop web",
      "110 node2 info link-up node1 link=0",
      "500 node2 warning disk-slow",
      "901 node1 info running web epoch=3",
    ).map((entry) => entry.split(" | ").slice(0, 2).join(": ")),
    [
      "resolved: Heartbeat link 0 was down between node1 and node2 for 10 s",
      "planned: Group web was down for 13 min 20 s",
      "no problem now: disk-slow",
    ],
  );
});

Deno.test("a fault whose end was not logged is over if the present state does not show it", () => {
  const faults = [
    "100 node1 warning config-file",
    "200 node1 warning interface-down node1 interface=eth0",
    "300 node2 warning peer-dead witness",
  ];
  assert.deepEqual(after(...faults), [
    "resolved | The configuration file on node1 was not in effect",
    "resolved | Interface eth0 of node1 was down",
    "resolved | witness was unreachable from node2",
  ]);
  const nodes = HEALTHY.nodes.map((node) =>
    node.name === "witness" ? { ...node, state: "offline" as const } : node
  );
  assert.match(entries(faults, { ...HEALTHY, nodes }).at(-1)!, /^ongoing \| witness is unreach/);
});

Deno.test("the restart of an agent is no fault of its links", () => {
  const found = after(
    "100 node1 info peer-restarted node2",
    "100 node1 warning link-down node2 link=0",
    "101 node1 info link-up node2 link=0",
  );
  assert.deepEqual(found, ["peer-restarted"]);
});

Deno.test("the repairs after a failure are not filed under the fault before it", () => {
  const found = after(
    "90 node2 warning link-down node1 link=1",
    "100 node1 warning lease-lost web",
    "103 node1 info lease-back web",
    "107 node1 info peer-alive node2",
    "107 node1 error disk-failed",
  );
  assert.deepEqual(found.map((entry) => entry.includes("disk-failed")), [false, true]);
});

Deno.test("the wait for the first start of a group is no fault", () => {
  const wait = ["100 node1 info agent-started", "101 node1 warning no-candidate web"];
  const start = ["110 node1 info first-take web", "111 node1 info running web epoch=1"];
  assert.deepEqual(entries([...wait, ...start]), ["web: running"]);
  assert.deepEqual(entries(wait), ["resolved | Group web was unable to start"]);
});

Deno.test("failed requests belong to the outage that they overlap, or are an outage", () => {
  const outages = [{ at: new Date(99_000).toISOString(), downMs: 5000 }];
  const groups = [{ ...HEALTHY.groups[0]!, endpoint: { ...ENDPOINT, outages } }];
  const older = `info endpoint-outage web since=${new Date(40_000).toISOString()} downMs=7000`;
  const found = entries([
    RUNNING,
    `48 node1 ${older}`,
    `48 node2 ${older}`,
    "100 node1 warning lease-lost web",
    "103 node1 info lease-back web",
  ], { ...HEALTHY, groups });
  assert.equal(found.length, 3);
  assert.match(found[1]!, /down for 7\.0 s .* the requests to its endpoint failed/);
  assert.match(found[2]!, /down for 3\.0 s .* Requests to its endpoint failed for 5\.0 s/);
});

// Breaks when a long outage is filed under a restart of one second, which is planned and over.
Deno.test("a restart hides neither the hang that it ends, nor the failed requests after it", () => {
  const titles = (ongoing: boolean, ...lines: string[]) => {
    const failed = { at: new Date(100_000).toISOString(), downMs: 50_000 };
    const outages = [ongoing ? { ...failed, ongoing } : failed];
    const groups = [{ ...HEALTHY.groups[0]!, endpoint: { ...ENDPOINT, outages } }];
    return entries(lines, { ...HEALTHY, groups }).join().match(/\w+ \| Group[^|]*(?= \|)/g);
  };
  const restart = (second: number) => [
    RUNNING,
    `${second} node1 info stop web`,
    `${second + 1} node1 info running web epoch=2`,
  ];
  const planned = "planned | Group web was down for 1.0 s";
  const hang = (span: string) => `resolved | Group web was down for ${span}`;
  assert.deepEqual(titles(false, ...restart(148)), [hang("48.0 s"), planned]);
  assert.match(titles(true, ...restart(100))!.join(), /^planned.*,ongoing \| Group web has been/);
  assert.deepEqual(titles(false, "900 node2 info running web epoch=7"), [
    hang("50.0 s"),
    hang("an unknown time"),
  ]);
});

Deno.test("an outage whose events are incomplete says so", () => {
  assert.match(entries(["900 node2 info running web epoch=7"])[0]!, /unknown time.*No event shows/);
  const completeSince = new Date(800_000).toISOString();
  const source = { node: "node2", completeSince, completeUntil: null, clockOffsetMs: 0 };
  const lines = [RUNNING, "100 node1 info stop web", "900 node1 info running web epoch=5"];
  const found = entries(lines, HEALTHY, [{ ...source, state: "current" }]);
  assert.match(found.at(-1)!, /may have served in between/);
});

Deno.test("the groups that one cause has stopped share an entry, which names them all", () => {
  const each = (line: string) =>
    Array.from({ length: 9 }, (_, n) => line.replace("web", `web${n}`));
  const lines = [RUNNING, "100 node1 warning lease-lost web", "103 node1 info lease-back web"];
  const [, entry, ...rest] = entries(lines.flatMap(each));
  assert.deepEqual(rest, []);
  assert.match(entry!, /^resolved \| 9 groups were down for up to 3\.0 s/);
  assert.equal(entry!.match(/Group web\d was down/g)!.length, 9);
});

// Breaks when entries disappear without a notice.
Deno.test("the page counts the entries that it does not show, and leads to them", () => {
  const commands = Array.from({ length: 12 }, (_, n) => `${200 + 3 * n} node1 info command`);
  const lines = [RUNNING, "100 node1 info stop web", "111 node1 info running web", ...commands];
  const html = toHtml(viewOf(dashboardOf(lines)).view);
  assert.equal(html.match(/class="incident/g)!.length, 10);
  assert.match(html, /<a href="timeline">Show 4 older entries \(1 outage\)/);
  assert.equal(entries(lines).length, 14);
});

Deno.test("an event that recurs for ever does not absorb all others", () => {
  const lines = Array.from({ length: 1000 }, (_, n) => `${2 * n} node1 warning disk-slow`);
  assert.equal(entries(lines).length, 4);
});

Deno.test("every event and every outage is in exactly one entry, and every entry has a title", () => {
  const telling = ["running", "stop", "start", "restart", "agent-started", "peer-dead", "failover"];
  const parts = fc.tuple(
    fc.nat(500),
    fc.constantFrom("node1", "node2"),
    fc.constantFrom("info", "warning", "error"),
    fc.oneof(fc.constantFrom(...telling), fc.constantFrom(...RULES.keys(), "of-a-newer-agent")),
    fc.constantFrom("node1", "web", "web epoch=2 to=node2 from=node1 downMs=900", "web2"),
  );
  fc.assert(fc.property(fc.array(parts, { size: "medium" }), (drawn) => {
    const lines = drawn.toSorted((a, b) => a[0] - b[0]).map((line) => line.join(" "));
    const events = eventsOf(lines);
    const outages = groupOutages(HEALTHY, { events, sources: [] }, NOW);
    const incidents = incidentsOf(HEALTHY, events, outages);
    assert.deepEqual(incidents.flatMap((it) => it.events).sort((a, b) => a.id - b.id), events);
    assert.equal(incidents.flatMap((it) => it.outages).length, outages.length);
    assert.deepEqual(outages.filter(({ at, end }) => !(at <= (end ?? Infinity))), []);
    assert.doesNotMatch(toHtml(wholeTimeline(dashboardOf(lines)).view), /<h3><\/h3>|NaN/);
  }));
});

/** How the events of all nodes are grouped into incidents. */
import assert from "node:assert/strict";
import fc from "fast-check";
import { RULES } from "../../src/explanations/rules.ts";
import { incidentsOf } from "../../src/status/timeline/incidents.ts";
import type { MergedEvent } from "../../src/status/timeline/types.ts";

/** Parses lines of the form `SECOND LOGGER LEVEL RULE SUBJECT`. The subject `web` is a group. */
function eventsOf(...lines: string[]): MergedEvent[] {
  return lines.map((line, id) => {
    const [second, by = "", level, rule = "", subject = by] = line.split(" ");
    const about = subject === "web" ? { node: by, group: subject } : { node: subject, by };
    const time = new Date(1000 * Number(second)).toISOString();
    return {
      id,
      time,
      level: level as "info",
      rule,
      text: line,
      known: { from: "node1" },
      ...about,
    };
  });
}

function summaries(...lines: string[]): string[] {
  return incidentsOf(eventsOf(...lines), ["web"]).map((
    { level, headline, highlights, resolvedAt },
  ) =>
    `${level} ${headline.rule} [${highlights.map(({ rule }) => rule)}]` +
    (resolvedAt === null ? "" : ` until ${Date.parse(resolvedAt) / 1000}`)
  );
}

const FAILOVER = [
  "100 node2 warning peer-late node1",
  "105 node2 error peer-dead node1",
  "105 witness error peer-dead node1",
  "105 witness warning link-down node1",
  "106 node2 info take web",
  "112 node2 info running web",
  "112 node2 warning failover web",
  "112 witness warning failover web",
];
const RETURN = [
  "900 node1 info agent-started",
  "901 node2 info peer-alive node1",
  "901 witness info link-up node1",
  "920 node2 info grow web",
];

Deno.test("a failover is one incident, and each fact in it is shown once", () => {
  assert.deepEqual(summaries(...FAILOVER), ["error failover [peer-dead]"]);
});

Deno.test("an outage is the headline of the loss of the nodes that caused it", () => {
  const outage = ["100 node1 warning lease-lost web", "101 node1 warning peer-dead witness"];
  assert.deepEqual(summaries(...outage), ["error lease-lost [peer-dead]"]);
  assert.deepEqual(summaries(...outage, "102 node2 warning failover web"), [
    "warning failover [lease-lost,peer-dead]",
  ]);
});

Deno.test("an incident is resolved only when every condition that it began has ended", () => {
  assert.doesNotMatch(summaries(...FAILOVER, ...RETURN.slice(0, -1))[0]!, /until/);
  assert.deepEqual(summaries(...FAILOVER, ...RETURN), [
    "error failover [peer-dead] until 920",
    "info agent-started [grow]",
  ]);
});

Deno.test("a new cause begins a new incident soon after a harmless one", () => {
  assert.deepEqual(
    summaries(
      "0 node1 info agent-started",
      "1 node1 warning scheduling",
      "1 node1 info running web",
      "5 node1 info command",
      "6 node2 info switchover web",
      "10 node2 warning link-down node1",
      "15 node2 info link-up node1",
    ),
    ["info running [agent-started]", "info switchover [command]", "warning link-down [] until 15"],
  );
});

Deno.test("an event that recurs for ever does not absorb all others", () => {
  const lines = Array.from({ length: 1000 }, (_, n) => `${2 * n} node1 warning restart web`);
  assert.equal(summaries(...lines).length, 4);
});

Deno.test("every event is in exactly one incident, in order", () => {
  const parts = fc.tuple(
    fc.nat(500),
    fc.constantFrom("node1", "node2"),
    fc.constantFrom("info", "warning", "error"),
    fc.constantFrom(...RULES.keys(), "rule-of-a-newer-agent"),
    fc.constantFrom("node1", "web"),
  );
  fc.assert(fc.property(fc.array(parts, { size: "medium" }), (lines) => {
    const events = eventsOf(...lines.toSorted((a, b) => a[0] - b[0]).map((line) => line.join(" ")));
    const incidents = incidentsOf(events, ["web"]);
    assert.deepEqual(incidents.flatMap((incident) => incident.events), events);
    assert.ok(incidents.every(({ headline, events }) => events.includes(headline)));
  }));
});

Deno.test("no-candidate is not the heading of a planned shutdown or of the next successful start", () => {
  const stop = ["0 node1 info shutdown", "1 node1 warning no-candidate web"];
  const start = ["100 node1 info agent-started", "101 node1 warning no-candidate web"];
  const rest = ["110 node2 info agent-started", "111 node2 info running web"];
  const headings = (...lines: string[]) => summaries(...lines).map((each) => each.split(" [")[0]);
  assert.deepEqual(headings(...stop, ...start, ...rest), ["info shutdown", "info running"]);
  assert.deepEqual(headings(...start), ["warning no-candidate"]);
});

Deno.test("a reboot resolves an interface fault unless the new agent reports the fault again", () => {
  const fault = "99 node1 warning interface-down";
  const again = "901 node1 warning interface-down";
  const first = (...lines: string[]) => summaries(fault, ...lines)[0]!;
  assert.match(first(...FAILOVER, ...RETURN), /until 920$/);
  assert.doesNotMatch(first("900 node2 info agent-started"), /until/);
  assert.doesNotMatch(first(RETURN[0]!, again), /until/);
  assert.match(first(RETURN[0]!, again, "2000 node1 info interface-up"), /until 2000$/);
  assert.match(first(RETURN[0]!, "2000 node1 warning interface-down"), /until 900$/);
});

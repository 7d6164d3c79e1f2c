/** The status port reveals the listed fields of the status document, and nothing else. */
import assert from "node:assert/strict";
import { withoutQueries } from "../../src/base/urls.ts";
import { urlsOf } from "../../src/status/endpoints/wording.ts";
import type { StatusDocument } from "../../src/status/types.ts";
import { publicLog, publicStatus } from "../../src/status/web/public_status.ts";
import { RELEASES } from "../released/releases.ts";
import { DOCUMENT, ENDPOINT } from "./fixtures.ts";

/** The paths of all values, without the positions in lists. */
function pathsOf(value: unknown, path = ""): string[] {
  if (typeof value !== "object" || value === null) return [path];
  return Object.entries(value).flatMap(([key, field]) =>
    pathsOf(field, Array.isArray(value) ? path : `${path}.${key}`)
  );
}

// Breaks when the list lacks a field that a released version has served.
Deno.test("public status: every field of the released versions stays public", () => {
  // The first release has no recorded status.
  for (const release of RELEASES.slice(1)) {
    const file = new URL(`../released/${release}.status.json`, import.meta.url);
    const document = JSON.parse(Deno.readTextFileSync(file));
    document.config.changes ??= { live: [], restart: [], refused: [] };
    const kept = pathsOf(publicStatus(document));
    assert.deepEqual([...new Set(pathsOf(document))].filter((it) => !kept.includes(it)), []);
  }
  assert.deepEqual(publicStatus(DOCUMENT), DOCUMENT);
});

// Breaks when a field reaches the network because nobody has masked it.
Deno.test("public status: a field that is not listed stays private at any depth", () => {
  const secret = { password: "hunter2" };
  const [group] = DOCUMENT.groups;
  const document = {
    ...DOCUMENT,
    ...secret,
    version: secret,
    nodes: DOCUMENT.nodes.map((node) => ({ ...node, ...secret, reach: { gateway: secret } })),
    groups: [{ ...group, resources: [{ id: "systemd:web", ...secret, more: [secret] }] }],
  };
  const shown = publicStatus(document as unknown as StatusDocument);
  assert.doesNotMatch(JSON.stringify(shown), /hunter2|password/);
  assert.deepEqual(shown.groups[0]!.resources, [{ id: "systemd:web" }]);
});

Deno.test("public status: the query of an endpoint is shown neither on the port nor in problems", () => {
  const endpoint = { ...ENDPOINT, url: "http://192.0.2.3/ready?token=hunter2&x=1" };
  const groups = [{ ...DOCUMENT.groups[0]!, endpoint }];
  const hidden = "http://192.0.2.3/ready?…";
  assert.equal(publicStatus({ ...DOCUMENT, groups }).groups[0]!.endpoint!.url, hidden);
  assert.equal(urlsOf(endpoint), hidden);
  assert.equal(
    withoutQueries(`Requests to ${endpoint.url}, or "${endpoint.url}", fail.`),
    `Requests to ${hidden}, or "${hidden}", fail.`,
  );
  assert.equal(
    withoutQueries("Is it http://192.0.2.3/? Or not?"),
    "Is it http://192.0.2.3/? Or not?",
  );
});

Deno.test("the public events have only the facts that the dashboard uses", () => {
  const known = { link: 1, file: "private" };
  const event = { id: 1, time: "", level: "info", rule: "x", node: "a", text: "", known } as const;
  const log = { node: "a", sources: [], cursor: "", full: true };
  const { events } = publicLog({ ...log, events: [event, { ...event, group: "web" }] });
  assert.deepEqual(events.map((each) => each.known), [{ link: 1 }, known]);
});

/** Volumes with `shared = true`, and the groups that are generated for them. */
import assert from "node:assert/strict";
import { stopTimeOf } from "../../src/config/constraints/resource_times.ts";
import { detachingChange } from "../../src/config/changes/attachment_changes.ts";
import { diffLines } from "./diff_lines.ts";
import { configOf, type Edit, edited, problemsOf, SAMPLE } from "./sample.ts";

const TEXT = `[cluster]
name = "web"
key_file = "/etc/bascule/key"
keepalive = "200ms"
deadtime = "1s"
quorum = "majority"
[nodes]
a = { links = ["udp://192.0.2.1:6940"] }
b = { links = ["udp://192.0.2.2:6940"] }
c = { links = ["udp://192.0.2.3:6940"] }
[volumes.data]
size = "1GiB"
shared = true
replicas.a = { disk = "/dev/sdb", address = "192.0.2.1:6941" }
replicas.b = { disk = "/dev/sdb", address = "192.0.2.2:6941" }
[groups.files]
resources = ["volume:data"]
`;
const key = (line: string) => TEXT.replace("shared = true", `shared = true\n${line}`);

Deno.test("a shared volume has its own group, and its users need no replica", () => {
  const { groups, volumes } = configOf(`${key('prefer = ["b"]')}everywhere = true`);
  assert.deepEqual(
    groups.map(({ name, candidates, resources, after, prefer }) =>
      [name, candidates, resources[0]!.id, after ?? prefer].join(" ")
    ),
    [
      ...["a", "b", "c"].map((node) => `files@${node} ${node} attachment:data @data`),
      "@data a,b volume:data b",
    ],
  );
  assert.deepEqual(volumes[0]!.shared, { attachTimeout: 10_000 });
  assert.deepEqual(configOf(`${TEXT}nodes = ["c"]`).groups[0]!.candidates, ["c"]);
});

Deno.test("each setting that a shared volume cannot have is one error with a reason", () => {
  const socket = 'export = "unix:/run/all.sock"';
  const logs = `[volumes.logs]\nsize = "1GiB"\n${socket}
replicas.a = { disk = "/dev/sdc", address = "192.0.2.1:6942" }`;
  const cases: [string, RegExp][] = [
    [key('protocol = "A"'), /would lose acknowledged writes/],
    [key('export = "tcp://127.0.0.1:10809"'), /cannot be exported over TCP/],
    [key('attach_timeout = "3s"'), /attach_timeout.*4s/],
    [key('prefer = ["c"]'), /c has no replica of this volume; specify a or b/],
    [key(socket) + logs, /same socket as volume logs/],
    [TEXT.replace("majority", "survivor").replace(/^c = .*/m, ""), /two Primaries/],
    [`${TEXT}[groups.more]\nresources = ["volume:data"]`, /volume data.*groups.files/],
    [TEXT.replace("shared = true", 'prefer = ["a"]'), /only to a volume with shared = true/],
    [`${TEXT.replace("shared = true", "")}everywhere = true`, /or set shared = true/],
    [TEXT.replace("volume:", "attachment:"), /is not a resource kind/],
  ];
  for (const [text, expected] of cases) {
    const errors = problemsOf(text).filter((line) => !line.includes("warning"));
    assert.equal(errors.length, 1, `${expected}: ${errors.join("\n")}`);
    assert.match(errors[0]!, expected);
  }
});

Deno.test("a push changes shared only while no group uses the volume", () => {
  const shared = (value: boolean): Edit => ['"20GiB"', `"20GiB"\nshared = ${value}`];
  const [plain, next] = [configOf(SAMPLE), configOf(edited(shared(true)))];
  assert.equal(configOf(edited(shared(false))).hash, plain.hash);
  assert.match(diffLines(plain, next, "a").refused.join(), /shared cannot change/);
  assert.match(diffLines(next, plain, "a").refused.join(), /shared cannot change/);
  const unused = configOf(edited(['  "volume:data",\n', ""]));
  assert.deepEqual(diffLines(unused, next, "a").refused, []);
});

Deno.test("a group must be stopped for the changes that would disconnect its attachment", () => {
  const affected = (before: string, after: string) => {
    const [running, next] = [configOf(before), configOf(after)];
    return running.groups.filter((each) => detachingChange(running, next, each))
      .map(({ name }) => name).join();
  };
  const everywhere = `${TEXT}everywhere = true\n`;
  const moved = TEXT.replace("1:6941", "1:6942");
  for (const next of [everywhere, moved, key("encrypt = true"), TEXT.replace("files", "other")]) {
    assert.equal(affected(TEXT, next), "files");
  }
  for (const line of ["encrypt = false", "authenticate = true"]) {
    assert.equal(affected(TEXT, key(line)), "");
    assert.deepEqual(diffLines(configOf(TEXT), configOf(key(line)), "a").restart, []);
  }
  assert.equal(affected(everywhere, `${everywhere}nodes = ["a", "b"]`), "files@c");
  const both = TEXT.replace('"192.0.2.1:6941"', '[$&, "192.0.2.1:6942"]');
  assert.equal(affected(TEXT, both) + affected(both, moved), "");
  assert.equal(affected(TEXT, `${TEXT}nodes = ["c"]`), "");
});

Deno.test("the stop timeout of an attachment exceeds the Primary's wait for a silent replica", () => {
  const { groups, volumes } = configOf(key('timeout = "1m"'));
  assert.equal(stopTimeOf(groups[0]!.resources[0]!, volumes), 240_000);
});

/** The last line of a run. */
import assert from "node:assert/strict";
import type { Ports } from "../../../src/admin/apply/ports.ts";
import { conclude, currentProblems } from "../../../src/admin/apply/verdict.ts";
import { Watch } from "../../../src/admin/apply/watch.ts";
import { causeOf } from "../../../src/status/health/acknowledged.ts";
import { healthOf } from "../../../src/status/health/health.ts";
import type { Acknowledgement } from "../../../src/status/health_types.ts";
import type { StatusDocument } from "../../../src/status/types.ts";
import { configOf } from "../../config/sample.ts";
import { HEALTHY } from "../../status/fixtures.ts";
import { Model } from "./model.ts";

const TEXT = `[cluster]
name = "web"
[nodes]
a = { links = ["udp://192.0.2.1:6940"] }
b = { links = ["udp://192.0.2.2:6940"] }
w = { links = ["udp://192.0.2.9:6940"], witness = true }
[groups.web]
resources = ["systemd:app"]
`;

Deno.test("a run lists the problems of a snapshot store, but does not wait for them", async () => {
  // Breaks when the replacement of a disk times out because that node has lost its snapshots.
  const store = { usedBytes: 9, sizeBytes: 10, lastDrop: "snapshot one on a was dropped" };
  const status = { ...HEALTHY, volumes: HEALTHY.volumes.map((it) => ({ ...it, store })) };
  const nodes = new Model();
  const survey = await nodes.survey({ config: configOf(TEXT), text: TEXT });
  nodes.status = () => Promise.resolve(status as unknown as StatusDocument);
  const ports: Ports = { nodes, timeout: 0, say() {}, pause: async () => {}, now: () => 0 };
  const problems = await new Watch(ports, survey).health([HEALTHY.volumes[0]!.name], []);
  assert.deepEqual(problems.map(({ code }) => code).sort(), [
    "snapshot-lost",
    "snapshot-store-filling",
  ]);
});

Deno.test("the verdict counts each acknowledged warning once", async () => {
  // Breaks when a run reports no problems although a warning is only acknowledged.
  const unstable = { ...HEALTHY, crashes: 3 };
  const warning = healthOf(unstable).problems[0]!;
  const known: Partial<Acknowledgement> = { problem: warning.id, cause: causeOf(warning) };
  const health = healthOf({ ...unstable, acknowledgements: [known as Acknowledgement] });
  const nodes = new Model();
  nodes.status = () => Promise.resolve({ ...unstable, health });
  const lines: string[] = [];
  const say = (line: string) => lines.push(line);
  const ports: Ports = { nodes, timeout: 0, say, pause: () => Promise.resolve(), now: () => 0 };
  const watch = new Watch(ports, await nodes.survey({ config: configOf(TEXT), text: TEXT }));
  for (const problems of [await currentProblems(ports, "a"), await watch.health([], [])]) {
    assert.equal(conclude(ports, problems), 0);
    assert.equal(lines.pop(), "OK: no problems, apart from 1 acknowledged warning");
  }
});

/** The last line of a run. */
import assert from "node:assert/strict";
import type { Ports } from "../../../src/admin/apply/ports.ts";
import { conclude, currentProblems } from "../../../src/admin/apply/verdict.ts";
import { Watch } from "../../../src/admin/apply/watch.ts";
import { causeOf } from "../../../src/status/health/acknowledged.ts";
import { healthOf } from "../../../src/status/health/health.ts";
import type { Acknowledgement } from "../../../src/status/health_types.ts";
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

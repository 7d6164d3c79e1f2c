/** What the status shows about an unfinished upgrade, a failed status port and a confined witness. */
import assert from "node:assert/strict";
import { ProgramWatch } from "../../src/agent/host/program_watch.ts";
import type { Finding } from "../../src/protocol/config_hints.ts";
import { statusLines } from "../cli/status_output.ts";
import { type Change, commands, first, ids, node, quorum } from "./changes.ts";
import { HEALTHY } from "./fixtures.ts";

const reports = (name: string, ...findings: (Partial<Finding> & Pick<Finding, "code">)[]) =>
  node({ [name]: { findings: findings.map((each) => ({ name: "", detail: "", ...each })) } });

Deno.test("the versions of the nodes are shown only if those of reachable nodes differ", () => {
  const table = (change: Change) => statusLines({ ...HEALTHY, ...change }).join("\n");
  const [older, newer] = [{ version: "0.6.0" }, { version: "0.7.0" }];
  assert.match(
    table(node({ node1: older, node2: newer })),
    /LINKS +VERSION\nnode1 .* 0\.6\.0\nnode2 .* 0\.7\.0\nwitness .* 0\.5\.0 or older$/m,
  );
  for (const witness of [newer, { ...older, state: "offline" }, { config: null }] as const) {
    assert.doesNotMatch(table(node({ node1: newer, node2: newer, witness })), /VERSION/);
  }
});

Deno.test("an outdated agent is reported with the command that suits its cluster and unit", () => {
  const outdated = (service: string) =>
    reports("node2", { code: "agent-outdated", values: [service] });
  assert.equal(ids(outdated("")), "DEGRADED agent-outdated:node2");
  assert.deepEqual(commands(outdated("bascule.service")), ["node2: bascule restart"]);
  assert.deepEqual(commands(outdated("bascule-witness@web.service")), [
    "node2: systemctl reload bascule-witness@web.service",
  ]);
  assert.deepEqual(commands({ ...outdated(""), ...quorum({ mode: "survivor" }) }).slice(0, 1), [
    "node2: systemctl restart bascule",
  ]);
});

// Breaks when a reinstallation causes a warning, or a new build of the same size causes none.
Deno.test("an executable counts as replaced only while its content differs", async () => {
  using stack = new DisposableStack();
  const folder = stack.adopt(
    Deno.makeTempDirSync(),
    (it) => Deno.removeSync(it, { recursive: true }),
  );
  const [installed, running] = [`${folder}/bascule`, `${folder}/running`];
  const program = "x".repeat(600_000);
  Deno.writeTextFileSync(running, `${program}1`);
  const watch = new ProgramWatch(installed, running);
  const steps = [["1", false], ["2", true], ["1", false], ["10", true], [null, false]] as const;
  for (const [index, [end, isReplaced]] of steps.entries()) {
    Deno.writeTextFileSync(`${folder}/new`, program + end);
    Deno.renameSync(`${folder}/new`, installed);
    if (end === null) Deno.removeSync(installed);
    await watch.observe(index * 60_000);
    assert.equal(watch.isReplaced, isReplaced, `step ${index}`);
  }
});

Deno.test("a status port that has failed is a problem", () => {
  const failed = reports("node2", { code: "status-port-failed", detail: "in use" });
  assert.equal(ids(failed), "DEGRADED status-port-failed:node2");
  assert.deepEqual(first(failed).details, ["in use"]);
});

Deno.test("a file that the witness may not read is reported once, with the reload", () => {
  const access = { code: "witness-lacks-access", values: ["bascule"] };
  const symptoms = {
    configuration: { code: "config-invalid" },
    key: { code: "agent-cannot-start", name: "key" },
  };
  for (const [name, symptom] of Object.entries(symptoms)) {
    const change = reports("witness", symptom, { ...access, name });
    assert.equal(ids(change), `DEGRADED witness-lacks-access:witness:${name}`);
    assert.deepEqual(commands(change), ["witness: systemctl reload bascule"]);
  }
});

Deno.test("a witness that needs root is changed only after the push", () => {
  const needs = (name: string) => reports("witness", { code: "witness-needs-root", name });
  assert.equal(ids(needs("running")), "DEGRADED witness-needs-root:witness");
  assert.deepEqual(commands(needs("running")), ["witness: bascule confine"]);
  assert.deepEqual(commands(needs("edit")), [
    "witness: bascule config push; witness: bascule confine",
  ]);
});

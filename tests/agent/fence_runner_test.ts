import assert from "node:assert/strict";
import { makeConfig } from "../cluster/configs.ts";
import { FenceRunner } from "../../src/agent/fencing/fence_runner.ts";
import type { ClusterEvent } from "../../src/protocol/events.ts";
import type { FenceMethod } from "../../src/config/types.ts";

type Fenced = Extract<ClusterEvent, { type: "fenced" }>;

/** Fences node `b` with these methods, and returns the resulting event. */
async function fence(...methods: FenceMethod[]): Promise<Fenced> {
  const base = makeConfig({ nodes: ["a", "b"], witnesses: [], quorum: "fencing" });
  const nodes = base.nodes.map((node) => node.name === "b" ? { ...node, fence: methods } : node);
  const answer = Promise.withResolvers<Fenced>();
  const runner = new FenceRunner({ ...base, nodes }, "a", {
    event: (event) => answer.resolve(event as Fenced),
    note: () => {},
    lastHeard: () => null,
  });
  runner.fence("b", 7);
  const fenced = await answer.promise;
  await runner.close();
  assert.equal(fenced.attempt, 7);
  assert.equal(fenced.node, "b");
  return fenced;
}

const shell = (script: string, timeout = 5000): FenceMethod => ({
  command: ["/bin/sh", "-c", script],
  timeout,
});

Deno.test("a fence command receives the target node, and exit code 0 confirms the fence", async () => {
  const { confirmed, detail } = await fence(
    shell('echo "$BASCULE_FENCE_ACTION $BASCULE_FENCE_NODE in $BASCULE_CLUSTER for $BASCULE_NODE"'),
  );
  assert.ok(confirmed);
  assert.match(detail, /off b in test for a/);
});

Deno.test("the error of a failed or hung fence command does not reveal a password in its arguments", async () => {
  // The error appears in the status, on the dashboard and in mails.
  for (const method of [shell("exit 1 # hunter2"), shell("sleep 60 # hunter2", 100)]) {
    const { confirmed, detail } = await fence(method);
    assert.ok(!confirmed);
    assert.match(detail, /^\/bin\/sh (exited with code 1|was killed after)/);
    assert.ok(!detail.includes("hunter2"), detail);
  }
});

Deno.test("a nonzero exit code fails the fence, and the error includes the command's output", async () => {
  // Breaks when any exit of the command counts as a confirmation.
  const { confirmed, detail } = await fence(shell("echo no power strip here >&2; exit 3"));
  assert.ok(!confirmed);
  assert.match(detail, /exited with code 3: no power strip here/);
});

Deno.test("a fence command that hangs is killed, and the next method is tried", async () => {
  const began = performance.now();
  const { confirmed } = await fence(shell("sleep 60", 200), shell("exit 0"));
  assert.ok(confirmed);
  assert.ok(performance.now() - began < 10_000);
});

Deno.test("a fence fails if its program does not exist", async () => {
  const { confirmed, detail } = await fence({ command: ["/nowhere/power"], timeout: 1000 });
  assert.ok(!confirmed);
  assert.match(detail, /no such program/);
});

Deno.test("closing the fence runner kills a running command and reports no result", async () => {
  const base = makeConfig({ nodes: ["a", "b"], witnesses: [], quorum: "fencing" });
  const nodes = base.nodes.map((node) => ({
    ...node,
    fence: [shell("echo on; sleep 60", 60_000)],
  }));
  const runs = Promise.withResolvers<void>();
  let answers = 0;
  const runner = new FenceRunner({ ...base, nodes }, "a", {
    event: () => answers++,
    note: () => runs.resolve(),
    lastHeard: () => null,
  });
  runner.fence("b", 1);
  await runs.promise;
  await runner.close();
  assert.equal(answers, 0);
});

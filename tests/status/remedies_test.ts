/** Checks that the text and the remedy of a problem fit its cause. */
import assert from "node:assert/strict";
import { takenExport } from "../../src/agent/network/taken_ports.ts";
import { explainNoCandidate } from "../../src/cluster/ownership/candidates.ts";
import type { VolumeConfig } from "../../src/config/types.ts";
import { ERRNO } from "../../src/os/errno.ts";
import { OsError } from "../../src/os/libc.ts";
import { type Change, commands, first, group, ids, node, resource, volume } from "./changes.ts";

const advice = (change: Change) => first(change).remedies[0]!.steps[0]!.text;

Deno.test("a replica whose disk has not failed is never to be recreated", () => {
  const causes = [
    [new OsError("bind", ERRNO.EADDRINUSE, "192.0.2.1:6941").message, /^Free the port/],
    [new OsError("socket", ERRNO.EMFILE).message, /limits/],
    ["/dev/sdb is in use by another process or another volume", /other user/],
    [new TypeError("planted").stack!, /bug/],
  ] as const;
  for (const [failure, repair] of causes) {
    assert.equal(ids(volume({ failure })), "DEGRADED replica-unavailable:data:node1");
    assert.match(advice(volume({ failure })), repair);
    assert.doesNotMatch(commands(volume({ failure })).join(), /bascule volume/);
    assert.equal(commands(volume({ failure }))[0], "");
  }
});

Deno.test("an export port that another program has is found, and is to be freed", async () => {
  using other = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const tcp = { host: "127.0.0.1", port: other.addr.port };
  const volumes = ["data", "logs"].map((name) => ({ name, export: { tcp } }) as VolumeConfig);
  assert.equal(await takenExport(volumes, "data", (name) => name === "logs"), null);
  const node2 = (await takenExport(volumes, "data", () => false))!;
  assert.ok(node2.includes(`port ${tcp.port}`));
  assert.match(advice(group({ unready: { node2 } })), /^Free the port/);
  assert.match(advice(group({ failed: { node2 } })), /^Free the port/);
});

Deno.test("a group without a node offers to end standby mode where the data is up to date", () => {
  const down = {
    ...group({ state: "unknown", owner: "node2" }),
    ...node({ node1: { state: "standby" }, node2: { state: "offline" } }),
  };
  assert.equal(commands(down)[0], "node1: bascule unstandby node1");
  assert.doesNotMatch(commands({ ...down, ...volume({ upToDate: ["node2"] }) }).join(), /standby/);
});

Deno.test("no restart is promised in maintenance mode", () => {
  const failed = { maintenance: true, ...resource({ state: "failed" }) };
  assert.match(first(failed).consequence, /does not restart/);
});

Deno.test("a problem never shows the id of a replica", () => {
  const { consequence } = first(volume({ upToDate: ["node1", "5f3a"] }));
  assert.match(consequence, /unavailable replica of node2/);
  assert.doesNotMatch(consequence, /5f3a/);
});

Deno.test("a disk that the agent itself may have locked has a remedy that releases it", () => {
  // Breaks when no printed remedy restores a replica with direct I/O after its disk has hung.
  const failure = "/dev/sdb is in use by another process or another volume";
  assert.deepEqual(commands(volume({ failure })), ["", "node1: systemctl restart bascule"]);
});

Deno.test("after the loss of both disks, only the replica with data is offered for promotion", () => {
  // Breaks when the group waits for replicas that no longer exist, or may start on an empty one.
  const offered = (...upToDate: string[]) => {
    const nodes = [["node1", "zero"], ["node2", "no"]].map(([node, blank]) => {
      const data = { replicaId: `new-${node}`, disk: "Outdated", blank };
      return { node, alive: true, failed: null, replicas: { data } };
    });
    const input = {
      group: { name: "web", candidates: [] },
      nodes,
      volumes: [{ name: "data", replicas: nodes }],
      record: { volumes: { data: { upToDate } } },
    } as unknown as Parameters<typeof explainNoCandidate>[0];
    return commands(
      group({ state: "unknown", owner: null, reason: explainNoCandidate(input, []) }),
    );
  };
  assert.deepEqual(offered("lost-1", "lost-2"), ["node2: bascule volume promote data --force"]);
  assert.deepEqual(offered("new-node1", "lost-2"), []);
});

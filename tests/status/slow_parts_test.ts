/** Tests how slow disks and replication networks appear in the health and the metrics. */
import assert from "node:assert/strict";
import { metricsText } from "../../src/status/metrics/text.ts";
import { first, ids, volume } from "./changes.ts";
import { HEALTHY } from "./fixtures.ts";

Deno.test("the problem of a slow disk names the node, the disk and both latencies", () => {
  // Breaks when an administrator cannot tell which disk to replace.
  const change = volume({
    slowDisk: { disk: "/dev/sdb", kind: "write", latencyMs: 500, peer: "node2", peerLatencyMs: 2 },
  });
  assert.equal(ids(change), "DEGRADED disk-slow:data:node1");
  assert.deepEqual(first(change).details, [
    "a write takes 500 ms on node1 (/dev/sdb), but 2.0 ms on node2",
  ]);
  assert.match(metricsText({ ...HEALTHY, ...change }), /volume_disk_slow{volume="data"} 1/);
});

Deno.test("slow encryption is reported with both remedies, and is no alarm", () => {
  // Breaks when an upgrade slows a node down without a word, or makes a healthy cluster DEGRADED.
  const change = volume({ slowEncryption: true });
  assert.equal(ids(change), "OK encryption-slow:node1");
  const steps = first(change).remedies.map(({ steps }) => steps[0]!.text);
  assert.match(steps.join("\n"), /libssl3.*\n.*encrypt = false/);
});

Deno.test("the problem of a replication path states whether the path is still in use", () => {
  // Breaks when a path that was left is described as delaying writes, or the reverse.
  const path = { peer: "node2", address: "192.0.2.2:6941" };
  const rates = { bytesPerSecond: 1e6, otherBytesPerSecond: 1e8 };
  const left = volume({ degradedPaths: [{ ...path, inUse: false, fault: "slow", ...rates }] });
  assert.equal(ids(left), "DEGRADED replication-slow:data:192.0.2.2:6941");
  assert.match(first(left).consequence, /uses another network/);
  const used = volume({ degradedPaths: [{ ...path, inUse: true, fault: "lossy", loss: 0.05 }] });
  assert.equal(ids(used), "DEGRADED replication-lossy:data:192.0.2.2:6941");
  assert.match(first(used).consequence, /no better network/);
  assert.match(metricsText({ ...HEALTHY, ...used }), /volume_degraded_paths{volume="data"} 1/);
});

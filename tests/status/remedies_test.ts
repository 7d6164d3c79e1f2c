/** Checks that the text and the remedy of a problem fit its cause. */
import assert from "node:assert/strict";
import { healthOf } from "../../src/status/health/health.ts";
import { finding } from "../../src/wire/fault_shapes.ts";
import { findingsOf, forHeartbeat } from "../../src/status/health/findings.ts";
import { DiskError, lockDisk, releaseDisk } from "../../src/disk/disk.ts";
import { fatalOf } from "../../src/dataplane/volume_init.ts";
import { takenExport } from "../../src/agent/network/taken_ports.ts";
import { explainNoCandidate } from "../../src/cluster/ownership/candidates.ts";
import type { VolumeConfig } from "../../src/config/types.ts";
import { ERRNO } from "../../src/os/errno.ts";
import { OsError } from "../../src/os/libc.ts";
import {
  type Change,
  commands,
  config,
  first,
  group,
  ids,
  node,
  resource,
  volume,
} from "./changes.ts";
import { ENDPOINT, HEALTHY } from "./fixtures.ts";

const advice = (change: Change) => first(change).remedies[0]!.steps[0]!.text;

function failedBy(error: unknown) {
  const { reason, cause } = fatalOf(error);
  return volume({ failure: reason, failureCause: cause });
}

const LOCKED = new DiskError("locked", { fault: "disk-locked" });

Deno.test("every node gives the same remedy for eight locked disks with long paths", () => {
  // Breaks when the cause is read from a message that the heartbeat has shortened.
  using stack = new DisposableStack();
  const path = stack.adopt(Deno.makeTempFileSync({ prefix: "x".repeat(89) }), Deno.removeSync);
  stack.adopt(lockDisk(path, { direct: false }).fd, releaseDisk);
  let locked = volume({});
  assert.throws(() => lockDisk(path, { direct: false }), (error) => !!(locked = failedBy(error)));
  const eight = ({ volumes: [one] }: typeof locked) => ({
    ...HEALTHY,
    volumes: [..."12345678"].map((name) => ({ ...one!, name })),
  });
  const remedies = (document: typeof HEALTHY) =>
    healthOf(document).problems.map(({ code, remedies }) => ({ code, remedies }));
  const own = remedies(eight(locked));
  assert.deepEqual(own.map(({ code }) => code), Array(8).fill("replica-unavailable"));
  const sent = forHeartbeat(findingsOf(eight(locked)));
  const findings = sent.map((each) => finding(each, ""));
  assert.deepEqual(
    remedies({ ...eight(volume({})), node: "witness", ...node({ node1: { findings } }) }),
    own,
  );
});

Deno.test("an unknown cause never gets a remedy that replaces a disk", () => {
  const shortened = { detail: "/dev/disk/by-id/dm-uuid-LVM-…" };
  const newer = { detail: "/d does not exist, or was replaced", cause: "from-a-later-version" };
  for (const code of ["disk-failed", "disk-file-lost"]) {
    for (const sent of [shortened, newer]) {
      const change = node({ node2: { findings: [finding({ code, name: "data", ...sent }, "")] } });
      assert.equal(ids(change), `DEGRADED ${code}:data:node2`);
      assert.deepEqual(commands(change), [""]);
      assert.match(advice(change), /^Fix the cause/);
    }
  }
  assert.deepEqual(commands(failedBy(new DiskError("/d does not exist"))), [""]);
  assert.match(commands(failedBy(new OsError("pread", ERRNO.EIO))).join(), /volume create data/);
});

Deno.test("a replica whose disk has not failed is never to be recreated", () => {
  const causes = [
    [new OsError("bind", ERRNO.EADDRINUSE, "192.0.2.1:6941"), /^Free the port/],
    [new OsError("socket", ERRNO.EMFILE), /limits/],
    [LOCKED, /other user/],
    [new TypeError("planted"), /bug/],
  ] as const;
  for (const [failure, repair] of causes) {
    assert.equal(ids(failedBy(failure)), "DEGRADED replica-unavailable:data:node1");
    assert.match(advice(failedBy(failure)), repair);
    assert.doesNotMatch(commands(failedBy(failure)).join(), /bascule volume/);
    assert.equal(commands(failedBy(failure))[0], "");
  }
});

Deno.test("an export port that another program has is found, and is to be freed", async () => {
  using other = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const tcp = { host: "127.0.0.1", port: other.addr.port };
  const volumes = ["data", "logs"].map((name) => ({ name, export: { tcp } }) as VolumeConfig);
  assert.equal(await takenExport(volumes, "data", (name) => name === "logs"), null);
  const node2 = (await takenExport(volumes, "data", () => false))!;
  assert.ok(node2.includes(`port ${tcp.port}`));
  assert.match(
    advice(group({ unready: { node2 }, unreadyCauses: { node2: "port-taken" } })),
    /^Free the port/,
  );
  const failures = { node2: { reason: node2, code: "port-taken", count: 1 } } as const;
  assert.match(advice(group({ failed: { node2 }, failures })), /^Free the port/);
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
  assert.deepEqual(commands(failedBy(LOCKED)), ["", "node1: systemctl restart bascule"]);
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
    const { promotion } = explainNoCandidate(input, [], "no-candidate");
    return commands(group({ state: "unknown", owner: null, ...(promotion && { promotion }) }));
  };
  assert.deepEqual(offered("lost-1", "lost-2"), ["node2: bascule volume promote data --force"]);
  assert.deepEqual(offered("new-node1", "lost-2"), []);
});

Deno.test("a missing disk is to be reattached before it is replaced", () => {
  const missing = failedBy(new DiskError("/d does not exist", { fault: "disk-missing" }));
  assert.match(advice(missing), /^Reattach the disk, or correct its path/);
  assert.match(commands(missing)[1]!, /volume create data/);
});

Deno.test("a cause that was guessed from output does not displace the general advice", () => {
  const output = ["metrics: Address already in use, continuing", "fatal: corrupt index"];
  const failures = { node2: { reason: "exited", code: "port-taken", count: 1, output } } as const;
  const text = advice(group({ failed: { node2: "exited" }, failures }));
  assert.match(text, /^Fix the cause .*bascule logs web.*Free the port/);
});

Deno.test("the failed disk of a Primary can return without being replaced", () => {
  const [reuse, replace] = commands(failedBy(new OsError("pwrite", ERRNO.EIO)));
  assert.match(reuse!, /bascule move web node2.*bascule unmove web$/);
  assert.doesNotMatch(reuse!, /volume create/);
  assert.match(replace!, /volume create/);
});

Deno.test("a read error of the runtime is reported without a stack trace", () => {
  // The first page of a process is never mapped, so reading it fails with EIO.
  using memory = Deno.openSync("/proc/self/mem");
  assert.throws(() => memory.readSync(new Uint8Array(1)), (error) => {
    assert.equal(fatalOf(error).cause, "disk-io");
    assert.match(fatalOf(error).reason, /^the disk cannot be accessed: [^\n]+$/);
    return true;
  });
});

Deno.test("a different configuration is corrected by apply, unless apply would be refused", () => {
  const node2 = { config: "bbbb" };
  const steps = (change: Change) =>
    healthOf({ ...HEALTHY, ...config({}), ...node({ node2 }), ...change }).problems
      .find(({ code }) => code === "config-mismatch")!.remedies.flatMap(({ steps }) => steps);
  const { command, confirms } = steps({})[0]!;
  assert.deepEqual([command, confirms], ["bascule apply --overwrite", true]);
  for (const change of [{ maintenance: true }, node({ node2, witness: { state: "offline" } })]) {
    assert.doesNotMatch(steps(change).map(({ command }) => command).join(), /apply/);
  }
});

Deno.test("the remedy for a hung service restarts its group with one command", () => {
  const change = group({ endpoint: { ...ENDPOINT, state: "down", failure: "x" } });
  const [problem] = healthOf({ ...HEALTHY, ...change }).problems;
  assert.deepEqual(problem!.remedies.at(-1)!.steps.map(({ command }) => command), [
    "bascule restart web",
  ]);
});

/** The steps of `bascule update` on a model of a cluster, interrupted at every point. */
import assert from "node:assert/strict";
import type { Progress } from "../../src/admin/update/progress_file.ts";
import { NodeNeeded, Rollout, TakenOver } from "../../src/admin/update/rollout.ts";
import { CommandError } from "../../src/base/exit.ts";
import { howToContinue } from "../../src/cli/operate/update.ts";

const NODES = ["node1", "node2", "witness"];

class Interrupted extends Error {}

/** A node is down for three polls after its reboot, and a data node then resyncs for three more. */
class Model {
  readonly log: string[] = [];
  readonly boots = new Map(NODES.map((node) => [node, 0]));
  readonly standby = new Set<string>();
  readonly down = new Map<string, number>();
  owner = "node1";
  resync = 0;
  time = 0;
  calls = 0;
  interruptAt = Infinity;
  /** The call of a port at which the process receives a signal that it survives. */
  signalAt = Infinity;
  exitCode = (_node: string) => 0;
  downFor = 3;
  /** The node on which the group cannot start. */
  broken = "";
  /** Whether the agent is newer than 0.5.0, and so ends a standby whose group cannot start. */
  takesStandbyBack = false;
  /** The number of polls after which the group fails on node2. */
  lifetime = Infinity;
  /**
   * Whether the failure after `lifetime` polls comes from a required check instead of a resource.
   */
  failsCheck = false;
  /** The node or group for which an administrator gives a command after the switchover. */
  commanded = "";
  failed: Record<string, string> = {};
  progress: Progress = { began: "", done: [], current: null };

  constructor(readonly self: string) {}

  run(): Promise<string> {
    const settings = { self: this.self, reboot: true, timeout: 10, watch: 5 };
    return new Rollout(this.#ports(), settings, this.progress).run();
  }

  /** Runs the command again after each interruption, and after the reboot of its own node. */
  async finish(): Promise<void> {
    for (let runs = 0; runs < 4; runs++) {
      const outcome = await this.run().catch((error) =>
        assert.ok(error instanceof Interrupted, error)
      );
      if (outcome === "complete") return;
      while (this.down.has(this.self)) this.#tick();
    }
    assert.fail("the update does not end");
  }

  #tick(): void {
    this.time++;
    if (this.owner === "node2" && --this.lifetime === 0) {
      [this.owner, this.failed] = ["", this.failsCheck ? {} : { node2: "exit 1" }];
    }
    this.resync = Math.max(0, this.resync - 1);
    for (const [node, left] of this.down) {
      if (left > 1) this.down.set(node, left - 1);
      else this.down.delete(node);
      if (left === 1 && node !== "witness") this.resync = 3;
    }
  }

  #status() {
    const problem = (code: string, kind: string, name: string) => ({
      code,
      severity: "warning",
      subject: { kind, name },
      summary: `${code} ${name}.`,
    });
    const state = (node: string) =>
      this.down.has(node) ? "offline" : this.standby.has(node) ? "standby" : "online";
    const isPassing = !(this.failsCheck && this.owner === "");
    const objectionTo = (node: string) => {
      if (state(node) !== "online") return state(node) === "standby" ? "standby" : "unreachable";
      if (this.failed[node] !== undefined) return "banned";
      return isPassing ? null : "check-failed";
    };
    return {
      node: this.self,
      version: "0.7.0",
      quorum: { have: true, mode: "majority", votes: 3 - this.down.size, expected: 3 },
      volumes: [],
      nodes: NODES.map((name) => ({
        name,
        role: name === "witness" ? name : "data",
        state: state(name),
        links: [{ address: name, up: true }],
        checks: { proxy: isPassing },
      })),
      groups: [{
        name: "web",
        owner: this.owner,
        state: this.owner === "" ? "stopped" : "running",
        resources: [],
        failed: this.failed,
        checks: [{ name: "proxy" }],
        candidates: ["node1", "node2"].map((node) => ({
          node,
          against: objectionTo(node),
          objection: { code: objectionTo(node), check: "proxy" },
        })),
      }],
      health: {
        problems: [
          ...NODES.filter((node) => state(node) !== "online").map((node) =>
            problem(state(node), "node", node)
          ),
          ...this.owner === ""
            ? [{ ...problem("group-down", "group", "web"), stops: ["web"] }]
            : [],
          ...this.resync > 0 ? [problem("resync-running", "volume", "data")] : [],
        ],
      },
    };
  }

  #assertSpare(node: string): void {
    const others = [...this.down.keys(), ...this.standby].filter((each) => each !== node);
    assert.deepEqual([others, this.resync], [[], 0], `${node} is needed`);
  }

  #disturb(what: string, node: string): void {
    this.#assertSpare(node);
    assert.notEqual(this.owner, node);
    assert.ok(node === "witness" || this.standby.has(node), `${node} could take the group`);
    this.log.push(`${what} ${node}`);
  }

  #ports() {
    const ports = {
      status: () => this.down.has(this.self) ? null : this.#status(),
      standby: (node: string, on: boolean) => {
        if (!on) this.owner ||= node;
        if (!on) return void this.standby.delete(node);
        this.#assertSpare(node);
        this.standby.add(node);
        if (this.owner !== node) return;
        this.owner = node === "node1" ? "node2" : "node1";
        this.log.push(`switchover ${node}`);
        if (this.owner === this.broken) {
          [this.owner, this.failed] = ["", { [this.broken]: "exit 1" }];
          if (!this.takesStandbyBack) return;
          this.owner = node;
          this.standby.delete(node);
          throw new CommandError("group web could not start");
        }
      },
      laterCommand: ({ nodes, groups }: Record<"nodes" | "groups", string[]>) =>
        this.owner !== "node1" && [...nodes, ...groups].includes(this.commanded) ? "Asked" : null,
      run: (node: string) => (this.#disturb("run", node), this.exitCode(node)),
      bootId: (node: string) => this.down.has(node) ? null : `${this.boots.get(node)}`,
      reboot: (node: string) => {
        this.#disturb("reboot", node);
        this.boots.set(node, this.boots.get(node)! + 1);
        this.down.set(node, this.downFor);
      },
      save: (progress: Progress) => this.progress = progress,
      pause: () => this.#tick(),
    };
    const counted = Object.entries(ports).map(([name, port]) => [name, (...args: unknown[]) => {
      if (++this.calls === this.interruptAt) throw new Interrupted();
      return Reflect.apply(port, undefined, args);
    }]);
    return {
      ...Object.fromEntries(counted),
      say() {},
      now: () => this.time,
      isInterrupted: () => this.calls >= this.signalAt,
    };
  }
}

const ORDER = [
  ["run witness", "reboot witness"],
  ["run node2", "reboot node2"],
  ["switchover node1", "run node1", "reboot node1"],
].flat();

Deno.test("an update has one switchover and one reboot of each node, wherever it is interrupted", async () => {
  for (const self of NODES) {
    const whole = new Model(self);
    await whole.finish();
    assert.deepEqual(whole.log, ORDER);
    for (let call = 1; call <= whole.calls; call++) {
      const model = new Model(self);
      model.interruptAt = call;
      await model.finish();
      // The command is repeated if its success was not recorded.
      const steps = model.log.filter((line, at) =>
        !line.startsWith("run") || line !== model.log[at - 1]
      );
      assert.deepEqual([steps, model.standby.size, model.resync], [ORDER, 0, 0], `${self} ${call}`);
    }
  }
});

Deno.test("a command that fails stops the update before the switchover, and is tried again", async () => {
  const model = new Model("node1");
  model.exitCode = (node) => node === "node2" ? 100 : 0;
  await assert.rejects(model.run(), /the command exited with code 100 on node2/);
  assert.deepEqual([model.owner, [...model.standby]], ["node1", ["node2"]]);
  model.exitCode = () => 0;
  await model.finish();
  assert.deepEqual(model.log, ORDER.toSpliced(2, 0, "run node2"));
});

Deno.test("a group that fails on the updated node returns to the node that is not updated", async () => {
  // Breaks when standby mode keeps the group away from the only node that can run it.
  for (const ownerAfterRepair of ["node1", "node2"]) {
    const model = new Model("witness");
    model.broken = "node2";
    assert.equal(await model.run(), "rebooting");
    await assert.rejects(model.run(), /node1 has left standby mode.* failed on node2: exit 1/);
    assert.deepEqual([model.owner, model.log], ["node1", ORDER.slice(0, 5)]);
    Object.assign(model, { broken: "", failed: {}, owner: ownerAfterRepair });
    await model.finish();
    assert.deepEqual([model.owner, model.log.slice(-2)], ["node2", ORDER.slice(-2)]);
  }
});

Deno.test("an update whose standby was taken back does not claim that the node is in standby mode", async () => {
  const model = new Model("witness");
  model.progress = { ...model.progress, done: ["witness"] };
  model.broken = "node2";
  model.takesStandbyBack = true;
  await assert.rejects(model.run(), NodeNeeded);
  assert.deepEqual([model.owner, model.log.at(-1)], ["node1", "switchover node1"]);
});

Deno.test("the advice for continuing an update says to omit --start-over", () => {
  assert.equal(howToContinue("a", false), "run the same command on a to continue");
  assert.match(howToContinue("a", true), /without --start-over/);
});

Deno.test("a node that does not come back stops the update", async () => {
  const model = new Model("node1");
  model.downFor = Infinity;
  await assert.rejects(model.run(), /witness has not rebooted within/);
  assert.deepEqual(model.log, ORDER.slice(0, 2));
});

Deno.test("a resumed update first moves groups off a node that has become active in the meantime", async () => {
  const model = new Model("witness");
  model.progress = { began: "", done: ["witness"], current: { node: "node1", step: "run" } };
  await model.finish();
  assert.deepEqual(model.log.slice(0, 2), ["switchover node1", "run node1"]);
});

// Breaks when the last node with working software is updated as well.
Deno.test("a group that fails soon after the switchover returns to the unchanged node", async () => {
  const model = new Model("witness");
  model.progress = { ...model.progress, done: ["witness"] };
  model.lifetime = 4;
  await assert.rejects(model.run(), /node1 has left standby mode.*failed on node2/);
  assert.equal(model.owner, "node1");
  assert.ok(!model.log.includes("run node1"), model.log.join());
});

Deno.test("a group whose required check fails on the updated node returns to the unchanged node", async () => {
  const model = new Model("witness");
  model.progress = { ...model.progress, done: ["witness"] };
  [model.lifetime, model.failsCheck] = [4, true];
  await assert.rejects(model.run(), /node1 has left standby mode/);
  assert.equal(model.owner, "node1");
});

Deno.test("after a signal at any point, an update changes no further node, but returns a failing group", async () => {
  const begin = () => {
    const model = new Model("witness");
    model.progress = { ...model.progress, done: ["witness"] };
    model.lifetime = 4;
    return model;
  };
  const whole = begin();
  await assert.rejects(whole.run(), NodeNeeded);
  for (let call = 1; call <= whole.calls; call++) {
    const model = begin();
    model.interruptAt = call;
    await assert.rejects(model.run(), Interrupted);
    const signalled = Object.assign(begin(), { signalAt: call });
    await assert.rejects(signalled.run(), CommandError);
    // Only the step whose last check had passed may still begin.
    assert.ok(signalled.log.length <= model.log.length + 1, `${call}: ${signalled.log}`);
    assert.equal(signalled.owner, "node1", `${call}: ${signalled.log}`);
  }
});

Deno.test("after a signal, an update does not return a node to the standby mode that was ended", async () => {
  const model = new Model("witness");
  model.progress = {
    began: "",
    done: ["witness", "node2"],
    current: { node: "node1", step: "run" },
  };
  model.signalAt = 0;
  await assert.rejects(model.run(), /the update was interrupted/);
  assert.deepEqual([model.log, [...model.standby]], [[], []]);
});

Deno.test("a later command ends the watch, unless an attended update may be waiting for it", async () => {
  // Breaks when a forgotten update lets a node take groups while an administrator works on it.
  const cases = [
    { commanded: "node1", isAttended: true, outcome: TakenOver },
    { commanded: "node1", isAttended: false, outcome: TakenOver },
    { commanded: "web", isAttended: false, outcome: TakenOver },
    { commanded: "web", isAttended: true, outcome: NodeNeeded },
    { commanded: "node2", isAttended: false, outcome: NodeNeeded },
  ];
  for (const { commanded, isAttended, outcome } of cases) {
    const model = Object.assign(new Model("witness"), { commanded, lifetime: 4, owner: "node2" });
    model.standby.add("node1");
    model.signalAt = isAttended ? Infinity : 0;
    const current = { node: "node1", step: "run" } as const;
    model.progress = { began: "", done: ["witness", "node2"], current };
    await assert.rejects(model.run(), outcome);
    assert.deepEqual([model.log, model.standby.has("node1")], [[], outcome === TakenOver]);
  }
});

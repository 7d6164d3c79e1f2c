/** The order in which a setup starts its agents, and its undo at every order, against the model. */
import assert from "node:assert/strict";
import type { Order } from "../../../src/admin/apply/requests.ts";
import { batchesOf } from "../../../src/admin/apply/steps.ts";
import { Restored } from "../../../src/admin/apply/undo.ts";
import { CommandError } from "../../../src/base/exit.ts";
import { Killed, Model } from "./model.ts";

const FILE = `[cluster]
name = "web"
[nodes]
a = { links = ["udp://192.0.2.1:6940"] }
b = { links = ["udp://192.0.2.2:6940"] }
w = { links = ["udp://192.0.2.9:6940"], witness = true }
[groups.web]
resources = ["systemd:app", "lsb:old"]
`;

/** Two servers that run the service, and take it back in an undo. */
class Setup extends Model {
  constructor() {
    super();
    Object.assign(this.hosts.a!, { file: FILE, program: true });
  }

  override async order(node: string, order: Order): Promise<void> {
    await super.order(node, order);
    const { a, b } = this.hosts;
    if (order.action === "give-back") this.hosts[node]!.service = true;
    if (order.action === "abandon") this.hosts[node]!.pending = null;
    const hasDataAgent = a!.running !== null || b!.running !== null;
    assert.ok(!hasDataAgent || !a!.service && !b!.service, "an agent could start a second copy");
  }

  get agents(): string[] {
    return Object.keys(this.hosts).filter((node) => this.hosts[node]!.running !== null);
  }

  /** Runs the command, and calls `disturb` before its order number `limit`. */
  async disturbed(limit: number, disturb: () => void): Promise<unknown> {
    this.beforeOrder = () => void (limit-- === 0 && disturb());
    const error = await this.apply("a").then(() => undefined, (error) => error);
    this.beforeOrder = () => {};
    return error;
  }
}

/** The starts and stops of a plan. A line has those that happen together. */
async function orderOf(model: Model): Promise<string[]> {
  const { steps } = await model.apply("a", true);
  return batchesOf(steps.filter(({ action }) => /-agent|take-over/.test(action)))
    .map((batch) => `${batch.map(({ node }) => node).join("+")} ${batch[0]!.action}`);
}

Deno.test("a setup starts the witness before the stop, and the data nodes together", async () => {
  assert.deepEqual(
    await orderOf(new Setup()),
    ["w start-agent", "a take-over", "b take-over", "a+b start-agent"],
  );
});

// Breaks when the witness and one data node have a majority while the other one still runs a service.
Deno.test("no agent starts ahead while only an agent can stop a running service", async () => {
  const model = new Setup();
  model.hosts.b!.strays = ["lsb:old"];
  assert.deepEqual(
    await orderOf(model),
    ["a take-over", "b take-over", "a start-agent", "b start-agent", "w start-agent"],
  );
});

// Breaks when an undo stops an agent that is still starting, which then runs beside the service.
Deno.test("the failure of one start is undone only after the other start has ended", async () => {
  const slow = Promise.withResolvers<void>();
  class Failing extends Setup {
    override async order(node: string, order: Order): Promise<void> {
      if (order.action === "start-agent" && node === "a") await slow.promise;
      if (order.action === "start-agent" && node === "b") {
        setTimeout(slow.resolve);
        throw new CommandError("b: the start has failed");
      }
      await super.order(node, order);
    }
  }
  const model = new Failing();
  await assert.rejects(model.apply("a"), Restored);
  await slow.promise;
  assert.deepEqual([model.agents, model.hosts.a!.service], [[], true]);
});

// Breaks when Ctrl-C or a failure leaves the witness running, or the service stopped.
Deno.test("a setup that ends at any order leaves either the cluster or the old service", async () => {
  const disturbances = [
    (model: Model) => model.wantsUndo = true,
    () => {
      throw new CommandError("the order has failed");
    },
  ];
  for (const disturb of disturbances) {
    const undoneAt = new Set<string>();
    for (let limit = 0;; limit++) {
      const model = new Setup();
      let agents: string | undefined;
      const error = await model.disturbed(limit, () => {
        agents = model.agents.join("");
        disturb(model);
      });
      if (agents === undefined) break;
      assert.ok(error === undefined || error instanceof CommandError, `${error}`);
      if (error instanceof Restored) undoneAt.add(agents);
      const isServedByCluster = !(error instanceof Restored) && model.agents.length === 3;
      if (isServedByCluster) continue;
      const { a, b } = model.hosts;
      assert.deepEqual([model.agents, a!.service, b!.service], [[], true, true], `order ${limit}`);
    }
    for (const agents of ["", "w", "aw"]) {
      assert.ok(undoneAt.has(agents), `never undone at ${agents}`);
    }
  }
});

// Breaks when the witness that a killed run has left counts as a cluster with the earlier file.
Deno.test("a killed setup can be repeated with an edited file, and still be undone", async () => {
  for (const isBroken of [false, true]) {
    const model = new Setup();
    model.beforeOrder = ({ action }, node) => {
      if (action === "take-over" && node === "b") throw new Killed();
    };
    await assert.rejects(model.apply("a"), Killed);
    assert.deepEqual(model.agents, ["w"]);
    model.beforeOrder = () => {};
    const file = FILE.replace('"web"', '"shop"').replace("old", isBroken ? "broken" : "new");
    model.hosts.a!.file = file;
    if (isBroken) await assert.rejects(model.apply("a"), Restored);
    else assert.deepEqual((await model.apply("a")).obstacles, []);
    for (const host of Object.values(model.hosts)) {
      assert.equal(host.running, isBroken ? null : file);
    }
    assert.equal(model.hosts.a!.service, isBroken);
  }
});

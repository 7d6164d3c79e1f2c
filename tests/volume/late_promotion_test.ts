/** The record changes between a group's take and the promotion of a volume that starts late. */

import assert from "node:assert/strict";
import { RequestKind } from "../../src/volume/types.ts";
import { Pair } from "./pair.ts";

const SHRUNK = { generation: "00000000000000ee", upToDate: ["bbbbbbbb"] };

/**
 * Alpha has released the group and stopped. Beta has taken it, but its volume is still Secondary.
 */
function taken() {
  const pair = Pair.settled();
  const { world, cluster } = pair;
  const [alpha, beta] = world.nodes;
  world.request(0, RequestKind.Write, 40);
  pair.settle(100);
  alpha.volume!.handleCommand({ type: "demote", forced: false });
  pair.settle(100);
  cluster.release(alpha);
  pair.settle(50);
  pair.fail(0, false);
  cluster.take(beta);
  cluster.apply(0);
  const { register } = cluster;
  const current = () => {
    const { epoch, version, generation, upToDate } = register;
    return { epoch, version, record: { generation, upToDate } };
  };
  const take = current();
  assert.equal(take.record.upToDate.length, 2);
  const order = (given: Parameters<NonNullable<typeof beta.volume>["handleCommand"]>[0]) => {
    beta.volume!.handleCommand(given);
    world.run(50);
  };
  const tell = () => order({ type: "record", mine: cluster.owns(beta), ...current() });
  tell();
  const steps = {
    mint: () => order({ type: "mint", generation: SHRUNK.generation }),
    shrink: () => {
      Object.assign(register, SHRUNK, { version: register.version + 1 });
      tell();
    },
    touch: () => {
      register.version++;
      tell();
    },
    depose: () => {
      Object.assign(register, { owner: { node: 0, life: 9 }, epoch: register.epoch + 1 });
      steps.touch();
    },
    promote: () => order({ type: "promote", lineage: cluster.lineage, ...take }),
  };
  return { pair, beta, steps };
}

for (let before = 0; before <= 4; before++) {
  const names: (keyof ReturnType<typeof taken>["steps"])[] = ["touch", "mint", "shrink", "touch"];
  names.splice(before, 0, "promote");
  Deno.test(`a volume is promoted under the newest record: ${names.join(", ")}`, () => {
    // Breaks when a planned reboot leaves a group with two volumes down: the peer's announced stop
    // shrinks the in-sync set of a volume that has not started yet.
    const { pair, beta, steps } = taken();
    for (const name of names) steps[name]();
    assert.equal(beta.report!.role, "Primary");
    assert.equal(beta.report!.sole, pair.cluster.register.epoch);
    const { generations, upToDate } = pair.superblock(1);
    assert.deepEqual({ generation: generations.current, upToDate }, SHRUNK);

    const write = pair.world.request(1, RequestKind.Write, 41);
    pair.settle(100);
    assert.equal(write.answered, 0);
    pair.restart(0, true);
    pair.settle(3000);
    assert.equal(pair.cluster.register.upToDate.length, 2);
    assert.equal(pair.world.nodes[0].disk.get(41), write.value);
  });
}

Deno.test("a late promotion does not adopt the record of a later epoch", () => {
  const { beta, steps } = taken();
  steps.depose();
  steps.promote();
  assert.equal(beta.report!.role, "Secondary");
  assert.equal(beta.asks.at(-1)!.type, "promoteFailed");
});

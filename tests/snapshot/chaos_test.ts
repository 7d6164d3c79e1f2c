/**
 * Takes, reads and deletes snapshots during randomized runs of a volume. All guarantees of the
 * volume itself are checked as usual, including that every request is answered although a store
 * hangs.
 */
import assert from "node:assert/strict";
import { EXTENT_BLOCKS, EXTENT_BYTES } from "../../src/volume/disk/layout.ts";
import { sized } from "../size.ts";
import { chaos, type ChaosOptions } from "../volume/chaos.ts";
import { Stores } from "./stores.ts";

const SEEDS = Number(Deno.env.get("BASCULE_SNAPSHOT_SEEDS") ?? sized(4, 100));

function act(stores: Stores, step: number): void {
  const { random, nodes } = stores.world;
  const index = random.below(2);
  const { layer } = stores.sites[index]!;
  if (layer === null || nodes[index]!.volume === null) return;
  if (random.is(0.03)) stores.create(index, `s${step}`);
  if (layer.snapshots.length === 0) return;
  const label = random.pick(layer.snapshots);
  const { id, name, size } = label;
  stores.emptyExtents(index, id);
  if (random.is(0.002 * layer.snapshots.length)) stores.order(index, { what: "delete", name });
  if (random.is(0.05)) stores.sites[index]!.verifyChanges(label, layer.snapshots.at(-1) ?? label);
  if (random.is(0.3)) stores.verify(index, id, random.below(size / EXTENT_BYTES) * EXTENT_BLOCKS);
}

function disturb({ sites, world: { random } }: Stores): void {
  if (!random.is(0.004)) return;
  const { store } = random.pick(sites);
  random.pick([
    () => store.repair(),
    () => store.repair(),
    () => store.errno = 5,
    () => store.hangs = true,
    () => store.isConfigured = !store.isConfigured,
    () => store.damage(random.below(1000) / 1000),
  ])();
}

function lives(first: number, slots: number, faults: boolean, more: Partial<ChaosOptions> = {}) {
  let verified = 0;
  for (let seed = first; seed < first + SEEDS; seed++) {
    const stores = new Stores(slots);
    const onStep: ChaosOptions["onStep"] = (world, step) => {
      stores.world = world;
      act(stores, step);
      if (faults) disturb(stores);
      // Complete one extra operation, because the store needs several for each operation of the
      // volume.
      if (world.pending.length > 0) world.perform(world.random.below(world.pending.length));
    };
    const options = { seed, steps: 2500, power: seed % 2 === 0, open: stores.open, onStep };
    try {
      assert.equal(chaos({ ...options, ...more }), null);
    } catch (error) {
      throw new Error(`seed ${seed}: ${(error as Error).message}`, { cause: error });
    }
    verified += stores.verified;
  }
  assert.ok(verified > 10 * SEEDS, `only ${verified} chunks were verified`);
}

Deno.test("snapshots stay exact through crashes, power failures and failovers", () =>
  lives(0, 64, false, { strict: true }));

Deno.test("a store that is too small loses snapshots but no write", () => lives(10_000, 12, false));

Deno.test("a store that fails, hangs, decays or is bypassed loses snapshots but no write", () =>
  lives(20_000, 40, true));

Deno.test("snapshots are exact or gone when disks fail or hang", () =>
  lives(30_000, 40, false, { disks: true, hangs: true, onIoError: "detach" }));

Deno.test("snapshots stay exact while the volume grows", () =>
  lives(40_000, 64, false, { grows: true, internalMetadata: true }));

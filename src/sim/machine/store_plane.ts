/** Connects the snapshot store of a simulated replica to the thread of its data plane. */
import type { StoreIo } from "../../snapshot/types.ts";
import type { VolumeInit, VolumeIo } from "../../volume/types.ts";
import { openVolume, type Volume } from "../../volume/volume.ts";
import { SeededRandom } from "../ground/seeded_random.ts";
import { GARBAGE } from "../hardware/disk.ts";
import { type StoreDisk, valuesOf } from "../hardware/store_disk.ts";
import type { Buffers } from "./buffers.ts";
import type { PlaneHost, StoringReplica } from "./plane_host.ts";

interface Plane extends StoringReplica, VolumeIo {
  readonly machine: PlaneHost;
}

/** Opens a volume, inside the production snapshot layer if the replica has a store. */
export function openWithStore(plane: Plane, buffers: Buffers, init: VolumeInit): Volume {
  const { disk: { store, place }, machine: { world } } = plane;
  const buffer = (handle: number) => buffers.held(handle);
  const plain = (io: VolumeIo) => openVolume(io, init, place.open());
  const open = (io: VolumeIo) =>
    world.options.seals ? world.integrity.open(plane, io, buffer, plain) : plain(io);
  if (store === null) return open(plane);
  return world.snapshots.open(plane, {
    io: plane,
    init,
    store: store.isConfigured ? storeIo(plane, buffers, store) : null,
    open,
    blocks: () => plane.disk.cache.entries(),
    buffer,
  });
}

function storeIo(plane: Plane, buffers: Buffers, store: StoreDisk): StoreIo {
  const { disk, machine, machine: { world: { schedule, random, options } } } = plane;
  const model = SeededRandom.named(options.seed, `store of ${plane.volume} on ${machine.name}`);
  // A crash rarely falls between the operations of a fast store.
  const slowest = model.pick([0.5, 10, 60]);
  return store.open({
    beforeResync: model.is(0.85),
    later(complete) {
      schedule.after(store.latency + random.between(0.05, slowest), () =>
        plane.turn(() => {
          machine.effect();
          complete();
        }));
    },
    readBlocks(first, count, done) {
      const complete = () => {
        const errno = disk.errnoOf("read", first, count);
        const values = [
          ...disk.cache.subarray(first, first + count).map((_, i) => disk.at(first + i)),
        ];
        done(errno === 0 ? values : values.fill(GARBAGE), errno);
      };
      // Some reads are overtaken by a copy to the store and by the write that waited for it.
      const delay = disk.delay(first, count) + (random.is(0.1) ? random.between(0, 100) : 0);
      schedule.after(delay, () => disk.end(() => plane.turn(complete)));
    },
    retain: (buffer) => buffers.hold(buffers.held(buffer)),
    fill: (buffer, bytes) => buffers.held(buffer).set(valuesOf(bytes)),
    send: (message) => plane.sendControl(0, message),
  });
}

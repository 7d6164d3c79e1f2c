/** Assembles a data plane from its disk and its engine, and releases both if that fails. */
import type { Engine } from "../os/io/engine.ts";
import { closeQuietly } from "../os/libc.ts";
import { exemptFromWriteback } from "../os/process/scheduling.ts";
import type { ReplicaDisk } from "../disk/replica_disk.ts";
import type { WorkerInit, WorkerMessage } from "./control/messages.ts";
import { DataPlane } from "./data_plane.ts";
import { listenForPeers } from "./volume_init.ts";

/** Returns a data plane that is ready to start, or throws. */
export function createPlane<Kind extends Engine>(
  init: WorkerInit,
  post: (message: WorkerMessage) => void,
  make: { replica(): ReplicaDisk; engine(): { engine: Kind; reason: string } },
): { plane: DataPlane; engine: Kind } {
  // When memory is short, the kernel writes back pages of the volume's device. This thread has to take
  // them, so its own allocations must not wait for that writeback.
  if (init.device) exemptFromWriteback();
  using undo = new DisposableStack();
  undo.adopt(init.orders, closeQuietly);
  const replica = undo.adopt(make.replica(), (replica) => replica.close());
  const choice = undo.adopt(make.engine(), ({ engine }) => void engine.destroy(0, () => {}));
  const sockets = undo.adopt(listenForPeers(init.listen), (all) => all.forEach(closeQuietly));
  const plane = new DataPlane(init, replica, choice, post, sockets);
  undo.move();
  return { plane, engine: choice.engine };
}

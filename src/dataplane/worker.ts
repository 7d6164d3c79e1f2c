/**
 * The entry point of the data plane's Workers. The messages that a Worker receives determine whether it
 * serves one volume, serves several volumes, or opens and closes disks for such Workers.
 */
import { createEngine } from "../os/io/create_engine.ts";
import { openVolume } from "../volume/volume.ts";
import { ChangeDetector } from "../disk/change_detector.ts";
import { statDisk } from "../disk/disk.ts";
import { lockReplica, openReplicaDisk, releaseReplica } from "../disk/replica_disk.ts";
import {
  type DiskJob,
  type DiskResult,
  LOADED,
  type SharedStart,
  type WorkerInit,
  type WorkerMessage,
} from "./control/messages.ts";
import { createPlane } from "./create_plane.ts";
import type { OpenVolume } from "./data_plane.ts";
import { SharedLoop } from "./shared_loop.ts";
import { fatalOf, recordsOf } from "./volume_init.ts";
import type { RelayInit } from "./attachments/messages.ts";
import { serveRelay } from "./attachments/relay_plane.ts";
import { DRAIN_TIMEOUT_MS } from "./memory/operations.ts";

/** The part of a Worker's global scope that is used here. */
interface WorkerScope {
  onmessage: (event: { readonly data: WorkerInit | SharedStart | DiskJob | RelayInit }) => void;
  postMessage(message: unknown): void;
}

/** Makes this Worker a part of the data plane. Tests pass their own `open`. */
export function serveDataPlane(open: OpenVolume = openVolume): void {
  const scope = globalThis as unknown as WorkerScope;
  const post = (message: unknown) => scope.postMessage(message);
  let loop: SharedLoop | undefined;
  scope.onmessage = ({ data }) => {
    if (data.type === "share") return (loop ??= new SharedLoop(data.event, open, post)).run(data);
    try {
      if (data.type === "relay") return serveRelay(data, post);
      post(data.type === "bascule-data-plane" ? serveAlone(data, open, post) : carryOut(data));
    } catch (error) {
      post(fatalOf(error));
    }
  };
  post(LOADED);
}

/** Serves one volume until it is told to end. */
function serveAlone(
  init: WorkerInit,
  open: OpenVolume,
  post: (message: WorkerMessage) => void,
): WorkerMessage {
  const { plane } = createPlane(init, post, {
    replica: () => openReplicaDisk(init, init.io, ...recordsOf(init)),
    engine: () => createEngine(init.engine && { prefer: init.engine }),
  });
  try {
    plane.start(open);
    while (!plane.isOver) plane.turn(true);
  } finally {
    plane.stop();
    plane.end(DRAIN_TIMEOUT_MS);
  }
  return { type: "ended" };
}

function carryOut(job: DiskJob): DiskResult {
  const { init } = job;
  if (job.type === "release") {
    releaseReplica(job.release, new ChangeDetector(init));
    return { type: "released" };
  }
  const paths = init.metaDisk === "internal" ? [init.disk] : [init.disk, init.metaDisk];
  const devices = paths.flatMap((path) => statDisk(path).block ? [] : [Deno.statSync(path).dev]);
  const fileSystems = [...new Set(devices)].join();
  return { type: "locked", fileSystems, replica: lockReplica(init, init.io, ...recordsOf(init)) };
}

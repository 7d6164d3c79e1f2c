/** The entry point of a volume's Worker. It receives its settings, then runs the event loop. */
import { closeQuietly } from "../../os/libc.ts";
import { exemptFromWriteback } from "../../os/process/scheduling.ts";
import { openVolume } from "../../volume/volume.ts";
import type { WorkerInit, WorkerMessage } from "./control/messages.ts";
import { DataPlane, type OpenVolume } from "./data_plane.ts";

/** What a Worker's global scope has, as far as it is used here. */
interface WorkerScope {
  onmessage: ((event: { readonly data: unknown }) => void) | null;
  postMessage(message: WorkerMessage): void;
}

/**
 * Makes this Worker a data plane. Called by the main module when it finds itself in a Worker; `open`
 * is for tests.
 */
export function serveDataPlane(open: OpenVolume = openVolume): void {
  const scope = globalThis as unknown as WorkerScope;
  scope.onmessage = ({ data }) => {
    scope.onmessage = null;
    if (!isInit(data)) throw new Error("the I/O thread received an invalid start message");
    // The kernel writes pages of the volume's device back when it is short of memory. It must not wait for that
    // in this thread, which has to take them: all allocations here, the page cache's included, do without.
    if (data.device) exemptFromWriteback();
    try {
      startPlane(data, (message) => scope.postMessage(message)).run(open);
      scope.postMessage({ type: "ended" });
    } catch (error) {
      scope.postMessage({ type: "fatal", reason: reasonOf(error) });
    }
  };
  scope.postMessage({ type: "loaded" });
}

function startPlane(init: WorkerInit, post: (message: WorkerMessage) => void): DataPlane {
  try {
    return new DataPlane(init, post);
  } catch (error) {
    closeQuietly(init.orders);
    throw error;
  }
}

function isInit(data: unknown): data is WorkerInit {
  return typeof data === "object" && data !== null && "type" in data &&
    data.type === "bascule-data-plane";
}

/** What an operator can act upon is said in one line; a fault of the program with its place. */
function reasonOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  if (error.name === "DiskError" || error.name === "OsError") return error.message;
  return error.stack ?? error.message;
}

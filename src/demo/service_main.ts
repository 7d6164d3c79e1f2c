/** The entry point of the demo's service. It imports little, because its start is part of the outage. */
import { VOLUME } from "./configuration.ts";
import { SERVICE_PORT, serviceHost } from "./network.ts";
import { serveRecords } from "./record_service.ts";

/** Serves the records of the node that the environment names, until the process is ended. */
export function runService(): Promise<void> {
  const { BASCULE_NODE: node = "", BASCULE_RUNTIME_DIR: runtime = "" } = Deno.env.toObject();
  return serveRecords(`${runtime}/${VOLUME}.sock`, VOLUME, serviceHost(node), SERVICE_PORT);
}

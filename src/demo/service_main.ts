/**
 * The main module of the demo's service, which serves the records of the node that the environment
 * names until the process is ended. It imports little, because its start is part of the outage.
 */
import { VOLUME } from "./configuration.ts";
import { SERVICE_PORT, serviceHost } from "./network.ts";
import { serveRecords } from "./record_service.ts";

const { BASCULE_NODE: node = "", BASCULE_RUNTIME_DIR: runtime = "" } = Deno.env.toObject();
await serveRecords(`${runtime}/${VOLUME}.sock`, VOLUME, serviceHost(node), SERVICE_PORT);

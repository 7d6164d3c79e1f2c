/**
 * Reads `[status]`: the TCP address on which agents serve their status, and the allowed clients.
 *
 * @module
 */

import { type Endpoint, isLoopback, isUnspecified, parseEndpoint } from "../values/address.ts";
import { network } from "./exports.ts";
import { isHostName } from "../values/names.ts";
import type { Place, Problems } from "../syntax/problem.ts";
import { array, fail, type Reader, readTable, text } from "../syntax/schema.ts";
import type { TomlTable } from "../syntax/toml.ts";
import type { StatusConfig, VolumeConfig } from "../types.ts";

/** Reads `[status]`. Returns undefined if `listen` is missing or invalid. */
export function readStatus(
  table: TomlTable,
  volumes: readonly VolumeConfig[],
  problems: Problems,
): StatusConfig | undefined {
  return readTable(table, problems, (reader) => {
    const listen = reader.required("listen", endpoint, `"0.0.0.0:6940"`);
    const allow = reader.optional("allow", array(network, 1, "networks"));
    const names = reader.optional("names", array(hostName, 1, "names"));
    if (listen === undefined) return undefined;
    const { ip, port, text: address } = listen.value;
    if (!isLoopback(ip) && !table.entries.has("allow")) {
      problems.error(
        listen.at,
        `any host that can reach ${address} could read the cluster status; list the client ` +
          'networks: allow = ["192.0.2.0/24"]',
      );
    }
    checkPort(port, listen.at, volumes, problems);
    return {
      listen: address,
      host: ip.text,
      port,
      allow: allow?.value ?? [],
      names: names?.value ?? [],
    };
  });
}

/** Accepts only wildcard and loopback addresses, because all nodes use the same file. */
const endpoint: Reader<Endpoint> = (value, problems) => {
  const written = text(value, problems);
  if (written === undefined) return undefined;
  const read = parseEndpoint(written, { any: true });
  if ("error" in read) return fail(value, read.error, problems);
  const { ip, port, text: address } = read.value;
  if (isLoopback(ip) || isUnspecified(ip)) return read.value;
  return fail(
    value,
    `${address} can exist on only one node, but all nodes use the same configuration file; ` +
      `write "0.0.0.0:${port}" to listen on all addresses of each node, or "127.0.0.1:${port}" ` +
      "for local clients only",
    problems,
  );
};

const hostName: Reader<string> = (value, problems) => {
  const written = text(value, problems);
  if (written === undefined || isHostName(written)) return written?.toLowerCase();
  return fail(
    value,
    `${JSON.stringify(written)} is not a valid host name; write for example "example.org", ` +
      "without a port",
    problems,
  );
};

/**
 * Rejects a port that a volume uses. Only one listener could bind it, which might leave the volume
 * without replication.
 */
function checkPort(
  port: number,
  at: Place,
  volumes: readonly VolumeConfig[],
  problems: Problems,
): void {
  for (const { name, replicas, export: { tcp } } of volumes) {
    const replicated = replicas.some((one) =>
      [one, ...(one.more ?? [])].some((address) => address.port === port)
    );
    if (!replicated && tcp?.port !== port) continue;
    const user = replicated ? "replicas" : "export";
    problems.error(
      at,
      `port ${port} is already used by volumes.${name}.${user}; choose a different port`,
    );
    return;
  }
}

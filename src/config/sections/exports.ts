/**
 * Reads the `export` of a volume: either a Unix socket, or a TCP address with TLS settings and a
 * list of allowed networks. Volumes that specify the same socket share it.
 *
 * @module
 */

import { type Endpoint, isLoopback, parseEndpoint, parseNetwork } from "../values/address.ts";
import type { Claims } from "../values/claims.ts";
import { lineReference, type Place, type Problems } from "../syntax/problem.ts";
import {
  absolutePath,
  array,
  boolean,
  fail,
  type Field,
  integer,
  normalPath,
  type Reader,
  readTable,
  type TableReader,
  text,
  whyNotAbsolute,
} from "../syntax/schema.ts";
import { readAccess } from "../values/socket_access.ts";
import type { TomlTable, TomlValue } from "../syntax/toml.ts";
import type { ExportConfig, IpNetwork, TcpExportConfig, TlsConfig } from "../types.ts";

/** `sockaddr_un.sun_path` holds 108 bytes, including the terminating NUL. See unix(7). */
const MAX_SOCKET_PATH = 107;
/** Each connection that is in use needs about 100 KiB of memory. */
const MAX_CONNECTIONS = 1024;

/** The value of `tls` that messages propose. */
const SAFE_TLS = '{ certificate = "/etc/bascule/nbd.pem", key = "/etc/bascule/nbd-key.pem", ' +
  'ca = "/etc/bascule/clients.pem" }';
const SAFE_PSK = '{ psk = "/etc/bascule/nbd.psk" }';

/** The other parts of the configuration, against which exports are validated. */
export interface ExportContext {
  readonly claims: Claims;
  readonly problems: Problems;
  /** The runtime directory, which holds the default export sockets. */
  readonly runtime: string;
  /** The sockets that earlier volumes use. */
  readonly sockets: Map<string, SharedSocket>;
}

/** The settings of a socket, and the position of its first use in the file. */
export interface SharedSocket {
  readonly config: ExportConfig;
  readonly at: Place;
}

/** The parsed address of an export, without its other settings. */
interface Address {
  readonly address: string;
  readonly path: string;
  readonly endpoint?: Endpoint;
}

/**
 * Reads the key `export`, or returns the volume's default socket if the key is absent. Returns
 * undefined after an error.
 */
export function readExport(
  reader: TableReader,
  volume: string | undefined,
  at: Place,
  context: ExportContext,
): ExportConfig | undefined {
  let written = false;
  const field = reader.optional("export", (value, problems) => {
    written = true;
    return exportValue(value, problems);
  });
  const config = written
    ? field?.value
    : volume === undefined
    ? undefined
    : defaultSocket(volume, at, context);
  if (config !== undefined) claimSocket(config, field?.at ?? at, context);
  return config;
}

const exportValue: Reader<ExportConfig> = (value, problems) => {
  if (value.kind !== "table") {
    const address = exportAddress(value, problems);
    if (address === undefined) return undefined;
    const config = assemble(address, value, undefined, [], undefined, problems);
    if (config) checkClients(config, value.at, undefined, problems);
    return config;
  }
  return readTable(value, problems, (reader) => {
    const address = reader.required("address", exportAddress, `"tcp://192.0.2.3:10809"`);
    const tls = reader.optional("tls", tlsValue);
    const allow = reader.optional("allow", array(network, 1, "networks"));
    const connections = reader.optional("connections", integer(1, MAX_CONNECTIONS));
    const anonymous = reader.optional("anonymous", boolean);
    const access = readAccess(reader);
    if (address === undefined) return undefined;
    if (address.value.endpoint !== undefined && access.access !== undefined) {
      return fail(
        value,
        "owner, group and mode apply only to a Unix socket; for TCP, control access with tls " +
          "and allow",
        problems,
      );
    }
    if (address.value.endpoint === undefined) {
      for (const [key, found] of Object.entries({ tls, allow, anonymous })) {
        if (found === undefined) continue;
        problems.error(
          found.at,
          `${key} does not apply to a Unix socket, where the file mode controls access; remove ` +
            "the key",
        );
      }
    }
    // An invalid key has already been reported, and must not also be reported as missing.
    if (value.entries.has("tls") && tls === undefined) return undefined;
    if (value.entries.has("allow") && allow === undefined) return undefined;
    const config = assemble(
      address.value,
      value,
      tls?.value,
      allow?.value ?? [],
      connections?.value,
      problems,
    );
    if (config) checkClients(config, value.at, anonymous, problems);
    return config && { ...config, ...access };
  });
};

/**
 * `anonymous` is no part of the parsed configuration, so adding or removing it keeps the hash, and
 * disconnects no client.
 */
function checkClients(
  { address, tcp }: ExportConfig,
  at: Place,
  anonymous: Field<boolean> | undefined,
  problems: Problems,
): void {
  if (tcp === undefined) return;
  if (tcp.tls !== null && ("psk" in tcp.tls || tcp.tls.ca !== undefined)) {
    if (!anonymous?.value) return;
    return problems.error(
      anonymous.at,
      "tls requires credentials from every client; remove this key",
    );
  }
  const who = tcp.allow.length === 0 ? "any local user" : "any user of a machine in allow";
  const fix = tcp.tls === null
    ? `set tls = ${SAFE_PSK}`
    : 'add ca = "/etc/bascule/clients.pem" to tls';
  problems.hazard(
    at,
    { kind: "open-export", subject: `${at.key} ${address}` },
    `${who} can read and write the volume at ${address}; to require credentials, ${fix}, or add ` +
      "anonymous = true to the export if all these users are trusted",
    anonymous?.value,
  );
}

function assemble(
  { address, path, endpoint }: Address,
  value: TomlValue,
  tls: TlsConfig | "none" | undefined,
  allow: readonly IpNetwork[],
  connections: number | undefined,
  problems: Problems,
): ExportConfig | undefined {
  const limit = connections === undefined ? {} : { connections };
  if (endpoint === undefined) return { address, path, ...limit };
  const reachable = !isLoopback(endpoint.ip);
  if (reachable && tls === undefined) {
    return fail(
      value,
      `${address} is reachable from other machines, but tls is not set; write export = { ` +
        `address = "${address}", tls = ${SAFE_TLS}, allow = ["192.0.2.0/24"] }`,
      problems,
    );
  }
  if (reachable && allow.length === 0) {
    return fail(
      value,
      `any host that can reach ${address} could read and write the volume; list the client ` +
        `networks: export = { address = "${address}", allow = ["192.0.2.0/24"], … }`,
      problems,
    );
  }
  const tcp: TcpExportConfig = {
    host: endpoint.ip.text,
    port: endpoint.port,
    tls: typeof tls === "object" ? tls : null,
    allow,
  };
  return { address, path: "", tcp, ...limit };
}

const exportAddress: Reader<Address> = (value, problems) => {
  const address = text(value, problems);
  if (address === undefined) return undefined;
  if (address.startsWith("tcp://")) {
    const read = parseEndpoint(address.slice("tcp://".length), { any: true });
    if ("error" in read) return fail(value, read.error, problems);
    return { address: `tcp://${read.value.text}`, path: "", endpoint: read.value };
  }
  if (!address.startsWith("unix:")) {
    return fail(
      value,
      `${JSON.stringify(address)} is neither a Unix socket nor a TCP address; write ` +
        "unix:/run/bascule/NAME.sock or tcp://ADDRESS:10809",
      problems,
    );
  }
  const path = address.slice("unix:".length);
  const why = whyNotAbsolute(path) ?? whyTooLong(path);
  return why === undefined ? { address, path: normalPath(path) } : fail(value, why, problems);
};

const tlsValue: Reader<TlsConfig | "none"> = (value, problems) => {
  if (value.kind === "string" && value.value === "none") return "none";
  if (value.kind !== "table") {
    return fail(value, `write tls = ${SAFE_TLS}, or tls = ${SAFE_PSK}`, problems);
  }
  return value.entries.has("psk") ? preSharedKeys(value, problems) : certificates(value, problems);
};

const certificates = (table: TomlTable, problems: Problems): TlsConfig | undefined =>
  readTable(table, problems, (reader) => {
    const certificate = reader.required("certificate", absolutePath, `"/etc/bascule/nbd.pem"`);
    const key = reader.required("key", absolutePath, `"/etc/bascule/nbd-key.pem"`);
    const ca = reader.optional("ca", absolutePath);
    reader.refused(
      "clients",
      "client certificates are verified against a certificate authority; specify its file with ca",
    );
    if (certificate === undefined || key === undefined) return undefined;
    // An invalid `ca` must not be treated as absent, which would disable client authentication.
    if (table.entries.has("ca") && ca === undefined) return undefined;
    const files = { certificate: certificate.value, key: key.value };
    return ca === undefined ? files : { ...files, ca: ca.value };
  });

const preSharedKeys = (table: TomlTable, problems: Problems): TlsConfig | undefined =>
  readTable(table, problems, (reader) => {
    const psk = reader.required("psk", absolutePath, `"/etc/bascule/nbd.psk"`);
    for (const other of ["certificate", "key", "ca"]) {
      reader.refused(
        other,
        "psk authenticates both sides with a pre-shared key, without certificates; remove " +
          `either ${other} or psk`,
      );
    }
    return psk === undefined ? undefined : { psk: psk.value };
  });

/** Reads an IP network, such as an entry of `allow`. */
export const network: Reader<IpNetwork> = (value, problems) => {
  const written = text(value, problems);
  if (written === undefined) return undefined;
  const read = parseNetwork(written);
  return "error" in read ? fail(value, read.error, problems) : read.value;
};

function defaultSocket(name: string, at: Place, context: ExportContext): ExportConfig | undefined {
  const path = normalPath(`${context.runtime}/${name}.sock`);
  const why = whyTooLong(path);
  if (why === undefined) return { address: `unix:${path}`, path };
  context.problems.error(at, why);
  return undefined;
}

/**
 * Reserves an export's socket. Only other volumes may share it, and only with identical settings.
 */
function claimSocket(config: ExportConfig, at: Place, context: ExportContext): void {
  const { claims, problems, sockets } = context;
  const { tcp, path } = config;
  const what = tcp === undefined ? `socket ${path}` : `address ${config.address.slice(6)}`;
  const first = sockets.get(what);
  if (first === undefined) {
    sockets.set(what, { config, at });
    claims.claim(what, at, problems);
  } else if (!sameService(first.config, config)) {
    problems.error(
      at,
      `${what} is shared with ${first.at.key} ${lineReference(first.at)}, which has different ` +
        "settings for tls, allow or connections; use the same settings for both",
    );
  } else if (JSON.stringify(first.config.access) !== JSON.stringify(config.access)) {
    problems.error(
      at,
      `${what} is shared with ${first.at.key} ${lineReference(first.at)}, which has a different ` +
        "owner, group or mode; use the same settings for both",
    );
  }
}

function sameService(one: ExportConfig, other: ExportConfig): boolean {
  const service = ({ tcp, connections }: ExportConfig) => JSON.stringify([tcp, connections]);
  return service(one) === service(other);
}

function whyTooLong(path: string): string | undefined {
  const length = new TextEncoder().encode(path).length;
  if (length <= MAX_SOCKET_PATH) return undefined;
  return `socket path ${path} has ${length} bytes, but the system allows only ` +
    `${MAX_SOCKET_PATH}; choose a shorter path`;
}

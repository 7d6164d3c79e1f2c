/** Reads `[power]`: the UPSes of the nodes, and when and how the cluster shuts down. */

import { POWER_ACTIONS, type PowerConfig, type UpsConfig } from "../power_types.ts";
import type { Problems } from "../syntax/problem.ts";
import {
  absolutePath,
  array,
  choice,
  duration,
  fail,
  integer,
  type Reader,
  readTable,
  text,
} from "../syntax/schema.ts";
import { didYouMean } from "../syntax/suggest.ts";
import type { TomlTable } from "../syntax/toml.ts";
import { isLoopback, parseIp } from "../values/address.ts";
import { isHostName } from "../values/names.ts";

const UPSD_PORT = 3493;
/** The poll interval is limited because upsd disconnects a client that is silent for 60 s. */
const MAX_POLL_INTERVAL_MS = 30_000;
/**
 * The UPSes of a node are limited in number and name length, because every heartbeat lists them.
 */
const LIMITS = { supplies: 4, characters: 120 } as const;
const ADDRESS = /^([\w.-]+)@(?:\[([^\]]+)\]|([^:[\]]+))(?::(\d{1,5}))?$/;

type Address = Omit<UpsConfig, "id">;

/** Reads the table. `nodes` are the names of all nodes. */
export function readPower(
  table: TomlTable,
  nodes: readonly string[],
  problems: Problems,
): PowerConfig | undefined {
  return readTable(table, problems, (reader) => {
    const ups = reader.required("ups", byNode(nodes), `"rack@192.0.2.1"`)?.value;
    const user = reader.optional("user", word);
    const passwordFile = reader.optional("password_file", absolutePath);
    const poll = reader.optional("poll_interval", duration(100));
    const pollInterval = poll?.value ?? 2000;
    const action = reader.optional("action", choice(POWER_ACTIONS));
    const rest = {
      pollInterval,
      unreachableTimeout: reader.optional("unreachable_timeout", duration(2 * pollInterval))
        ?.value ?? Math.max(15_000, 3 * pollInterval),
      moveAfter: reader.optional("move_after", duration(pollInterval))?.value ?? 30_000,
      shutdownCharge: reader.optional("shutdown_charge", integer(0, 100))?.value ?? 20,
      shutdownRuntime: reader.optional("shutdown_runtime", duration(0))?.value ?? 180_000,
      action: action?.value ?? "poweroff",
      powerCycleCommand: reader.optional("power_cycle_command", word)?.value ?? "shutdown.return",
    };
    if (poll !== undefined && poll.value > MAX_POLL_INTERVAL_MS) {
      problems.error(poll.at, 'upsd disconnects idle clients; write at most "30s"');
    }
    const half = user ?? passwordFile;
    if (half !== undefined && reader.has("user") !== reader.has("password_file")) {
      problems.error(half.at, "a login to upsd needs both user and password_file; add the other");
    } else if (action?.value === "power-cycle" && !reader.has("user")) {
      problems.error(
        action.at,
        "upsd accepts commands only after a login; add user and password_file",
      );
    }
    const login = user && passwordFile && { user: user.value, passwordFile: passwordFile.value };
    return ups && { ups, ...login, ...rest };
  });
}

/** One value for all nodes, or a table with a value for each node that has a UPS. */
function byNode(nodes: readonly string[]): Reader<PowerConfig["ups"]> {
  return (value, problems) => {
    if (value.kind !== "table") {
      const all = supplies(value, problems);
      return all && Object.fromEntries(nodes.map((node) => [node, identified(all, node)]));
    }
    if (value.entries.size === 0) {
      return fail(value, "the table is empty; list a UPS for at least one node", problems);
    }
    return Object.fromEntries([...value.entries].flatMap(([node, entry]) => {
      if (!nodes.includes(node)) {
        const hint = didYouMean(node, nodes) || `; the nodes are ${nodes.join(", ")}`;
        problems.error(entry.at, `there is no node ${node}${hint}`);
      }
      const own = supplies(entry.value, problems);
      return own === undefined ? [] : [[node, identified(own, node)] as const];
    }));
  };
}

function identified(addresses: readonly Address[], node: string): UpsConfig[] {
  return addresses.map(({ name, host, port }) => {
    const ip = parseIp(host);
    const isLocal = host === "localhost" || ip !== undefined && isLoopback(ip);
    const where = isLocal ? node : ip?.family === 6 ? `[${host}]` : host;
    return { id: `${name}@${where}${port === UPSD_PORT ? "" : `:${port}`}`, name, host, port };
  });
}

const supplies: Reader<readonly Address[]> = (value, problems) => {
  if (value.kind !== "array") {
    const only = address(value, problems);
    return only && [only];
  }
  const all = array(address, 1, "UPSes")(value, problems) ?? [];
  if (all.length > LIMITS.supplies) {
    return fail(value, `a node can have at most ${LIMITS.supplies} UPSes`, problems);
  }
  const isUnique = new Set(identified(all, "").map(({ id }) => id)).size === all.length;
  return isUnique ? all : fail(value, "a UPS is listed twice; remove one of them", problems);
};

const address: Reader<Address> = (value, problems) => {
  const written = text(value, problems);
  if (written === undefined) return undefined;
  const [, name, bracketed, plain = "", digits = `${UPSD_PORT}`] = ADDRESS.exec(written) ?? [];
  const host = parseIp(bracketed ?? plain)?.text ?? (isHostName(plain) && plain.toLowerCase());
  const port = Number(digits);
  if (name && host && port >= 1 && port <= 65535 && written.length <= LIMITS.characters) {
    return { name, host, port };
  }
  return fail(
    value,
    `${JSON.stringify(written)} is not the address of a UPS; write NAME@HOST or NAME@HOST:PORT ` +
      'with the name from ups.conf, for example "rack@192.0.2.1"',
    problems,
  );
};

const word: Reader<string> = (value, problems) => {
  const written = text(value, problems);
  if (written === undefined || /^[!-~]+$/.test(written)) return written;
  return fail(value, "upsd expects one word of printable ASCII characters", problems);
};

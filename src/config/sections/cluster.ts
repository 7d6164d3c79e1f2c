/**
 * Reads the `[cluster]` and `[paths]` tables.
 *
 * @module
 */

import { DEFAULT_KEY_FILE, DEFAULT_PATHS } from "../values/default_paths.ts";
import { boundedCommand } from "../values/bounded_command.ts";
import { checkPlainName } from "../values/names.ts";
import type { Problems } from "../syntax/problem.ts";
import { pingTargets } from "../values/ping.ts";
import {
  absolutePath,
  boolean,
  choice,
  duration,
  type Field,
  pathTo,
  readTable,
  type TableReader,
  text,
} from "../syntax/schema.ts";
import type { TomlTable } from "../syntax/toml.ts";
import { type ClusterConfig, type PathsConfig, QUORUM_MODES, type QuorumMode } from "../types.ts";
import { formatDuration } from "../syntax/units.ts";
import { MIN_VOTERS } from "./nodes.ts";
import { fitWatchdog, watchdog } from "./watchdog.ts";

/** The warning about survivor mode that `check` and a starting agent print. */
export const SURVIVOR_RISK =
  'with quorum = "survivor", a network partition causes split brain: both nodes become active ' +
  "with the same virtual IP addresses, their data diverges, and the writes of one node are " +
  'eventually lost; to prevent this, use "fencing", or "majority" with a witness';
/** The additional warning about `boot_alone`. */
export const BOOT_ALONE_RISK =
  "with boot_alone = true, a node that boots while the other node is down serves its own copy " +
  "of the data, which may be missing everything that the other node wrote in the meantime";

/** More frequent heartbeats would add load without improving failure detection. */
const MIN_KEEPALIVE_MS = 10;

/** The default times in milliseconds. They are part of the configuration hash and cannot change. */
const DEADTIME = 1000;
const KEEPALIVE = 200;

/**
 * The default of `fence_delay` in milliseconds. It exceeds the time needed to power a machine off
 * through its BMC.
 */
const FENCE_DELAY = 5000;

/** The default timeout of the alert command, in milliseconds. */
const ALERT_TIMEOUT = 30_000;
const ALERT_EXAMPLE = `["/usr/bin/mail", "-s", "bascule", "admin@example.org"]`;

const MIN_PING_INTERVAL_MS = 200;
const MAX_DRAIN_TIMEOUT_MS = 10_000;

/** The settings in `[cluster]`, including the defaults that groups inherit. */
export interface ReadCluster extends ClusterConfig {
  /** The default ping targets, for groups that specify none. */
  readonly ping: readonly string[];
}

/** Reads `[cluster]`. Returns undefined if a required key is missing or invalid. */
export function readCluster(
  table: TomlTable,
  voters: number,
  problems: Problems,
): ReadCluster | undefined {
  return readTable(table, problems, (reader) => {
    const name = reader.required("name", text, `"web"`);
    if (name !== undefined) checkPlainName(name.value, name.at, problems);
    const keyFile = reader.optional("key_file", absolutePath);
    const { keepalive, deadtime } = readHeartbeatTimes(reader, table, problems);
    const warntime = reader.optional("warntime", duration());
    const initdead = reader.optional("initdead", duration());
    const shrinkAfter = reader.optional("shrink_after", duration());
    const ping = reader.optional("ping", pingTargets);
    const pingInterval = reader.optional("ping_interval", duration(MIN_PING_INTERVAL_MS));
    const pingSettle = reader.optional("ping_settle", duration());
    const realtime = reader.optional("realtime", boolean);
    const connections = readConnections(reader, problems);
    const alert = reader.optional("alert", boundedCommand(ALERT_TIMEOUT, ALERT_EXAMPLE));
    const watches = reader.optional("watchdog", watchdog);
    const quorum = readQuorum(reader, table, voters, problems);
    const fenceDelay = reader.optional("fence_delay", duration(0));
    const bootAlone = reader.optional("boot_alone", boolean);
    if (quorum !== undefined) checkMode(quorum, { fenceDelay, bootAlone }, problems);
    checkTimes({ keepalive, deadtime, warntime, initdead, shrinkAfter }, problems);
    const everyPing = pingInterval?.value ?? 1000;
    if (pingSettle !== undefined) {
      atLeast(
        pingSettle,
        3 * everyPing,
        "three ping intervals, so one lost packet could move a group",
        problems,
      );
    }

    if (!name || !keepalive || !deadtime || !quorum) return undefined;
    const times = { keepalive: keepalive.value, deadtime: deadtime.value, quorum: quorum.value };
    return {
      ...(watches && { watchdog: fitWatchdog(watches, times, problems) }),
      name: name.value,
      keyFile: keyFile?.value ?? DEFAULT_KEY_FILE,
      keepalive: keepalive.value,
      warntime: warntime?.value ?? Math.floor(deadtime.value / 2),
      deadtime: deadtime.value,
      initdead: initdead?.value ?? 10 * deadtime.value,
      shrinkAfter: shrinkAfter?.value ?? 10 * deadtime.value,
      quorum: quorum.value,
      pingInterval: everyPing,
      pingSettle: pingSettle?.value ?? 10 * everyPing,
      ping: ping?.value ?? [],
      fenceDelay: fenceDelay?.value ?? FENCE_DELAY,
      bootAlone: bootAlone?.value ?? false,
      realtime: realtime?.value ?? true,
      ...connections,
      ...(alert !== undefined && { alert: alert.value }),
    };
  });
}

/** Keys that are not written stay absent, which preserves older hashes. */
function readConnections(
  reader: TableReader,
  problems: Problems,
): Pick<ClusterConfig, "resetConnections" | "drainTimeout"> {
  const resets = reader.optional("reset_connections", boolean);
  const drain = reader.optional("drain_timeout", duration(0));
  if (drain && drain.value > MAX_DRAIN_TIMEOUT_MS) {
    problems.error(
      drain.at,
      `new clients would wait for up to ${formatDuration(drain.value)} in every switchover; ` +
        `write at most "${formatDuration(MAX_DRAIN_TIMEOUT_MS)}"`,
    );
  } else if (drain && resets?.value === false) {
    problems.warning(drain.at, "this key has no effect with reset_connections = false; remove it");
  }
  return {
    ...(resets && { resetConnections: resets.value }),
    ...(drain && { drainTimeout: drain.value }),
  };
}

/** Applies the defaults. An invalid value gets none, because it would cause misleading errors. */
function readHeartbeatTimes(
  reader: TableReader,
  { at }: TomlTable,
  problems: Problems,
): Pick<Times, "keepalive" | "deadtime"> {
  const keepalive = reader.optional("keepalive", duration(MIN_KEEPALIVE_MS));
  const written = reader.optional("deadtime", duration());
  const deadtime = reader.has("deadtime") ? written : { value: DEADTIME, at };
  if (keepalive && !reader.has("deadtime") && 2 * keepalive.value > DEADTIME) {
    problems.error(
      keepalive.at,
      `${formatDuration(keepalive.value)} is more than half of the default deadtime of ` +
        `${formatDuration(DEADTIME)}, so one lost heartbeat could cause a failover; add ` +
        `deadtime = "${formatDuration(5 * keepalive.value)}"`,
    );
    return { keepalive, deadtime: undefined };
  }
  if (reader.has("keepalive") || deadtime === undefined) return { keepalive, deadtime };
  const fifth = Math.max(MIN_KEEPALIVE_MS, Math.floor(deadtime.value / 5));
  return { keepalive: { value: Math.min(KEEPALIVE, fifth), at }, deadtime };
}

/**
 * Reads the quorum mode. A two-node cluster must set it explicitly, because `fencing` needs
 * hardware and `survivor` risks data.
 */
function readQuorum(
  reader: TableReader,
  table: TomlTable,
  voters: number,
  problems: Problems,
): Field<QuorumMode> | undefined {
  const written = reader.optional("quorum", choice(QUORUM_MODES));
  if (reader.has("quorum")) return written;
  const at = { ...table.at, key: pathTo(table, "quorum") };
  if (voters >= MIN_VOTERS) return { value: "majority", at };
  problems.error(
    at,
    `this key is required with fewer than ${MIN_VOTERS} nodes; add a third node with ` +
      'witness = true, or add quorum = "fencing" and a fence method for each of two nodes',
  );
  return undefined;
}

/** The configured durations that are measured from the last heartbeat. */
type Times = Readonly<
  Record<
    "keepalive" | "deadtime" | "warntime" | "initdead" | "shrinkAfter",
    Field<number> | undefined
  >
>;

/**
 * Checks that the durations are ordered: keepalive, warntime, deadtime, and then initdead and
 * shrink_after.
 */
function checkTimes(
  { keepalive, deadtime, warntime, initdead, shrinkAfter }: Times,
  problems: Problems,
): void {
  if (keepalive !== undefined && deadtime !== undefined) {
    const least = 2 * keepalive.value;
    atLeast(
      deadtime,
      least,
      "twice the keepalive, so one lost heartbeat could cause a failover",
      problems,
    );
  }
  if (warntime !== undefined) {
    if (keepalive !== undefined) atLeast(warntime, keepalive.value, "the keepalive", problems);
    if (deadtime !== undefined && warntime.value > deadtime.value) {
      const latest = formatDuration(deadtime.value);
      problems.error(
        warntime.at,
        `${formatDuration(warntime.value)} is longer than the deadtime; write at most "${latest}"`,
      );
    }
  }
  for (const later of [initdead, shrinkAfter]) {
    if (later !== undefined && deadtime !== undefined) {
      atLeast(later, deadtime.value, "the deadtime", problems);
    }
  }
}

/** Warns about the risks of the quorum mode, and about keys that apply only to another mode. */
function checkMode(
  quorum: Field<QuorumMode>,
  { fenceDelay, bootAlone }: {
    readonly fenceDelay: Field<number> | undefined;
    readonly bootAlone: Field<boolean> | undefined;
  },
  problems: Problems,
): void {
  if (quorum.value === "survivor") problems.warning(quorum.at, SURVIVOR_RISK);
  if (fenceDelay !== undefined && quorum.value !== "fencing") {
    problems.warning(
      fenceDelay.at,
      `this key has no effect with quorum = "${quorum.value}"; remove it`,
    );
  }
  if (bootAlone === undefined) return;
  if (quorum.value === "survivor") {
    if (bootAlone.value) problems.warning(bootAlone.at, BOOT_ALONE_RISK);
  } else {
    problems.warning(
      bootAlone.at,
      `this key has no effect with quorum = "${quorum.value}"; remove it`,
    );
  }
}

/** Reads `[paths]`. Directories from the command line override those in the file. */
export function readPaths(
  table: TomlTable | undefined,
  overrides: Partial<PathsConfig>,
  problems: Problems,
): PathsConfig {
  const written: Partial<PathsConfig> = table === undefined ? {} : readTable(
    table,
    problems,
    (reader) => {
      const state = reader.optional("state", absolutePath)?.value;
      const runtime = reader.optional("runtime", absolutePath)?.value;
      return { ...(state && { state }), ...(runtime && { runtime }) };
    },
  );
  return { ...DEFAULT_PATHS, ...written, ...overrides };
}

function atLeast(field: Field<number>, least: number, what: string, problems: Problems): void {
  if (field.value >= least) return;
  const written = formatDuration(field.value);
  problems.error(
    field.at,
    `${written} is shorter than ${what}; write at least "${formatDuration(least)}"`,
  );
}

/**
 * Reads the resources of a group, either in the short form (`"ip:192.0.2.3/24"`) or as tables.
 *
 * @module
 */
import { SERVICE_START_TIMEOUT } from "../constraints/resource_times.ts";
import { warnOfEngine } from "./unguarded_containers.ts";
import { ipResource, readIp } from "./ip_resource.ts";
import { readRoute, routeOfLine } from "./route_resource.ts";
import { mountResource, readMount } from "./mounts.ts";
import { checkPlainName } from "../values/names.ts";
import type { Place, Problems } from "../syntax/problem.ts";
import { argv, userName, valueFiles, variables } from "../values/program.ts";
import { type ResourceContext, type Times, times } from "./resource_context.ts";
import {
  absolutePath,
  duration,
  fail,
  type Field,
  integer,
  type Reader,
  readTable,
  type TableReader,
  text,
} from "../syntax/schema.ts";
import { isServiceKind, type ServiceKind, SERVICES } from "./service_resources.ts";
import { stopSignal } from "../values/stop_signal.ts";
import { didYouMean } from "../syntax/suggest.ts";
import type { TomlTable, TomlValue } from "../syntax/toml.ts";
import type { CommandResource, ProcessResource, ResourceConfig } from "../types.ts";
import { GUEST_FALL, readHealth } from "./health.ts";
import { readExternal } from "./provided_addresses.ts";

type Kind = Exclude<ResourceConfig["kind"], "attachment">;

const KINDS: readonly Kind[] = [
  "volume",
  "mount",
  "ip",
  "process",
  "command",
  "systemd",
  "lsb",
  "heartbeat",
  "ocf",
  "container",
  "route",
  "vm",
  "compose",
  "external",
];

/** The default stop timeout of a mount. Unmounting may have to write gigabytes of cached data. */
const UNMOUNT_TIMEOUT = 300_000;

/** The default start timeout of a mount. A preceding fsck reads all metadata of the file system. */
const MOUNT_TIMEOUT = 3_600_000;

const MAX_RESTARTS = 1000;

const MAX_CHECKS = 100;

/** Reads one resource in either form. */
export function resource(context: ResourceContext): Reader<ResourceConfig> {
  return (value, problems) => {
    if (value.kind === "table") return fromTable(value, context);
    if (value.kind === "string") return fromLine(value, value.value, context);
    return fail(value, `write "KIND:NAME" or a table { kind = "…", … }`, problems);
  };
}

function fromLine(
  value: TomlValue,
  line: string,
  context: ResourceContext,
): ResourceConfig | undefined {
  const { problems } = context;
  const colon = line.indexOf(":");
  const word = colon < 0 ? line : line.slice(0, colon);
  const kind = checkKind(word, value.at, problems, line);
  const rest = line.slice(colon + 1);
  if (kind !== undefined && isServiceKind(kind)) {
    return SERVICES[kind].line(colon < 0 ? "" : rest, value.at, serviceTimes(kind), context);
  }
  switch (kind) {
    case undefined:
      return undefined;
    case "volume":
      return volumeResource({ value: colon < 0 ? "" : rest, at: value.at }, times(false), context);
    case "mount":
      return mountResource({ value: rest, at: value.at }, mountTimes(), {}, context);
    case "ip":
      return ipResource({ value: colon < 0 ? "" : rest, at: value.at }, times(true), {}, context);
    case "route":
      return routeOfLine({ value: rest, at: value.at }, times(true), context);
    case "external":
      return needsTable(
        value,
        `{ kind = "external", address = "203.0.113.7", provider = "cloud" }`,
      );
    case "process":
      return needsTable(value, `{ kind = "process", name = "web", command = ["/usr/bin/web"] }`);
    case "command":
      return needsTable(
        value,
        `{ kind = "command", name = "web", start = ["/usr/bin/web", "start"], stop = […] }`,
      );
  }
  function needsTable(at: TomlValue, form: string): undefined {
    const article = kind === "external" ? "an" : "a";
    return fail(at, `${article} ${kind} resource requires the table form; write ${form}`, problems);
  }
}

function fromTable(value: TomlTable, context: ResourceContext): ResourceConfig | undefined {
  const { problems } = context;
  const written = value.entries.get("kind")?.value;
  const word = written === undefined ? undefined : text(written, problems);
  const kind = word === undefined ? undefined : checkKind(word, written?.at ?? value.at, problems);
  if (kind === undefined) {
    if (written === undefined) {
      fail(
        value,
        `this resource has no kind; add kind = "…", one of ${KINDS.join(", ")}`,
        problems,
      );
    }
    return undefined;
  }
  return readTable(value, problems, (reader) => {
    reader.optional("kind", text);
    if (isServiceKind(kind)) {
      const times = () => readTimes(reader, true, context, undefined, serviceTimes(kind));
      const read = SERVICES[kind].table(reader, times, context);
      if (kind !== "vm" || !read?.healthCheck || reader.has("fall")) return read;
      return { ...read, healthCheck: { ...read.healthCheck, fall: GUEST_FALL } };
    }
    return READERS[kind](reader, context);
  });
}

const READERS: Readonly<
  Record<
    Exclude<Kind, ServiceKind>,
    (reader: TableReader, context: ResourceContext) => ResourceConfig | undefined
  >
> = {
  volume: readVolume,
  mount: (reader, context) => {
    const times = () => readTimes(reader, true, context, undefined, mountTimes());
    return readMount(reader, times, context);
  },
  ip: (reader, context) => readIp(reader, () => readTimes(reader, true, context), context),
  route: (reader, context) => readRoute(reader, () => readTimes(reader, true, context), context),
  external: (reader, context) => readExternal(reader, readTimes(reader, true, context), context),
  process: readProcess,
  command: readCommand,
};

/**
 * Suggests the correct syntax for an entry that appears to be copied from Heartbeat's haresources.
 */
function haresourcesHint(line: string): string {
  if (/^[\d.]+\/\d+$/.test(line)) return `; write "ip:${line}"`;
  if (line.includes("::")) return `; write "heartbeat:${line}"`;
  return /^[\w.@-]+$/.test(line) ? `; write "systemd:${line}" for a service` : "";
}

/** `line` is the resource's short form, from which a correction is suggested if no kind is similar. */
function checkKind(
  word: string,
  at: Place,
  problems: Problems,
  line = "",
): Kind | undefined {
  const kind = KINDS.find((known) => known === word);
  if (kind !== undefined) return kind;
  const known = `the kinds are ${KINDS.join(", ")}`;
  const guess = /^(file_?system|fs)$/i.test(word)
    ? '; to mount a file system, write "mount:/srv" after its volume' +
      (line.includes("::") ? `, or "heartbeat:${line}"` : "")
    : didYouMean(word, KINDS) || haresourcesHint(line);
  problems.error(at, `${JSON.stringify(word)} is not a resource kind; ${known}${guess}`);
  return undefined;
}

function readVolume(reader: TableReader, context: ResourceContext): ResourceConfig | undefined {
  const volume = reader.required("volume", text, `"data"`);
  const base = readTimes(reader, false, context, "volume");
  return volume && volumeResource(volume, base, context);
}

function volumeResource(
  name: Field<string>,
  base: Times,
  { volumes, claims, problems, before }: ResourceContext,
): ResourceConfig | undefined {
  before.push(name.value);
  if (!volumes.has(name.value)) {
    const known = [...volumes.keys()];
    const hint = didYouMean(name.value, known) ||
      (known.length === 0 ? "; add [volumes.NAME]" : `; the volumes are ${known.join(", ")}`);
    problems.error(name.at, `there is no volume ${JSON.stringify(name.value)}${hint}`);
    return undefined;
  }
  claims.claim(`volume ${name.value}`, name.at, problems);
  const kind = volumes.get(name.value)!.shared ? "attachment" : "volume";
  return { kind, id: `${kind}:${name.value}`, ...base, volume: name.value };
}

function readProcess(reader: TableReader, context: ResourceContext): ProcessResource | undefined {
  const id = readId("process", reader, context);
  const command = reader.required("command", argv, `["/usr/bin/web"]`);
  const execSettings = readExecSettings(reader);
  const signal = reader.optional("stop_signal", stopSignal);
  const { healthCheck, ...base } = readTimes(reader, false, context, "process");
  if (!id || !command) return undefined;
  warnOfEngine(command, context.problems);
  return {
    kind: "process",
    id,
    ...base,
    command: command.value,
    environment: {},
    ...execSettings,
    ...(healthCheck &&
      ("command" in healthCheck ? { health: healthCheck.command } : { healthCheck })),
    ...(signal && { stopSignal: signal.value }),
  };
}

function readCommand(reader: TableReader, context: ResourceContext): CommandResource | undefined {
  const id = readId("command", reader, context);
  const start = reader.required("start", argv, `["/usr/bin/web", "start"]`);
  const stop = reader.required("stop", argv, `["/usr/bin/web", "stop"]`);
  const status = reader.optional("status", argv);
  const execSettings = readExecSettings(reader);
  const signal = reader.optional("stop_signal", stopSignal);
  const base = readTimes(reader, status !== undefined, context, "command");
  if (!id || !start || !stop) return undefined;
  warnOfEngine(start, context.problems);
  return {
    kind: "command",
    id,
    ...base,
    start: start.value,
    stop: stop.value,
    ...(status && { status: status.value }),
    ...execSettings,
    ...(signal && { stopSignal: signal.value }),
  };
}

/**
 * Reads the environment, `directory` and `user`. Omitted keys stay absent, so that older versions
 * compute the same configuration hash.
 */
function readExecSettings(reader: TableReader) {
  const environment = reader.optional("environment", variables);
  const files = reader.optional("environment_files", valueFiles(variables, environment?.value));
  const directory = reader.optional("directory", absolutePath);
  const user = reader.optional("user", userName);
  return {
    ...(environment && { environment: environment.value }),
    ...(files && { environmentFiles: files.value }),
    ...(directory && { directory: directory.value }),
    ...(user && { user: user.value }),
  };
}

function readId(kind: Kind, reader: TableReader, context: ResourceContext): string | undefined {
  const name = reader.required("name", text, `"web"`);
  if (name === undefined) return undefined;
  if (!checkPlainName(name.value, name.at, context.problems)) return undefined;
  context.claims.claim(`resource name ${name.value}`, name.at, context.problems);
  return `${kind}:${name.value}`;
}

/**
 * Returns the default timeouts of a service. They are long enough for the timeouts that systemd
 * units and resource agents define themselves.
 */
function serviceTimes(kind: ServiceKind): Times {
  if (kind === "vm") return { ...times(true), startTimeout: 120_000, stopTimeout: 120_000 };
  if (kind !== "systemd" && kind !== "ocf" && kind !== "compose") return times(true);
  const most = { startTimeout: SERVICE_START_TIMEOUT, stopTimeout: 120_000 };
  return { ...times(true), ...most, ...(kind === "ocf" && { monitorTimeout: 120_000 }) };
}

function mountTimes(): Times {
  return { ...times(true), startTimeout: MOUNT_TIMEOUT, stopTimeout: UNMOUNT_TIMEOUT };
}

/**
 * Reads timeouts, restart limits and `health`. `hasStatus` is whether the resource can be monitored
 * without `health`. `kind` names the kinds for which it may be false.
 */
function readTimes(
  reader: TableReader,
  hasStatus: boolean,
  context: ResourceContext,
  kind?: "volume" | "process" | "command",
  defaults?: Times,
): Times {
  const interval = reader.optional("monitor_interval", duration(0));
  const timeout = reader.optional("monitor_timeout", duration());
  const fall = reader.optional("fall", integer(1, MAX_CHECKS));
  const rise = reader.optional("rise", integer(1, MAX_CHECKS));
  const health = readHealth(reader, fall?.value);
  const monitored = hasStatus || health !== undefined;
  const base = defaults ?? times(monitored);
  // The command of a process also decides when its start is complete.
  const unused = kind === "process" && health && "command" in health.value ? undefined : health;
  for (const field of monitored && interval?.value === 0 ? [fall, rise, unused] : []) {
    if (field === undefined) continue;
    const fix = "remove this key or set a monitor_interval";
    context.problems.error(field.at, `monitor_interval = "0s" disables health checks; ${fix}`);
  }
  for (const field of monitored ? [] : [interval, timeout, fall, rise]) {
    if (field === undefined) continue;
    const key = kind === "command" ? "status" : "health";
    context.problems.error(field.at, `this resource has no health check to run; add ${key} = […]`);
  }
  return {
    startTimeout: reader.optional("start_timeout", duration())?.value ?? base.startTimeout,
    stopTimeout: reader.optional("stop_timeout", duration())?.value ?? base.stopTimeout,
    monitorInterval: interval?.value ?? base.monitorInterval,
    monitorTimeout: timeout?.value ?? base.monitorTimeout,
    // The defaults are omitted so that older versions compute the same configuration hash.
    ...(fall !== undefined && fall.value > 1 && { fall: fall.value }),
    ...(rise !== undefined && rise.value > 1 && { rise: rise.value }),
    ...(health && { healthCheck: health.value }),
    restarts: reader.optional("restarts", integer(0, MAX_RESTARTS))?.value ?? base.restarts,
    restartWindow: reader.optional("restart_window", duration())?.value ?? base.restartWindow,
  };
}

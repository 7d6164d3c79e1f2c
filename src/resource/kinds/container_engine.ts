/** Controls Podman or Docker through the commands that both support. */

import { hasErrorCode } from "../../base/errors.ts";
import type { ContainerResource } from "../../config/types.ts";
import { type ChildOptions, type CommandResult, runCommand } from "../process/child.ts";
import { findProgram } from "../process/program.ts";
import { isWithin } from "../../os/disk/mount_table.ts";
import type { Earlier } from "../preflight.ts";

/** States in which no process of a container runs. */
export const DOWN: readonly string[] = [
  "created",
  "configured",
  "initialized",
  "exited",
  "stopped",
  "dead",
];
/** The engines to search for, in order of preference. */
const ENGINES = ["podman", "docker"];
const FORMAT = "{{.ID}} {{.State.Status}} {{.State.Pid}} {{.State.ExitCode}} " +
  "restart={{.HostConfig.RestartPolicy.Name}} health={{with .State.Health}}{{.Status}}{{end}}";
/** Before version 4, Podman has another name for the field. */
const OLD_FORMAT = FORMAT.replace(".State.Health", ".State.Healthcheck");
const NETWORKS = "{{range $name, $it := .NetworkSettings.Networks}}" +
  "{{$.Name}} network={{$name}} id={{println $it.NetworkID}}{{end}}";
/** Docker finds these by name, and gives the bridge a new ID whenever its daemon starts. */
const PREDEFINED_NETWORKS = ["bridge", "default", "host", "none"];
/** The values that both engines use for a health check that does not specify them. */
export const HEALTH_DEFAULTS = {
  Interval: 30e9,
  Timeout: 30e9,
  Retries: 3,
  StartPeriod: 0,
} as const;
const ANSWER = /^([0-9a-f]{12,}) (\w+) (\d+) (-?\d+) restart=(\S*) health=(\w*)$/;

/** The state of a container as its engine reports it. */
export interface ContainerState {
  readonly id: string;
  /** The container's state, such as `running`, `exited` or `paused`. */
  readonly status: string;
  /** The pid of the container's init process on the engine's host, or 0 if there is none. */
  readonly pid: number;
  readonly exitCode: number;
  /** The container's restart policy. */
  readonly restart: string;
  /**
   * The result of the container's health check: `starting`, `healthy` or `unhealthy`. It is empty
   * if there is no check.
   */
  readonly health: string;
}

/** The path of the engine's command. Throws when there is none. */
export function findEngine({ engine }: Pick<ContainerResource, "engine">): string {
  const names = engine === undefined ? ENGINES : [engine];
  let cause: unknown;
  for (const name of names) {
    try {
      return findProgram(name, Deno.env.get("PATH") ?? "/usr/bin:/bin");
    } catch (error) {
      cause = error;
    }
  }
  const text = `cannot find the executable ${
    names.join(" or ")
  }. Install it, or set engine to its path`;
  throw new Error(text, { cause });
}

/**
 * Keeps Podman's helpers from the guard: conmon must report the container's exit, and the DNS server
 * serves other containers too. They would inherit the group's mark, and with INVOCATION_ID also its
 * cgroup.
 */
export function sparingHelpers(
  enclosure: ChildOptions["enclosure"],
): Pick<ChildOptions, "environment" | "enclosure"> {
  return {
    environment: { INVOCATION_ID: "" },
    enclosure: enclosure && { ...enclosure, environment: {} },
  };
}

/**
 * Returns the container's state, or null if it does not exist. Rejects if the engine gives no valid
 * answer.
 */
export async function inspect(
  config: ContainerResource,
  signal: AbortSignal,
): Promise<ContainerState | null> {
  let said = await query(config, FORMAT, signal);
  if (said.lines.some((line) => /can't evaluate field Health\b/.test(line))) {
    said = await query(config, OLD_FORMAT, signal);
  }
  const { code, text, lines } = said;
  if (code !== 0 && lines.some((line) => /no such container/i.test(line))) return null;
  const answer = ANSWER.exec(lines.findLast((line) => ANSWER.test(line)) ?? "") ?? [];
  const [, id, status = "", pid, exitCode, restart = "", health = ""] = answer;
  if (code !== 0 || id === undefined) {
    throw new Error(`cannot get the container's state from its engine: ${text}`);
  }
  return { id, status, pid: Number(pid), exitCode: Number(exitCode), restart, health };
}

/**
 * The milliseconds after a start within which the engine declares the container healthy or
 * unhealthy. The defaults apply if the engine does not report the settings of the health check.
 */
export async function healthCheckTime(
  config: ContainerResource,
  signal: AbortSignal,
): Promise<number> {
  const { lines } = await query(config, "{{json .Config.Healthcheck}}", signal);
  let settings: Readonly<Record<string, unknown>> = {};
  try {
    settings = JSON.parse(lines.find((line) => line.startsWith("{")) ?? "{}");
  } catch {
    // The line was cut because the health check has a very long command.
  }
  const get = (key: keyof typeof HEALTH_DEFAULTS) =>
    Number(settings[key]) > 0 ? Number(settings[key]) : HEALTH_DEFAULTS[key];
  return (get("StartPeriod") + get("Retries") * (get("Interval") + get("Timeout"))) / 1e6;
}

/** Docker prunes the networks of a stopped container, which then cannot start. Podman keeps them. */
export async function whyNoNetwork(
  config: ContainerResource,
  signal: AbortSignal,
): Promise<string | null> {
  for (const line of (await query(config, NETWORKS, signal)).lines) {
    // Only Docker begins the name of a container with a slash.
    const [, name, id] = /^\/\S+ network=(.+) id=(\w*)$/.exec(line) ?? [];
    if (name === undefined || PREDEFINED_NETWORKS.includes(name)) continue;
    // After its first start, a container does not accept a new network with the same name.
    const { lines } = await ask(config, ["network", "inspect", "-f", "found", id || name], signal);
    if (!lines.some((each) => /no such network|network .+ not found/i.test(each))) continue;
    // A worker of a swarm knows an overlay network only while a container uses it.
    const swarm = await ask(config, ["system", "info", "-f", "{{.Swarm.LocalNodeState}}"], signal);
    if (swarm.lines.includes("active")) return null;
    return `the network ${name} of container ${config.name} has been removed. Create the network ` +
      "if it is missing, and then recreate the container";
  }
  return null;
}

function query(config: ContainerResource, format: string, signal: AbortSignal) {
  return ask(config, ["container", "inspect", "--format", format, config.name], signal);
}

async function ask(
  config: ContainerResource,
  words: readonly string[],
  signal: AbortSignal,
): Promise<CommandResult & { readonly lines: readonly string[] }> {
  const engine = findEngine(config);
  const lines: string[] = [];
  const result = await runCommand({
    command: [engine, ...words],
    title: [engine, ...words.slice(0, 2)].join(" "),
    environment: {},
    directory: "/",
    onLine: (line) => void lines.push(line),
  }, signal);
  return { ...result, lines };
}

/** Returns why the cluster cannot run the container, with the fix, or null if it can. */
export function whyUnfit(config: ContainerResource, state: ContainerState | null): string | null {
  const { name } = config;
  const create = `${findEngine(config)} create --name ${name}`;
  if (state === null) return `container ${name} does not exist. Create it with "${create} IMAGE"`;
  if (["", "no", "never"].includes(state.restart)) return null;
  return `container ${name} has --restart=${state.restart}, so its engine starts it even while the ` +
    `group runs on another node. Recreate it with "${create} --restart=no IMAGE"`;
}

/**
 * Returns the pid of the container's init process on this machine, or 0. If the engine runs on
 * another machine or in another namespace, the reported pid belongs to an unrelated process. It is
 * therefore accepted only if the container's id appears in its cgroup or in its parent's arguments.
 */
export function localPid({ id, pid }: Pick<ContainerState, "id" | "pid">): number {
  try {
    const read = (path: string) => Deno.readTextFileSync(`/proc/${path}`);
    if (read(`${pid}/cgroup`).includes(id)) return pid;
    const parent = /^PPid:\s*(\d+)/m.exec(read(`${pid}/status`))?.[1];
    return read(`${parent}/cmdline`).includes(id) ? pid : 0;
  } catch (error) {
    if (!hasErrorCode(error, "ENOENT", "ESRCH", "EACCES", "EPERM")) throw error;
    return 0;
  }
}

/** Whether the group starts the engine or mounts its data. A passive node must not use it then. */
export function providesEngine(before: Earlier): boolean {
  return before.some((each) =>
    each.kind === "mount"
      ? ["/var/lib/docker", "/var/lib/containers/storage"].some((it) => isWithin(it, each.path))
      : /^(systemd|lsb|process|command):(dockerd?|podman)(\.socket)?$/.test(each.id)
  );
}

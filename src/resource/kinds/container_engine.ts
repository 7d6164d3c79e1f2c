/** Controls Podman or Docker through the commands that both support. */

import type { ContainerResource } from "../../config/types.ts";
import { runCommand } from "../process/child.ts";
import { findProgram } from "../process/program.ts";

/** Looked for in this order. */
const ENGINES = ["podman", "docker"];
const FORMAT = "{{.ID}} {{.State.Status}} {{.State.Pid}} {{.State.ExitCode}} " +
  "restart={{.HostConfig.RestartPolicy.Name}} health={{with .State.Health}}{{.Status}}{{end}}";
const ANSWER = /^([0-9a-f]{12,}) (\w+) (\d+) (-?\d+) restart=(\S*) health=(\w*)$/;

/** What an engine knows of a container. */
export interface ContainerState {
  readonly id: string;
  /** `running`, `exited`, `paused`, … */
  readonly status: string;
  /** Of its first process, where the engine runs; 0: none. */
  readonly pid: number;
  readonly exitCode: number;
  /** When the engine starts it by itself. */
  readonly restart: string;
  /** `starting`, `healthy` or `unhealthy`; empty without a health check. */
  readonly health: string;
}

/** The path of the engine's command. Throws when there is none. */
export function findEngine({ engine }: ContainerResource): string {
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

/** Null: the engine has no such container. Rejects when it does not say. */
export async function inspect(
  config: ContainerResource,
  signal: AbortSignal,
): Promise<ContainerState | null> {
  const engine = findEngine(config);
  let answer: readonly string[] = [];
  let isUnknown = false;
  const { code, text } = await runCommand({
    command: [engine, "container", "inspect", "--format", FORMAT, config.name],
    title: `${engine} container inspect`,
    environment: {},
    directory: "/",
    onLine(line) {
      answer = ANSWER.exec(line) ?? answer;
      isUnknown ||= /no such container/i.test(line);
    },
  }, signal);
  if (code !== 0 && isUnknown) return null;
  const [, id, status = "", pid, exitCode, restart = "", health = ""] = answer;
  if (code !== 0 || id === undefined) {
    throw new Error(`cannot get the container's state from its engine: ${text}`);
  }
  return { id, status, pid: Number(pid), exitCode: Number(exitCode), restart, health };
}

/** Why the cluster cannot run it, with the mend; null: it can. */
export function whyUnfit(config: ContainerResource, state: ContainerState | null): string | null {
  const { name } = config;
  const create = `${findEngine(config)} create --name ${name}`;
  if (state === null) return `container ${name} does not exist. Create it with "${create} IMAGE"`;
  if (["", "no", "never"].includes(state.restart)) return null;
  return `container ${name} has --restart=${state.restart}, so its engine starts it even while the ` +
    `group runs on another node. Recreate it with "${create} --restart=no IMAGE"`;
}

/**
 * Its first process on this machine; 0: none. An engine may run on another one, or in another namespace, and
 * then the number is a stranger's. A container's id is in its cgroup, or in the arguments of its parent.
 */
export function localPid({ id, pid }: ContainerState): number {
  try {
    const read = (path: string) => Deno.readTextFileSync(`/proc/${path}`);
    if (read(`${pid}/cgroup`).includes(id)) return pid;
    const parent = /^PPid:\s*(\d+)/m.exec(read(`${pid}/status`))?.[1];
    return read(`${parent}/cmdline`).includes(id) ? pid : 0;
  } catch {
    return 0;
  }
}

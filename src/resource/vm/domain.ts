/**
 * A libvirt domain on this machine, controlled with `virsh`.
 *
 * Whether a domain exists is decided by its QEMU process, because guests keep running while the
 * libvirt daemon is stopped or hangs. `vm.ts` is the resource, `definition.ts` checks its XML file,
 * and `transfer.ts` performs a live migration.
 *
 * @module
 */
import type { XmlElement } from "@rgrove/parse-xml";
import { hasErrorCode } from "../../base/errors.ts";
import {
  identityOf,
  isRunning,
  killProcess,
  type ProcessIdentity,
} from "../../os/process/process.ts";
import { pause, withTimeout } from "../../os/process/timers.ts";
import { runCommand } from "../process/child.ts";
import { endAll } from "../process/process_group.ts";
import type { Enclosure } from "../resource_guard.ts";
import { parseRoot, select } from "./xml.ts";

/** Where libvirt's system daemon keeps the pid file and the status file of each running domain. */
const RUN_DIRECTORY = "/run/libvirt/qemu";
/** How long libvirt may take to remove a domain before QEMU is sent SIGKILL, in milliseconds. */
const DESTROY_PATIENCE = 3_000;
/** How long a killed QEMU may take to free its memory and devices, in milliseconds, as in libvirt. */
const EXIT_PATIENCE = { base: 40_000, perHostDevice: 2_000 } as const;
/** How long a guest may take to resume, in milliseconds. It allows for a restart of the daemon. */
const RESUME_PATIENCE = 20_000;
/** The time between two attempts of a command, in milliseconds. */
export const RETRY_INTERVAL = 200;

/** Runs a command of `virsh` and returns its output. Rejects with libvirt's error messages. */
export async function virsh(
  args: readonly string[],
  signal: AbortSignal,
  enclosure?: Enclosure,
  input?: string,
): Promise<string> {
  const lines = { stdout: [] as string[], stderr: [] as string[] };
  const title = `virsh ${args[0]}`;
  const { code, text } = await runCommand({
    command: ["virsh", "--quiet", "--connect", "qemu:///system", ...args],
    title,
    // The names of the states are translated in other locales.
    environment: { LC_ALL: "C" },
    directory: "/",
    ...(input !== undefined && { input }),
    longestLine: Infinity,
    // The guard finds the command by its mark. Its list of processes is limited, and is kept for QEMU.
    enclosure: enclosure && { ...enclosure, started() {} },
    onLine: (line, from) => void lines[from].push(line.replace(/^error: /, "")),
  }, signal);
  if (code === 0) return lines.stdout.join("\n").trim();
  const errors = lines.stderr.filter((line) => line !== "").join(": ");
  throw new Error(errors === "" ? text : `${title}: ${errors}`);
}

/** The QEMU process of a domain, or undefined if it has none. Throws if that is unknown. */
export function qemuOf(name: string): ProcessIdentity | undefined {
  try {
    const pid = Number(Deno.readTextFileSync(`${RUN_DIRECTORY}/${name}.pid`));
    const identity = identityOf(pid);
    // A pid file outlives its process while the daemon is down, and the pid may have been reused.
    const isDomain = Deno.readTextFileSync(`/proc/${pid}/cmdline`).includes(`\0guest=${name},`);
    return isDomain && identity !== undefined && isRunning(identity) ? identity : undefined;
  } catch (error) {
    if (!hasErrorCode(error, "ENOENT", "ESRCH")) throw error;
    return undefined;
  }
}

/** The present definition of a running domain. Unlike `virsh dumpxml`, this works without the daemon. */
export async function runningDefinition(name: string): Promise<XmlElement> {
  const path = `${RUN_DIRECTORY}/${name}.xml`;
  const [domain] = select(await parseRoot(await Deno.readTextFile(path)), "domain");
  if (domain === undefined) throw new Error(`${path} does not describe a domain`);
  return domain;
}

/** The state of a domain with its reason, such as `running (booted)` or `paused (I/O error)`. */
export function stateOf(name: string, signal: AbortSignal): Promise<string> {
  return virsh(["domstate", name, "--reason"], signal);
}

/** Resumes a domain unless it is running. It retries, because a paused guest has the only copy of its memory. */
export function ensureRunning(
  name: string,
  qemu: ProcessIdentity,
  enclosure: Enclosure | undefined,
  cancel?: AbortSignal,
): Promise<void> {
  return withTimeout(RESUME_PATIENCE, async (limit) => {
    const signal = cancel ? AbortSignal.any([cancel, limit]) : limit;
    let failure: unknown;
    // A later process of the same domain may have stale memory.
    while (!signal.aborted && isRunning(qemu)) {
      try {
        // Unlike the query, a resume waits for any job that libvirt is still cancelling.
        if ((await stateOf(name, signal)).startsWith("running")) return;
        return void await virsh(["resume", name], signal, enclosure);
      } catch (error) {
        failure ??= error;
      }
      await pause(RETRY_INTERVAL, signal);
    }
    throw failure ?? new Error(signal.aborted ? "the guest was not resumed" : "QEMU has exited");
  });
}

/** Powers a domain off, with or without the help of libvirt. Rejects if QEMU survives. */
export async function destroy(name: string, qemu = qemuOf(name)): Promise<void> {
  const devices = await runningDefinition(name).then(
    (domain) => select(domain, "devices", "hostdev").length,
    () => 0,
  );
  await withTimeout(DESTROY_PATIENCE, (limit) => virsh(["destroy", name], limit)).catch(() => {});
  if (qemu === undefined) return;
  await endAll(
    () => [qemu].filter(isRunning),
    () => killProcess(qemu, "SIGKILL"),
    () => qemu.pid,
    EXIT_PATIENCE.base + devices * EXIT_PATIENCE.perHostDevice,
  );
}

/**
 * Runs the agent's own jobs, such as a scheduled backup, each in a process of its own. A job may then
 * block on any file system without harm to the heartbeats.
 *
 * The process executes the file that the agent is running, even if an upgrade has replaced or removed
 * its path. Both ends therefore have the same version, and their JSON needs no compatibility.
 * `job_channel.ts` is the other end.
 *
 * @module
 */
import { errorMessage } from "../../base/errors.ts";
import { killGroup, removeOomProtection } from "../../os/process/process.ts";
import { afterRunning } from "../../os/process/running_time.ts";
import { spawnOrdinary } from "../../os/process/scheduling.ts";
import { selfCommand } from "../../os/process/self.ts";
import { waitAtMost } from "../../os/process/timers.ts";
import type { JobMessage } from "./job_channel.ts";
import { launcherProgram } from "./launcher.ts";
import { forEachLine } from "./output/lines.ts";
import { startSession } from "./session.ts";

/** The longest message of a job, in characters. */
const MESSAGE_LENGTH = 1 << 20;
/** Milliseconds to wait for the error output, which a descendant of the job may keep open. */
const OUTPUT_TIMEOUT_MS = 200;
/** The variables that select the time zone, the libraries and, without a launcher, Deno's cache. */
const HARMLESS_VARIABLES = ["TZ", "TZDIR", "LD_LIBRARY_PATH", "HOME", "XDG_CACHE_HOME", "DENO_DIR"];

/** The jobs. `main.ts` has the entry point of each. */
export type JobRole = "copy" | "flush" | "inspection" | "rehearsal" | "status";

/** How a job is supervised. */
export interface Supervision<Progress> {
  /** The job is killed after this many milliseconds. */
  readonly timeout: number;
  readonly signal: AbortSignal;
  /** If this returns a number, the timeout begins again with that many milliseconds. */
  readonly onProgress?: (progress: Progress) => number | void;
}

/** How a job has ended. */
export type JobEnd<Result> =
  | { readonly how: "finished"; readonly result: Result }
  /** There is no result. The reason continues a sentence about the job: "exited with code 1". */
  | { readonly how: "failed" | "killed"; readonly reason: string }
  /** The job was sent SIGKILL. `gone` stays pending while the kernel cannot end its process. */
  | { readonly how: "late" | "aborted"; readonly gone: Promise<unknown> };

/** Runs a job, and never rejects. It does not wait for a job that it has had to kill. */
export async function runJob<Result, Progress = never>(
  role: JobRole,
  order: object,
  { timeout, signal, onProgress }: Supervision<Progress>,
): Promise<JobEnd<Result>> {
  if (signal.aborted) return { how: "aborted", gone: Promise.resolve() };
  const child = await spawnJob(role).catch(errorMessage);
  if (typeof child === "string") return { how: "failed", reason: `cannot be started: ${child}` };
  using cleanup = new DisposableStack();
  let isRunning = true;
  const gone = child.status.finally(() => isRunning = false);
  cleanup.defer(() => void (isRunning && killGroup(child.pid, "SIGKILL")));

  // The input stays open, so that the job can notice the end of the agent.
  const input = child.stdin.getWriter();
  cleanup.defer(() => void input.close().catch(() => {}));
  const finite = (_: string, value: unknown) => value === Infinity ? Number.MAX_VALUE : value;
  void input.write(new TextEncoder().encode(`${JSON.stringify(order, finite)}\n`)).catch(() => {});

  const cut = Promise.withResolvers<JobEnd<Result>>();
  const abort = () => cut.resolve({ how: "aborted", gone });
  signal.addEventListener("abort", abort);
  cleanup.defer(() => signal.removeEventListener("abort", abort));
  if (signal.aborted) abort();
  const watch = (limit: number) => afterRunning(limit, () => cut.resolve({ how: "late", gone }));
  let stopWatching = watch(timeout);
  cleanup.defer(() => stopWatching());

  const ended = endOf<Result, Progress>(child, (progress) => {
    const limit = cleanup.disposed ? undefined : onProgress?.(progress);
    if (typeof limit !== "number") return;
    stopWatching();
    stopWatching = watch(limit);
  }).catch((error) => ({ how: "failed", reason: `failed: ${errorMessage(error)}` } as const));
  return await Promise.race([ended, cut.promise]);
}

/**
 * Starts a job that serves untrusted clients. It inherits neither the agent's environment nor its
 * descriptors, and must call `dropPrivileges` when it is ready. The caller supervises it.
 *
 * @param entry the main module, if the program runs from its sources
 */
export function spawnConfinedJob(role: JobRole, entry?: string): Promise<Deno.ChildProcess> {
  const env = Object.fromEntries(
    Object.entries(Deno.env.toObject()).filter(([name]) => HARMLESS_VARIABLES.includes(name)),
  );
  return spawnJob(role, "--confined", { clearEnv: true, env, cwd: "/" }, entry);
}

/**
 * Starts a job that the caller supervises. It leads a process group, so that its own children, such as
 * ssh, are killed with it.
 */
export async function spawnJob(
  role: JobRole,
  mode: "--session" | "--confined" = "--session",
  given: Deno.CommandOptions = {},
  entry?: string,
): Promise<Deno.ChildProcess> {
  const options = { ...given, stdin: "piped", stdout: "piped", stderr: "piped" } as const;
  const launcher = launcherProgram();
  if (launcher !== null) {
    const leader = (file: string) => [launcher, mode, file];
    return await startSession(leader, launcher, ["--job", role], options, true);
  }
  const [program = "", ...args] = [...selfCommand(entry), "--job", role];
  const child = spawnOrdinary(program, { args, ...options, detached: true });
  removeOomProtection(child.pid);
  return child;
}

async function endOf<Result, Progress>(
  child: Deno.ChildProcess,
  onProgress: (progress: Progress) => void,
): Promise<JobEnd<Result>> {
  let [finished, error] = [null as JobEnd<Result> | null, ""];
  // The first line of an uncaught error is its message, and the others are its stack.
  const errors = forEachLine(child.stderr, (line) => error ||= `: ${line}`).catch(() => {});
  const [{ code, signal }] = await Promise.all([
    child.status,
    forEachLine(child.stdout, (line) => {
      const message: JobMessage<Result, Progress> = JSON.parse(line);
      if ("progress" in message) onProgress(message.progress);
      else finished ??= { how: "finished", result: message.result };
    }, MESSAGE_LENGTH),
  ]);
  await waitAtMost(OUTPUT_TIMEOUT_MS, errors);
  if (finished !== null) return finished;
  if (signal !== null) return { how: "killed", reason: `was terminated by ${signal}` };
  return { how: "failed", reason: `exited with code ${code}${error}` };
}

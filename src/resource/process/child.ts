/** Runs the agent's child processes, each in its own process group, and reads their output. */

import { FaultError } from "../../base/causes.ts";
import { errorMessage } from "../../base/errors.ts";
import { spawnOrdinary } from "../../os/process/scheduling.ts";
import { signalText } from "../../config/values/signals.ts";
import {
  groupMembers,
  identityOf,
  isGroupGone,
  isRunning,
  killGroup,
  processExists,
  removeOomProtection,
} from "../../os/process/process.ts";
import type { ProcessIdentity, Signal } from "../../os/process/process.ts";
import { endOf, type ProcessEnd } from "../../os/process/process_end.ts";
import { pause, waitAtMost } from "../../os/process/timers.ts";
import { inTurn } from "../../os/process/turns.ts";
import { findAccount, mayEnter, withGroups } from "./account.ts";
import type { Enclosure } from "../resource_guard.ts";
import { launcherProgram } from "./launcher.ts";
import { forEachLine } from "./output/lines.ts";
import { makeOutlet, type Outlet, type OutletPlace } from "./output/outlet.ts";
import { commandUnderPolicy } from "./own_tools.ts";
import { endGroup, POLL_MS } from "./process_group.ts";
import { isLookupFailure, isPublicName, locateProgram, ProgramNotFound } from "./program.ts";
import { programOf, type Reaped, startReaper } from "./reaper.ts";
import { SETSID, startSession } from "./session.ts";
import { runningMs } from "../../os/process/running_time.ts";

/** The time to wait for remaining output after the child has exited, in milliseconds. */
const OUTPUT_TIMEOUT_MS = 200;

/**
 * Keeps pam_systemd from opening a login session when a start runs "su -" or "runuser -". logind
 * would move the daemon out of the group's cgroup, and kill it at the beginning of a shutdown.
 */
const NO_LOGIN_SESSION = { XDG_SESSION_CLASS: "none" } as const;

/** Describes how to run a child process. */
export interface ChildOptions {
  /** Program and arguments. */
  readonly command: readonly string[];
  /**
   * The command's name in error messages. The default is the program alone, because its arguments
   * may contain passwords.
   */
  readonly title?: string;
  /** Variables that are added to the agent's own environment. */
  readonly environment: Readonly<Record<string, string>>;
  /** The working directory. The default is the agent's, or `/` if `user` may not enter that. */
  readonly directory?: string;
  /** A user name or id. The default is the agent's user. */
  readonly user?: string;
  /** The text for the child's standard input, which is empty by default. */
  readonly input?: string;
  /** Places the child under the guard. Without it, the child runs regardless of the lease. */
  readonly enclosure?: Enclosure | undefined;
  /**
   * Sends the output to a named pipe, for a child that may outlive this agent process. All output
   * then counts as `stderr`.
   */
  readonly outlets?: OutletPlace | undefined;
  /** For output that is data: the length at which a line is cut. The default suits the log. */
  readonly longestLine?: number;
  /** For output that is data: the command is not over until all of its output has been read. */
  readonly awaitsOutput?: boolean;
  readonly onLine: (line: string, from: Output) => void;
}

/** The stream to which a child wrote a line. */
export type Output = "stdout" | "stderr";

/** A source of a child's output. */
type OutputSource = Pick<Outlet, "lastLine" | "drained">;

/** The running children of this agent process, by pid. Only the runtime may reap them. */
const started = new Map<number, Child>();

/** A child process, running or exited, together with its process group. */
export class Child {
  /** Resolves when the child itself has exited, with a text such as `exited with code 3`. */
  readonly exited: Promise<CommandResult>;
  /** Pid, which is also the id of its process group. */
  readonly pid: number;
  /** Undefined if the child exited before its identity could be read. */
  readonly identity: ProcessIdentity | undefined;
  readonly #sources: readonly OutputSource[];
  /** Whether the process group is empty. From then on, its id may be reused. */
  #gone = false;
  #leftNothing = false;

  /** Use {@linkcode Child.spawn} or {@linkcode Child.adopt}. */
  private constructor(pid: number, end: Promise<CommandResult>, sources: readonly OutputSource[]) {
    this.pid = pid;
    this.identity = identityOf(pid);
    this.#sources = sources;
    this.exited = end.finally(() => {
      if (started.get(pid) === this) started.delete(pid);
      this.#gone ||= isGroupGone(pid);
    });
  }

  /** Starts a child. If it cannot be run, rejects with an error that includes the fix. */
  static async spawn(options: ChildOptions): Promise<Child> {
    const { input, onLine, outlets, enclosure } = options;
    const { outlet, inlet } = (outlets && makeOutlet(outlets)) ?? {};
    if (outlet !== undefined) outlet.onLine = (line) => onLine(line, "stderr");
    const process = await launch(options, inlet?.fd).finally(() => inlet?.close());
    if (input !== undefined) void feed(process.stdin, input);
    const isReaped = outlet !== undefined && enclosure !== undefined;
    const { pid, end, leftNothing } = isReaped
      ? await outlive(process, options)
      : { pid: process.pid, end: exitOf(process), leftNothing: null };
    enclosure?.started(pid);
    const child = new Child(pid, end, [outlet ?? listenTo(process, options)]);
    void leftNothing?.then((is) => child.#leftNothing = is);
    started.set(child.pid, child);
    return child;
  }

  /**
   * Adopts a child of a previous agent process. Returns null if it is gone, since its process group
   * id may have been reused.
   */
  static adopt(identity: ProcessIdentity, outlets: readonly Outlet[]): Child | null {
    if (!processExists(identity)) return null;
    return started.get(identity.pid) ??
      new Child(identity.pid, endOf(identity).then(resultOf), outlets);
  }

  /** The last line of the child's output. */
  get lastLine(): string {
    return this.#sources.find(({ lastLine }) => lastLine !== "")?.lastLine ?? "";
  }

  /** Whether its reaper has reported that it and all of its descendants have exited. */
  get leftNothing(): boolean {
    return this.#leftNothing;
  }

  /** The pids of the live members of the child's process group. */
  members(): number[] {
    if (this.#gone) return [];
    // The kernel does not reuse the id while the process group has members.
    const leader = identityOf(this.pid);
    const isOurs = leader === undefined || leader.startTime === this.identity?.startTime;
    const members = isOurs ? groupMembers(this.pid) : [];
    this.#gone = members.length === 0;
    return members;
  }

  /** Listing the members reads all of /proc, which is unnecessary while their leader runs. */
  get #hasLeader(): boolean {
    return this.identity !== undefined && isRunning(this.identity);
  }

  /** Sends a signal to the whole process group. */
  signal(signal: Signal): void {
    if (this.#hasLeader || this.members().length > 0) killGroup(this.pid, signal);
  }

  /**
   * Resolves to true when the whole process group has exited, or to false if the signal is aborted
   * first.
   */
  async ended(signal: AbortSignal): Promise<boolean> {
    let told: Promise<unknown> | null = this.exited;
    while (!this.#gone) {
      if (signal.aborted) return false;
      // The child's own exit is notified, but its descendants must be polled. Listing them takes
      // milliseconds, so it is skipped while the leader is running.
      if (told === null) await pause(POLL_MS, signal);
      else if (await waitAtMost(POLL_MS, told) !== undefined) told = null;
      if (!this.#gone) await inTurn(() => this.#hasLeader || this.members());
    }
    return true;
  }

  /**
   * Sends SIGKILL to the process group, and waits until it is empty. Rejects if a process survives.
   */
  async kill(): Promise<void> {
    if (this.members().length > 0) await endGroup(this.pid);
    this.#gone = true;
    await this.exited;
    await this.outputEnded();
  }

  /** Resolves when all of its output has been read. */
  async drained(): Promise<void> {
    await Promise.all(this.#sources.map((source) => source.drained()));
  }

  /**
   * Waits briefly for the remaining output. The wait is limited because descendants may keep the
   * pipes open indefinitely.
   */
  async outputEnded(): Promise<void> {
    await waitAtMost(OUTPUT_TIMEOUT_MS, this.drained());
  }
}

/** Spawns the process. It writes to the descriptor `output`, or by default to two pipes. */
async function launch(options: ChildOptions, output?: number): Promise<Deno.ChildProcess> {
  const [program = "", ...args] = await commandUnderPolicy(options);
  const account = options.user === undefined ? undefined : await findAccount(options.user);
  const environment = account === undefined ? {} : { HOME: account.home };
  const login = account === undefined ? null : await withGroups(options.user!, account);
  // The launcher takes the file to execute, followed by its command line.
  const executed = (file: string) => login ? [login(file)[0]!, ...login(file)] : [file];
  const isShut = account !== undefined && !mayEnter(Deno.cwd(), account);
  const directory = options.directory ?? (isShut ? "/" : undefined);
  const { enclosure } = options;
  const common = {
    env: {
      ...environment,
      ...(enclosure && NO_LOGIN_SESSION),
      ...options.environment,
      ...enclosure?.environment,
    },
    ...(directory !== undefined && { cwd: directory }),
    stdin: options.input === undefined ? "null" : "piped",
    // Deno accepts a file descriptor here, as in node:child_process, although its type declarations
    // do not allow one.
    stdout: (output ?? "piped") as "piped",
    stderr: (output ?? "piped") as "piped",
  } as const;
  try {
    if (enclosure !== undefined) {
      const ids = account === undefined ? "" : `${account.uid} ${account.gid}`;
      const command = enclosure.command(output !== undefined);
      const identity = login ? ["", ""] : [ids, directory ?? ""];
      const leader = (file: string) => [...command, ...identity, ...executed(file)];
      // A reaper searches PATH itself, which saves a turn of the event loop for each directory.
      if (output !== undefined && login === null) {
        return await startReaper([...leader(program), ...options.command], common);
      }
      // A reaper reports on its standard output.
      return await startSession(leader, program, args, { ...common, stdout: "piped" }, true);
    }
    const [launcher, needsFork] = [launcherProgram(), account !== undefined && login === null];
    if (!needsFork && launcher !== null) {
      const leader = (file: string) => [launcher, "--session", ...executed(file)];
      return await startSession(leader, program, args, common, true);
    }
    if (!needsFork && SETSID !== null) {
      const leader = [SETSID, ...login?.(program) ?? []];
      return await startSession(() => leader, program, args, common);
    }
    const process = spawnOrdinary(program, {
      args,
      ...common,
      ...(account !== undefined && { uid: account.uid, gid: account.gid }),
      detached: true,
    });
    removeOomProtection(process.pid);
    return process;
  } catch (error) {
    throw cannotRun(program, options.directory, error);
  }
}

/** The runtime must not kill a reaper when the agent exits with an error. The guard decides that. */
async function outlive(
  reaper: Deno.ChildProcess,
  options: ChildOptions,
): Promise<Omit<Reaped, "end"> & { readonly end: Promise<CommandResult> }> {
  letOutlive(reaper);
  // Without a timer, the runtime would take the wait for a deadlock.
  const waiting = setInterval(() => {}, 2 ** 30);
  const program = programOf(reaper).then((found) => found ?? rejectUnstarted(options));
  const end = program.then(({ end }) => end, () => null).finally(() => clearInterval(waiting));
  return { ...await program, end: end.then(resultOf) };
}

/** Rejects with the reason why a reaper has not started its program. */
async function rejectUnstarted({ command, environment, directory }: ChildOptions): Promise<never> {
  const [program = ""] = command;
  try {
    await locateProgram(program, environment["PATH"] ?? Deno.env.get("PATH") ?? "", directory);
  } catch (error) {
    throw cannotRun(program, directory, error);
  }
  throw new Error("the system cannot create another process");
}

async function exitOf(process: Deno.ChildProcess): Promise<CommandResult> {
  const { code, signal } = await process.status;
  return {
    code,
    text: signal === null ? `exited with code ${code}` : `was terminated by ${signal}`,
  };
}

/**
 * Lets a child outlive the agent. The runtime throws if the child has just exited and its status is
 * still pending, which is ignored.
 */
export function letOutlive(process: Deno.ChildProcess): void {
  try {
    process.unref();
  } catch (error) {
    if (!(error instanceof Deno.errors.BadResource)) throw error;
  }
}

function resultOf(end: ProcessEnd): CommandResult {
  if (end === null) return { code: -1, text: "exited" };
  if ("code" in end) return { code: end.code, text: `exited with code ${end.code}` };
  const name = signalText(end.signal).replace(/^[A-Z]/, "SIG$&");
  return { code: 128 + end.signal, text: `was terminated by ${name}` };
}

function listenTo(process: Deno.ChildProcess, { onLine, longestLine }: ChildOptions): OutputSource {
  const source = { lastLine: "", drained: async () => void await ended };
  const read = (from: Output) =>
    forEachLine(process[from], (line) => onLine(source.lastLine = line, from), longestLine);
  const ended: Promise<unknown> = Promise.all([read("stdout"), read("stderr")])
    .catch((error) => onLine(`cannot read its output any more: ${error}`, "stderr"));
  return source;
}

/** How a command ended. */
export interface CommandResult {
  readonly code: number;
  /** A text such as `exited with code 3`, followed by the last line of output. */
  readonly text: string;
}

/**
 * Runs a command until it exits. Its background processes, such as daemons, keep running. If the
 * signal is aborted, the whole process group is killed, and the error states how long the command
 * ran. `spawned` receives the child, which may outlive that error if it is blocked in the kernel.
 */
export async function runCommand(
  options: ChildOptions,
  signal: AbortSignal,
  spawned?: (child: Child) => void,
): Promise<CommandResult> {
  const name = options.title ?? options.command[0];
  if (signal.aborted) throw new Error(`${name} was not run: ${signal.reason}`);
  const began = runningMs();
  let { onLine } = options;
  const child = await Child.spawn({ ...options, onLine: (line, from) => onLine(line, from) });
  spawned?.(child);
  const aborted = Promise.withResolvers<"aborted">();
  const abort = () => aborted.resolve("aborted");
  signal.addEventListener("abort", abort, { once: true });
  if (signal.aborted) abort();
  try {
    const over = options.awaitsOutput ? child.drained().then(() => child.exited) : child.exited;
    const ended = await Promise.race([over, aborted.promise]);
    if (ended === "aborted") {
      await child.kill();
      const seconds = ((runningMs() - began) / 1000).toFixed(1);
      throw new Error(
        `${name} was killed after ${seconds} s with its whole process group` +
          (child.lastLine === "" ? "" : `; last output: ${child.lastLine}`),
      );
    }
    await child.outputEnded();
    const said = child.lastLine === "" ? "" : `: ${child.lastLine}`;
    return { code: ended.code, text: `${name} ${ended.text}${said}` };
  } finally {
    // Any further output comes from a daemon that the command has left running.
    onLine = options.outlets?.onLine ?? onLine;
    signal.removeEventListener("abort", abort);
  }
}

/** Writes a child's standard input. It is not an error if the child does not read it. */
async function feed(stdin: WritableStream<Uint8Array>, input: string): Promise<void> {
  const writer = stdin.getWriter();
  try {
    await writer.write(new TextEncoder().encode(input));
    await writer.close();
  } catch {
    // The child has exited or closed its input.
  }
}

function cannotRun(program: string, directory: string | undefined, cause: unknown): Error {
  // Another error may quote an argument or a variable that the system has refused.
  const isPublic = isLookupFailure(cause) && isPublicName(program);
  return new FaultError(whyNotRunnable(program, directory, cause), { cause, isPublic });
}

function whyNotRunnable(program: string, directory: string | undefined, error: unknown): string {
  const where = directory === undefined ? "" : ` in ${directory}`;
  if (error instanceof Deno.errors.NotFound || error instanceof ProgramNotFound) {
    return `${program} cannot be run${where}: no such program or directory. Install it or correct ` +
      "its path";
  }
  if (error instanceof Deno.errors.PermissionDenied) {
    const entry = directory === undefined || directory === "/"
      ? ""
      : `, and give that user access to ${directory}`;
    return `${program} cannot be run${where}: permission denied. Make it executable for the user ` +
      "that runs it" +
      entry;
  }
  return `${program} cannot be run${where}: ${errorMessage(error)}`;
}

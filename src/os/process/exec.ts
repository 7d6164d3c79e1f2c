/**
 * Replaces the program of the current process with execve(2). The process ID, the children and the
 * standard streams are preserved.
 *
 * @module
 */
import { cString, lastErrno, libc, OsError } from "../libc.ts";
import { LOAD_IN_REAL_TIME } from "./scheduling.ts";

const F_SETFD = 2;
const FD_CLOEXEC = 1;
const SIG_SETMASK = 2;
const SIGSET_BYTES = 128;
const SCHED_OTHER = 0;
const SCHED_RESET_ON_FORK = 0x40000000;

const calls = Deno.dlopen("libc.so.6", {
  execve: { parameters: ["buffer", "buffer", "buffer"], result: "i32" },
  pthread_sigmask: { parameters: ["i32", "buffer", "buffer"], result: "i32" },
  sched_getparam: { parameters: ["i32", "buffer"], result: "i32" },
  sched_getscheduler: { parameters: ["i32"], result: "i32" },
}).symbols;

/**
 * Executes the program at `path`, with only descriptors 0 to 2. Throws an OsError on failure, or a
 * RangeError if a string contains NUL. The current program can then continue.
 *
 * The program gets ordinary scheduling, unless `environment` asks it to load in real time. The thread
 * then keeps its priority, because the kernel needs some time to dispose of the current program.
 *
 * @param words the command line, beginning with the program's name
 * @param environment the complete environment
 * @param deferred the signals that stay blocked until {@linkcode unblockSignals} is called
 */
export function replaceProcess(
  path: string,
  words: readonly string[],
  environment: Readonly<Record<string, string>>,
  deferred: readonly number[] = [],
): never {
  const file = cString(path);
  const argv = stringArray(words);
  const envp = stringArray(Object.entries(environment).map(([name, value]) => `${name}=${value}`));
  for (const { name } of Deno.readDirSync("/proc/self/fd")) {
    if (Number(name) > 2) libc.fcntl(Number(name), F_SETFD, FD_CLOEXEC);
  }
  const policy = calls.sched_getscheduler(0);
  const priority = new Int32Array(1);
  calls.sched_getparam(0, priority);
  const isHurried = LOAD_IN_REAL_TIME in environment;
  if (!isHurried && libc.sched_setscheduler(0, SCHED_OTHER, new Int32Array(1)) < 0) {
    // Clearing SCHED_RESET_ON_FORK requires CAP_SYS_NICE, so retry with the flag set.
    libc.sched_setscheduler(0, SCHED_OTHER | SCHED_RESET_ON_FORK, new Int32Array(1));
  }
  const blocked = new Uint8Array(SIGSET_BYTES);
  const mask = new BigUint64Array(SIGSET_BYTES / 8);
  for (const signal of deferred) mask[0]! |= 1n << BigInt(signal - 1);
  calls.pthread_sigmask(SIG_SETMASK, mask, blocked);
  calls.execve(file, argv, envp);
  const errno = lastErrno();
  calls.pthread_sigmask(SIG_SETMASK, blocked, null);
  libc.sched_setscheduler(0, policy, priority);
  throw new OsError("execve", errno, path);
}

/**
 * Unblocks the deferred signals. Call this after installing their handlers and before starting any
 * child.
 */
export function unblockSignals(): void {
  calls.pthread_sigmask(SIG_SETMASK, new Uint8Array(SIGSET_BYTES), null);
}

/**
 * Builds a null-terminated array of C strings. Pointers and strings share one buffer, so that no
 * string is garbage-collected early.
 */
function stringArray(texts: readonly string[]): Uint8Array<ArrayBuffer> {
  const strings = texts.map(cString);
  let at = 8 * (strings.length + 1);
  const buffer = new ArrayBuffer(strings.reduce((sum, { length }) => sum + length, at));
  const bytes = new Uint8Array(buffer);
  const pointers = new BigUint64Array(buffer, 0, strings.length);
  const base = Deno.UnsafePointer.value(Deno.UnsafePointer.of(bytes));
  strings.forEach((string, index) => {
    pointers[index] = base + BigInt(at);
    bytes.set(string, at);
    at += string.length;
  });
  return bytes;
}

/**
 * Linux signal numbers by name. They are the same on x86_64 and aarch64 (asm-generic/signal.h).
 *
 * @module
 */

/** Signal number by name. */
export const SIGNAL = {
  SIGHUP: 1,
  SIGINT: 2,
  SIGQUIT: 3,
  SIGILL: 4,
  SIGTRAP: 5,
  SIGABRT: 6,
  SIGBUS: 7,
  SIGFPE: 8,
  SIGKILL: 9,
  SIGUSR1: 10,
  SIGSEGV: 11,
  SIGUSR2: 12,
  SIGPIPE: 13,
  SIGALRM: 14,
  SIGTERM: 15,
  SIGSTKFLT: 16,
  SIGCHLD: 17,
  SIGCONT: 18,
  SIGSTOP: 19,
  SIGTSTP: 20,
  SIGTTIN: 21,
  SIGTTOU: 22,
  SIGURG: 23,
  SIGXCPU: 24,
  SIGXFSZ: 25,
  SIGVTALRM: 26,
  SIGPROF: 27,
  SIGWINCH: 28,
  SIGIO: 29,
  SIGPWR: 30,
  SIGSYS: 31,
} as const;

/** The real-time signals that programs may use. glibc reserves 32 and 33 for its threads. */
export const REAL_TIME_SIGNALS = { first: 34, last: 64 } as const;

/** Returns the name of a signal, such as `INT` for 2, or `signal 37` if it has no name. */
export function signalText(signal: number): string {
  const name = Object.entries(SIGNAL).find(([, number]) => number === signal)?.[0];
  return name === undefined ? `signal ${signal}` : name.slice("SIG".length);
}

/**
 * Reports the state of the service to systemd (sd_notify(3)) with one datagram to `$NOTIFY_SOCKET`.
 *
 * @module
 */
import { check, closeQuietly, libc } from "../libc.ts";

const AF_UNIX = 1;
const SOCK_DGRAM = 2;
const SOCK_CLOEXEC = 0o2000000;
const MSG_NOSIGNAL = 0x4000;
const MSG_DONTWAIT = 0x40;

/**
 * The environment variables that the service manager intends for the main process only
 * (sd_notify(3), sd_listen_fds(3)).
 */
const OWN_VARIABLES = [
  "NOTIFY_SOCKET",
  "WATCHDOG_PID",
  "WATCHDOG_USEC",
  "LISTEN_FDNAMES",
  "LISTEN_FDS",
  "LISTEN_PID",
  "LISTEN_PIDFDID",
];

/** The service manager that started this process, if one did. */
export interface ServiceManager {
  /** See {@linkcode sdNotify}. */
  readonly notify: (state: string) => boolean;
  /** See {@linkcode watchdogInterval}. */
  readonly watchdogInterval: number | undefined;
  /** Whether this process is a service of systemd that sends notifications. */
  readonly isSystemd: boolean;
}

/**
 * Reads the service manager's variables and removes them from the environment. Otherwise a child
 * would inherit them, and could send READY=1 or STOPPING=1 on behalf of this process.
 */
export function takeServiceManager(): ServiceManager {
  const socketPath = Deno.env.get("NOTIFY_SOCKET") ?? "";
  const interval = watchdogInterval();
  for (const name of OWN_VARIABLES) Deno.env.delete(name);
  const isSystemd = socketPath === "/run/systemd/notify";
  return { notify: (state) => sdNotify(state, socketPath), watchdogInterval: interval, isSystemd };
}

/**
 * Sends assignments such as `READY=1`, one per line. Returns false if $NOTIFY_SOCKET is not set.
 * Throws an OsError if the datagram cannot be delivered.
 */
export function sdNotify(state: string, socketPath = Deno.env.get("NOTIFY_SOCKET")): boolean {
  if (socketPath === undefined || socketPath === "") return false;
  const path = new TextEncoder().encode(socketPath);
  const sockaddr = new Uint8Array(2 + path.length);
  sockaddr[0] = AF_UNIX;
  sockaddr.set(path, 2);
  // "@name" lives in the abstract namespace, whose names start with a zero byte.
  if (socketPath.startsWith("@")) sockaddr[2] = 0;
  const fd = check(libc.socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0), "socket", "notify");
  try {
    const text = new TextEncoder().encode(state);
    const flags = MSG_NOSIGNAL | MSG_DONTWAIT;
    check(
      libc.sendto(fd, text, text.length, flags, sockaddr, sockaddr.length),
      "sendto",
      socketPath,
    );
  } finally {
    closeQuietly(fd);
  }
  return true;
}

/**
 * Returns systemd's watchdog timeout for this process in milliseconds, or undefined if it has none
 * (sd_watchdog_enabled(3)). Send `WATCHDOG=1` at half this interval.
 */
export function watchdogInterval(): number | undefined {
  const microseconds = Number(Deno.env.get("WATCHDOG_USEC"));
  if (!(microseconds > 0)) return undefined;
  const pid = Deno.env.get("WATCHDOG_PID");
  return pid === undefined || Number(pid) === Deno.pid ? microseconds / 1000 : undefined;
}

/** Completes the stop of an agent whose process cannot exit because a disk hangs. */
import { withTimeout } from "../os/process/timers.ts";
import type { LogEvent } from "../protocol/messages.ts";
import type { ServiceManager } from "../os/process/notify.ts";
import { runCommand } from "../resource/process/child.ts";

/** The shell exits at once, so systemd becomes the parent of `sleep` and notices its exit. */
const STAND_IN = ["/bin/sh", "-c", "sleep 3 >/dev/null 2>&1 & echo $!"];
/** Milliseconds for the shell, which may have to be read from the disk that hangs. */
const TIMEOUT_MS = 5000;

/** The event that tells the administrator why the process remains. */
export function blockedExitNote(node: string): LogEvent {
  const text =
    `The agent on ${node} has stopped, but the kernel keeps process ${Deno.pid} until a hung disk ` +
    `or snapshot store responds. Repair the device, or reboot ${node}`;
  return { level: "warning", rule: "exit-blocked", node, text, known: {} };
}

/**
 * Makes a short-lived process the main process of the unit, so that systemd does not wait for this
 * one. A new agent may then start, because a disk stays locked while a request to it is pending.
 * systemd 252 ignores the message during a stop.
 */
export async function releaseUnit(manager: ServiceManager): Promise<void> {
  if (!manager.isSystemd) return;
  let pid = "";
  const options = {
    command: STAND_IN,
    environment: {},
    onLine: (line: string) => void (pid = line),
  };
  try {
    await withTimeout(TIMEOUT_MS, (signal) => runCommand(options, signal));
    manager.notify(`MAINPID=${pid}`);
  } catch {
    // systemd then stops waiting when the unit's timeouts have expired.
  }
}

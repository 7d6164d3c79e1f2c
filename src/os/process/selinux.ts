/** The state of SELinux on this machine, and the labels of the programs and sockets of this process. */
import { shellLine } from "../../base/quote.ts";
import { readTextOrEmpty } from "../best_effort.ts";
import { OsError } from "../libc.ts";

const KERNEL_CONTEXT = "/sys/fs/selinux/initial_contexts/kernel";

/** A permissive system labels its files too, so that it can be made enforcing later. */
export function selinuxMode(read = readTextOrEmpty): "enforcing" | "permissive" | "disabled" {
  if (read("/sys/fs/selinux/enforce").trim() === "1") return "enforcing";
  // A kernel can have SELinux without a policy. Its contexts are then bare names, such as "kernel".
  return read(KERNEL_CONTEXT).includes(":") ? "permissive" : "disabled";
}

/**
 * Makes the programs that a shell script starts run in the domain of this process. The kernel
 * resets the setting in each of these programs, so their own children make the usual transitions.
 */
export function scriptInOwnDomain(script: string, read = readTextOrEmpty): string {
  if (selinuxMode(read) !== "enforcing") return script;
  const context = read("/proc/self/attr/current").replace(/[\0\n]+$/, "");
  return `${setNextDomain(context)}; ${script}`;
}

/** Makes one program run in the domain of this process. It keeps the pid of the command. */
export function inOwnDomain(command: readonly string[], read = readTextOrEmpty): readonly string[] {
  if (selinuxMode(read) !== "enforcing") return command;
  return ["/bin/sh", "-c", scriptInOwnDomain('exec "$0" "$@"', read), ...command];
}

/** If the policy refuses the request, its own transitions apply. */
function setNextDomain(context: string): string {
  return `{ ${shellLine("printf", "%s", context)} >/proc/self/attr/exec; } 2>/dev/null || :`;
}

/**
 * Creates sockets for the kernel's own use. A driver may send from the process that has asked for
 * the data, and SELinux then checks that process against the socket, unless it has the kernel's label.
 *
 * `create` must be synchronous, must use its sockets once, and must close them if it throws. If the
 * policy refuses the label or that use, `create` is called again without the label.
 */
export function withKernelLabel<T>(create: () => T): T {
  if (selinuxMode() === "disabled") return create();
  try {
    labelNewSockets(readTextOrEmpty(KERNEL_CONTEXT));
  } catch {
    // Whatever the reason is, a socket with the ordinary label is better than no device.
    return create();
  }
  try {
    return create();
  } catch (error) {
    if (!(error instanceof OsError) || error.code !== "EACCES") throw error;
  } finally {
    labelNewSockets("\n");
  }
  return create();
}

/** Applies to this thread. A newline restores the default. */
function labelNewSockets(context: string): void {
  Deno.writeTextFileSync("/proc/thread-self/attr/sockcreate", context, { append: true });
}

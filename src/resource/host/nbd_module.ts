/** Loads the kernel module that provides the devices /dev/nbdN. */
import { errorMessage } from "../../base/errors.ts";
import { runCommand } from "../process/child.ts";
import { findProgram, ProgramNotFound } from "../process/program.ts";
import { runningTimeout } from "../../os/process/running_time.ts";

const FIX =
  "Install the package with the nbd module for this kernel, or a kernel that includes it. " +
  "Alternatively, remove the volume's mount and device from the configuration file, and " +
  "connect another NBD client to its export";
const UNSUPPORTED = `the kernel has no NBD support. ${FIX}`;
/** The timeout for loading the module, in milliseconds. */
const TIMEOUT_MS = 20_000;

/**
 * Loads the nbd kernel module if it is not loaded yet. On failure, the error explains how to fix
 * the problem.
 */
export async function loadNbdModule(): Promise<void> {
  if (isLoaded()) return;
  const signal = runningTimeout(TIMEOUT_MS);
  let why: string;
  try {
    const { text } = await runCommand({
      command: ["modprobe", "nbd"],
      title: "modprobe nbd",
      environment: {},
      onLine: () => {},
    }, signal);
    why = text;
  } catch (error) {
    why = errorMessage(error);
  }
  if (isLoaded()) return;
  throw new Error(
    signal.aborted
      ? `"modprobe nbd" did not finish within ${TIMEOUT_MS / 1000} s. To load the module at ` +
        'boot, add the line "nbd" to /etc/modules-load.d/nbd.conf'
      : `the kernel has no NBD support (${why}). ${FIX}`,
  );
}

/**
 * Returns why this machine cannot provide NBD devices, with the fix, or null if it can. The module
 * is not loaded.
 */
export function whyNoNbdModule(): string | null {
  try {
    return isLoaded() ? null : resultOf(dryRun().outputSync());
  } catch (error) {
    return error instanceof ProgramNotFound
      ? UNSUPPORTED
      : `modprobe failed: ${errorMessage(error)}`;
  }
}

/**
 * Like {@linkcode whyNoNbdModule}, for the agent, whose heartbeats must not wait for a program. Rejects
 * if modprobe cannot be run, which proves nothing about the kernel.
 */
export async function whyNoNbdModuleAsync(): Promise<string | null> {
  try {
    return isLoaded() ? null : resultOf(await dryRun().output());
  } catch (error) {
    if (!(error instanceof ProgramNotFound)) throw error;
    return UNSUPPORTED;
  }
}

function dryRun(): Deno.Command {
  // An ordinary user's PATH does not include modprobe on Debian.
  const modprobe = findProgram("modprobe", `${Deno.env.get("PATH") ?? ""}:/usr/sbin:/sbin`);
  // Both kmod and BusyBox have -D, which shows the commands that would load the module.
  return new Deno.Command(modprobe, { args: ["-D", "nbd"], stderr: "null" });
}

function resultOf({ success, stdout }: Deno.CommandOutput): string | null {
  // Look for a rule such as "install nbd /bin/false", which hardening guides recommend. It disables
  // the module although modprobe's dry run succeeds.
  const rule = /^install +(\S*\b(?:true|false))\b/m.exec(new TextDecoder().decode(stdout));
  if (rule === null) return success ? null : UNSUPPORTED;
  return `the nbd module is disabled by the line "install nbd ${rule[1]}" in ` +
    "/etc/modprobe.d. Remove that line";
}

function isLoaded(): boolean {
  try {
    return Deno.statSync("/sys/module/nbd").isDirectory;
  } catch {
    return false;
  }
}

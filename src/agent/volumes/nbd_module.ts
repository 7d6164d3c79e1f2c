/** The kernel's module with the devices /dev/nbdN. */
import { runCommand } from "../../resource/process/child.ts";

const MEND =
  "install the package with this kernel's module nbd, or a kernel that has it, or remove " +
  "the volume's mount and device and connect another NBD client to its export";
/** How long loading it may take, in milliseconds. */
const PATIENCE = 20_000;

/** Loads the module, unless the kernel has it. Rejects with the mend. */
export async function loadNbdModule(): Promise<void> {
  if (isLoaded()) return;
  const signal = AbortSignal.timeout(PATIENCE);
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
    why = error instanceof Error ? error.message : String(error);
  }
  if (isLoaded()) return;
  throw new Error(
    signal.aborted
      ? `modprobe nbd did not finish within ${
        PATIENCE / 1000
      } s; have the module loaded at boot, ` +
        "by a line nbd in /etc/modules-load.d/nbd.conf"
      : `this kernel has no NBD devices (${why}); ${MEND}`,
  );
}

/** Why this machine could not have NBD devices, with the mend; null: it can. Loads nothing. */
export function whyNoNbdModule(): string | null {
  if (isLoaded()) return null;
  try {
    const args = ["--dry-run", "--quiet", "nbd"];
    const { success } = new Deno.Command("modprobe", { args, stdout: "null", stderr: "null" })
      .outputSync();
    if (success) return null;
  } catch {
    // Without modprobe(8) nothing could be loaded.
  }
  return `this kernel has no NBD devices; ${MEND}`;
}

function isLoaded(): boolean {
  try {
    return Deno.statSync("/sys/module/nbd").isDirectory;
  } catch {
    return false;
  }
}

/** Starts and watches a guard process on behalf of the agent. */

import { spawnLauncher } from "../../os/process/scheduling.ts";
import { type Cell, DISMISSED } from "./cell.ts";

/** A guard process that watches one cell. */
export class GuardProcess {
  /**
   * Resolves when the guard exits: to null if it finished its work, and otherwise to a description
   * of the failure. Never rejects.
   */
  readonly ended: Promise<string | null>;
  #child: Deno.ChildProcess | null = null;

  /** @param orphan whether the cell belongs to an agent process that has died */
  constructor(program: string, cell: Cell, orphan = false) {
    this.ended = this.#run(program, cell, orphan).catch((error) =>
      `cannot be run: ${error.message}`
    );
  }

  /** Makes the guard reread its cell. */
  wake(): void {
    try {
      this.#child?.kill("SIGCONT");
    } catch {
      // The guard has already exited, which `ended` reports.
    }
  }

  async #run(program: string, cell: Cell, orphan: boolean): Promise<string | null> {
    const child = this.#child = spawnLauncher(program, {
      args: ["--guard", cell.openablePath],
      clearEnv: true,
      stdin: orphan ? "null" : "piped",
      stdout: "null",
      stderr: "null",
    });
    // Otherwise Deno would kill the guard when the agent exits with an error.
    child.unref();
    // Without a timer, the runtime would mistake this wait for a deadlock.
    const waiting = setInterval(() => {}, 2 ** 30);
    const { code, signal } = await child.status.finally(() => clearInterval(waiting));
    if (!orphan) await child.stdin.close().catch(() => {});
    if (code === 0 || cell.get("end") === DISMISSED) return null;
    return signal === null ? `exited with code ${code}` : `was terminated by ${signal}`;
  }
}

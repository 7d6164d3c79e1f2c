/** Starts and watches a guard process on behalf of the agent. */

import { spawnLauncher } from "../../os/process/scheduling.ts";
import { type Cell, DISMISSED } from "./cell.ts";

/** One guard on one cell. */
export class GuardProcess {
  /** Resolves when it has ended: to null if its work is done, else to what became of it. Never rejects. */
  readonly ended: Promise<string | null>;
  #child: Deno.ChildProcess | null = null;

  /** @param orphan the cell is of an agent that is dead */
  constructor(program: string, cell: Cell, orphan = false) {
    this.ended = this.#run(program, cell, orphan).catch((error) =>
      `cannot be run: ${error.message}`
    );
  }

  /** Makes it look at its cell. */
  wake(): void {
    try {
      this.#child?.kill("SIGCONT");
    } catch {
      // It has ended, which is told.
    }
  }

  async #run(program: string, cell: Cell, orphan: boolean): Promise<string | null> {
    const child = this.#child = spawnLauncher(program, {
      args: ["--guard", cell.reachedBy],
      clearEnv: true,
      stdin: orphan ? "null" : "piped",
      stdout: "null",
      stderr: "null",
    });
    // Or Deno would take it along when the agent ends by an error.
    child.unref();
    // The runtime must not take the wait for one that nothing will end.
    const waiting = setInterval(() => {}, 2 ** 30);
    const { code, signal } = await child.status.finally(() => clearInterval(waiting));
    if (!orphan) await child.stdin.close().catch(() => {});
    if (code === 0 || cell.get("end") === DISMISSED) return null;
    return signal === null ? `exited with code ${code}` : `was terminated by ${signal}`;
  }
}

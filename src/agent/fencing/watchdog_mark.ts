/**
 * A file that tells a restarted agent that the watchdog is armed, and how many agent processes in a
 * row died soon after starting. The file is ignored after a reboot.
 */
import { bootId } from "../../os/clock.ts";

/** Name of the file in the runtime directory. */
const FILE = "watchdog";

export class WatchdogMark {
  readonly #path: string;
  readonly #boot: string;

  /** @param directory the runtime directory of the agent */
  constructor(directory: string, boot = bootId()) {
    this.#path = `${directory}/${FILE}`;
    this.#boot = boot;
  }

  /**
   * Returns the number of consecutive early crashes before the agent process that left the watchdog
   * armed, or null if it was not left armed.
   */
  read(): number | null {
    try {
      const [boot, deaths] = Deno.readTextFileSync(this.#path).trim().split(" ");
      return boot === this.#boot ? Number(deaths) || 0 : null;
    } catch {
      return null;
    }
  }

  /** Stores the number of early crashes. Null records that the watchdog is disarmed. */
  write(deaths: number | null): void {
    try {
      if (deaths === null) Deno.removeSync(this.#path);
      else Deno.writeTextFileSync(this.#path, `${this.#boot} ${deaths}\n`);
    } catch {
      // Without the file, the next agent process does not feed the watchdog. The machine is then
      // reset, which is safe.
    }
  }
}

/**
 * A file that tells a restarted agent that the watchdog is armed, and how many agent processes in a
 * row died soon after starting. The file is ignored after a reboot.
 */
import { bootId } from "../../os/clock.ts";

/** Name of the file in the runtime directory. */
const FILE = "watchdog";

/** The file by which one agent tells the next one of the armed watchdog. */
export class WatchdogMark {
  readonly #path: string;
  readonly #boot: string;

  /** @param directory the runtime directory of the agent */
  constructor(directory: string, boot = bootId()) {
    this.#path = `${directory}/${FILE}`;
    this.#boot = boot;
  }

  /** How many agents in a row died young before the one that left the watchdog armed; null: none left it so. */
  read(): number | null {
    try {
      const [boot, deaths] = Deno.readTextFileSync(this.#path).trim().split(" ");
      return boot === this.#boot ? Number(deaths) || 0 : null;
    } catch {
      return null;
    }
  }

  /** Null: it is off. */
  write(deaths: number | null): void {
    try {
      if (deaths === null) Deno.removeSync(this.#path);
      else Deno.writeTextFileSync(this.#path, `${this.#boot} ${deaths}\n`);
    } catch {
      // Then a successor does not feed what it does not know of, and the machine is reset: the safe side.
    }
  }
}

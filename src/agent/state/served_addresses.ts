/**
 * Records the virtual IP addresses that groups have used on this machine. If the machine's own
 * network configuration adds such an address at boot, two machines could have it. The agent
 * therefore removes the recorded addresses, and no others.
 */
import type { AddressRecord } from "../../resource/service_address.ts";
import { LazyFile } from "./lazy_file.ts";

/** Name of the file in the state directory. */
const FILE = "addresses";

/** The record of addresses that groups have had here, kept over boots. */
export class ServedAddresses implements AddressRecord {
  readonly #path: string;
  readonly #file: LazyFile;
  readonly #addresses: Set<string>;

  /**
   * @param directory the agent's state directory
   * @param configured addresses of today's groups: one that left the configuration is the machine's own again
   */
  constructor(directory: string, configured: readonly string[]) {
    this.#path = `${directory}/${FILE}`;
    this.#file = new LazyFile(this.#path);
    this.#addresses = new Set(this.#read().filter((address) => configured.includes(address)));
  }

  has(address: string): boolean {
    return this.#addresses.has(address);
  }

  /**
   * Neither a takeover nor a heartbeat waits for the disk. An address that does not reach it passes for the
   * machine's own after a boot, as it did before.
   */
  add(address: string): void {
    this.#addresses.add(address);
    this.#file.keep([...this.#addresses].join("\n"));
  }

  /** Before the agent ends. */
  close(): Promise<void> {
    return this.#file.written();
  }

  #read(): string[] {
    try {
      return Deno.readTextFileSync(this.#path).split("\n");
    } catch {
      // None yet.
      return [];
    }
  }
}

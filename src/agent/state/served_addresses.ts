/**
 * Records the virtual IP addresses that groups have used on this machine. If the machine's own
 * network configuration adds such an address at boot, two machines could have it. The agent
 * therefore removes the recorded addresses, and no others.
 */
import { type StatePath, statePath } from "../../base/state_entries.ts";
import type { AddressRecord } from "../../resource/service_address.ts";
import { LazyFile } from "../../os/disk/lazy_file.ts";

/** Name of the file in the state directory. */
const FILE = "addresses";

/** The virtual IP addresses that groups have used on this node. The list survives reboots. */
export class ServedAddresses implements AddressRecord {
  readonly #path: StatePath;
  readonly #file: LazyFile;
  readonly #addresses: Set<string>;

  /**
   * @param directory the agent's state directory
   * @param configured the addresses of the current groups. Any other recorded address is forgotten,
   * and counts as the machine's own again.
   */
  constructor(directory: string, configured: readonly string[]) {
    this.#path = statePath(directory, FILE);
    this.#file = new LazyFile(this.#path);
    this.#addresses = new Set(this.#read().filter((address) => configured.includes(address)));
  }

  has(address: string): boolean {
    return this.#addresses.has(address);
  }

  /**
   * Records an address in the background, so that neither a failover nor a heartbeat waits for the
   * disk. If the write is lost, the address merely counts as the machine's own after a reboot.
   */
  add(address: string): void {
    this.#addresses.add(address);
    this.#file.keep([...this.#addresses].join("\n"));
  }

  /** Waits for the last write before the agent exits. */
  close(): Promise<void> {
    return this.#file.written();
  }

  #read(): string[] {
    try {
      return Deno.readTextFileSync(this.#path).split("\n");
    } catch {
      // No address has been recorded yet.
      return [];
    }
  }
}

/** What an agent has learned about reaching its peers, and needs before it hears them again. */
import { statePath } from "../../base/state_entries.ts";
import { readState } from "../../os/disk/read_state.ts";
import { formatEndpoint, type HostPort } from "../../base/ip.ts";
import { parseEndpoint } from "../../config/values/address.ts";
import { LazyFile } from "../../os/disk/lazy_file.ts";
import { list, map, name, object, text } from "../../wire/shape.ts";

const string = text(0, Infinity);
const shape = object({ unencrypted: list(name), addresses: map(string, string) }, "drop");

/** The file is a cache. If it is lost, the next heartbeats of the peers restore it. */
export class LinkMemory {
  readonly #file: LazyFile;
  /** The nodes whose agents are too old to decrypt frames. */
  readonly #unencrypted: Set<string>;
  /** The address that worked last, by the path's name. */
  readonly #addresses: Map<string, string>;

  /** @param maybeOlder the nodes that are assumed not to decrypt frames if there is no file */
  constructor(directory: string, maybeOlder: readonly string[]) {
    const path = statePath(directory, "links");
    const stored = readState(path, shape);
    this.#file = new LazyFile(path);
    this.#unencrypted = new Set(stored?.unencrypted ?? maybeOlder);
    this.#addresses = new Map(Object.entries(stored?.addresses ?? {}));
    if (stored === null) this.#write();
  }

  decrypts(node: string): boolean {
    return !this.#unencrypted.has(node);
  }

  setDecrypts(node: string, decrypts: boolean): void {
    if (decrypts === this.decrypts(node)) return;
    if (decrypts) this.#unencrypted.delete(node);
    else this.#unencrypted.add(node);
    this.#write();
  }

  address(path: string): HostPort | null {
    const read = parseEndpoint(this.#addresses.get(path) ?? "");
    return "error" in read ? null : { host: read.value.ip.text, port: read.value.port };
  }

  /** Stores the address of a path. Null forgets the path. */
  setAddress(path: string, address: HostPort | null): void {
    if (address === null) this.#addresses.delete(path);
    else this.#addresses.set(path, formatEndpoint(address));
    this.#write();
  }

  /** Waits for the last write before the agent exits. */
  close(): Promise<void> {
    return this.#file.written();
  }

  #write(): void {
    const addresses = Object.fromEntries(this.#addresses);
    this.#file.keep(JSON.stringify({ unencrypted: [...this.#unencrypted], addresses }));
  }
}

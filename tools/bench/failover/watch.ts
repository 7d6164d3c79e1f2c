/**
 * Records when each node had the virtual IP address, as reported by its kernel. Times are
 * wall-clock milliseconds.
 */
import { installed } from "../processes.ts";
import { type NodeName, NODES, type Site } from "./site.ts";

/** The addition or removal of the address on one node. */
interface Change {
  readonly at: number;
  readonly node: NodeName;
  readonly there: boolean;
}

/** Follows the addresses of both nodes. */
export class AddressWatch {
  readonly #changes: Change[] = [];
  readonly #children: Deno.ChildProcess[] = [];
  readonly #reading: Promise<void>[] = [];
  readonly #address: string;

  private constructor(address: string) {
    this.#address = address;
  }

  /** Starts watching, and records each node's initial state as its first change. */
  static async begin(site: Site): Promise<AddressWatch> {
    const watch = new AddressWatch(site.virtualAddress);
    // `ip` timestamps an event when it reads it, so it needs real-time priority.
    const priority = installed("chrt") ? ["chrt", "-f", "50"] : [];
    const follow = [...priority, "ip", "-ts", "-o", "monitor", "address"];
    for (const node of NODES) {
      const [program = "", ...args] = site.on(node, follow);
      const options = { args, stdin: "null", stdout: "piped", stderr: "null" } as const;
      const child = new Deno.Command(program, options).spawn();
      watch.#children.push(child);
      watch.#reading.push(watch.#read(node, child.stdout));
      watch.#changes.push({ at: Date.now(), node, there: await site.holds(node) });
    }
    return watch;
  }

  /**
   * Stops watching. Returns the changes, and the milliseconds for which both nodes had the address.
   */
  async end(): Promise<{ bothMs: number; changes: readonly Change[] }> {
    for (const child of this.#children) {
      try {
        child.kill("SIGKILL");
      } catch {
        // The process was already killed with its node.
      }
      await child.status;
    }
    await Promise.all(this.#reading);
    const changes = this.#changes.toSorted((one, other) => one.at - other.at);
    const there = { a: false, b: false };
    let bothMs = 0;
    let since = Date.now();
    for (const change of [...changes, { at: Date.now(), node: "a", there: false } as const]) {
      if (there.a && there.b) bothMs += change.at - since;
      since = change.at;
      there[change.node] = change.there;
    }
    return { bothMs, changes: changes.filter((change, i) => isNews(changes, change, i)) };
  }

  async #read(node: NodeName, output: ReadableStream<Uint8Array>): Promise<void> {
    let rest = "";
    for await (const text of output.pipeThrough(new TextDecoderStream())) {
      const lines = (rest + text).split("\n");
      rest = lines.pop()!;
      for (const line of lines) {
        if (!line.includes(` ${this.#address}/`)) continue;
        const at = Date.parse(`${line.match(/^\[(\S+)\]/)?.[1]}Z`);
        this.#changes.push({ at, node, there: !line.includes("Deleted") });
      }
    }
  }
}

/**
 * Whether the event changed the node's state. The kernel also reports each renewal of the address's
 * lifetime.
 */
function isNews(changes: readonly Change[], change: Change, index: number): boolean {
  const before = changes.slice(0, index).findLast(({ node }) => node === change.node);
  return (before?.there ?? false) !== change.there;
}

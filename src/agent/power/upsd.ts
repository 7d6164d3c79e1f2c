/**
 * A client of NUT's network protocol (`docs/net-protocol.txt` in NUT's source). Requests and replies
 * are lines of words. A word may be quoted, and a backslash escapes the next character.
 *
 * @module
 */
import { connectTo } from "../../os/net/connect.ts";
import { writeAll } from "../../os/write_all.ts";

/** A server that sends more than this in one reply is not an upsd. */
const MAX_REPLY = { characters: 4096, lines: 4096 } as const;

const EXPLANATIONS = new Map([
  ["ACCESS-DENIED", "check the user, its password and its permissions in upsd.users"],
  ["UNKNOWN-UPS", "ups.conf has no UPS with that name"],
  ["DATA-STALE", "the driver has lost contact with the UPS"],
  ["DRIVER-NOT-CONNECTED", "the driver of the UPS is not running"],
  ["CMD-NOT-SUPPORTED", "the UPS does not have that command"],
]);

/** An `ERR` reply. The connection remains usable. */
export class UpsdRefusal extends Error {
  override readonly name = "UpsdRefusal";

  constructor(code: string) {
    // Nothing else of a reply is quoted, because a wrong server could echo the password.
    const shown = /^[A-Z-]{1,32}$/.test(code) ? code : "an error";
    const explanation = EXPLANATIONS.get(code);
    super(`upsd reports ${shown}${explanation === undefined ? "" : ` (${explanation})`}`);
  }
}

/** Splits a line of the protocol into its words. */
export function splitWords(line: string): string[] {
  return [...line.matchAll(/"((?:[^"\\]|\\.)*)"|((?:[^\s\\]|\\.)+)/g)]
    .map(([, quoted, plain]) => (quoted ?? plain!).replace(/\\(.)/g, "$1"));
}

/** Quotes a word if necessary. NUT's parser rejects an unescaped `#` even between quotes. */
export function quoteWord(word: string): string {
  return /^[\w.-]+$/.test(word) ? word : `"${word.replace(/["\\#]/g, "\\$&")}"`;
}

/** A connection to upsd. Requests must not overlap. Closing it makes a pending request fail. */
export class Upsd {
  readonly #connection: Deno.Conn;
  #received = "";
  #isClosed = false;

  private constructor(connection: Deno.Conn) {
    this.#connection = connection;
  }

  /** Connects. `signal` limits only the attempt to connect. */
  static async connect(hostname: string, port: number, signal: AbortSignal): Promise<Upsd> {
    return new Upsd(await connectTo(hostname, port, signal));
  }

  /**
   * Sends a request and returns the words of the reply.
   *
   * @throws {UpsdRefusal} if the reply is an error
   */
  async request(...words: readonly string[]): Promise<string[]> {
    const bytes = new TextEncoder().encode(`${words.map(quoteWord).join(" ")}\n`);
    await writeAll(this.#connection, bytes);
    return await this.#nextLine();
  }

  /** Returns the items of `LIST VAR` or `LIST CMD`: each name with its value, if it has one. */
  async list(kind: "VAR" | "CMD", ups: string): Promise<Map<string, string>> {
    const items = new Map<string, string>();
    if ((await this.request("LIST", kind, ups))[0] !== "BEGIN") throw notUpsd();
    for (let lines = 0; lines < MAX_REPLY.lines; lines++) {
      const [first, _ups, name = "", value = ""] = await this.#nextLine();
      if (first === "END") return items;
      if (first === kind) items.set(name, value);
    }
    throw notUpsd();
  }

  /** Closes the connection, which also ends a login. */
  close(): void {
    if (!this.#isClosed) this.#connection.close();
    this.#isClosed = true;
  }

  async #nextLine(): Promise<string[]> {
    while (!this.#received.includes("\n")) {
      if (this.#received.length > MAX_REPLY.characters) throw notUpsd();
      const buffer = new Uint8Array(MAX_REPLY.characters);
      const length = await this.#connection.read(buffer);
      if (length === null) throw new Error("upsd closed the connection");
      this.#received += new TextDecoder().decode(buffer.subarray(0, length));
    }
    const end = this.#received.indexOf("\n");
    const words = splitWords(this.#received.slice(0, end));
    this.#received = this.#received.slice(end + 1);
    if (words[0] === "ERR") throw new UpsdRefusal(words[1] ?? "");
    return words;
  }
}

function notUpsd(): Error {
  return new Error("the server does not reply in the protocol of upsd");
}

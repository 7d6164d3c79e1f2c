/**
 * Resolves host names for the whole agent, and keeps the last good addresses of each. A lookup
 * occupies a thread of the runtime's pool and cannot be cancelled, so the callers share one lookup
 * for each name, and only a few names are looked up at once.
 */
import dns from "node:dns/promises";
import { errorMessage } from "../../base/errors.ts";
import { parseIpv4, parseIpv6 } from "../../base/ip.ts";
import { waitAtMost } from "../process/timers.ts";

/** A quarter of the runtime's pool. */
const MAX_LOOKUPS = 8;
/** The last good addresses are used once a lookup has taken this many milliseconds. */
const PATIENCE_MS = 100;

type Addresses = readonly string[];
/** The version of IP, or 0 for both. */
type Family = 0 | 4 | 6;
type Query = (host: string, family: Family) => Promise<Addresses>;

interface Lookup {
  readonly answer: Promise<Addresses>;
  /** Resolves when the lookup has ended or turned out to be slow. */
  patience?: Promise<unknown>;
}

/** Use {@linkcode resolver}, except in tests. */
export class Resolver {
  readonly #query: Query;
  readonly #known = new Map<string, Addresses>();
  readonly #pending = new Map<string, Lookup>();
  readonly #waiting: (() => void)[] = [];
  #running = 0;

  constructor(query: Query) {
    this.#query = query;
  }

  /** The current addresses or, if the name servers fail or are slow, the last good ones. */
  async addresses(host: string): Promise<Addresses> {
    if (parseIpv4(host) ?? parseIpv6(host)) return [host];
    const lookup = this.#refresh(host, 0);
    if (!this.#known.has(host)) return await lookup.answer;
    await (lookup.patience ??= waitAtMost(PATIENCE_MS, lookup.answer.catch(() => {})));
    return this.#known.get(host)!;
  }

  /** Waits for the answer of the name servers, and rejects if there is none. */
  current(host: string, family: Family = 0): Promise<Addresses> {
    return this.#refresh(host, family).answer;
  }

  #refresh(host: string, family: Family): Lookup {
    const key = `${host} ${family}`;
    const lookup = this.#pending.get(key) ??
      { answer: this.#lookUp(host, family).finally(() => this.#pending.delete(key)) };
    this.#pending.set(key, lookup);
    return lookup;
  }

  async #lookUp(host: string, family: Family): Promise<Addresses> {
    if (this.#running < MAX_LOOKUPS) this.#running++;
    else await new Promise<void>((begin) => this.#waiting.push(begin));
    try {
      const found = await this.#query(host, family);
      if (found.length === 0) throw new Error("it has no address");
      if (family === 0) this.#known.set(host, found);
      return found;
    } catch (error) {
      throw new Error(`${host} cannot be resolved (${errorMessage(error)})`);
    } finally {
      const next = this.#waiting.shift();
      if (next === undefined) this.#running--;
      else next();
    }
  }
}

/** The resolver of this process. It asks the C library, so /etc/hosts applies. */
export const resolver: Resolver = new Resolver(async (host, family) =>
  (await dns.lookup(host, { all: true, family })).map(({ address }) => address)
);

/**
 * Removes the arguments of Heartbeat scripts, which can be passwords, from text that other people
 * may read.
 *
 * The arguments are part of the resource's id, as in `heartbeat:Db::admin::secret`. The id itself
 * cannot change: it enters the configuration hash, and a restarted agent finds the processes and
 * files of an older version by it.
 *
 * @module
 */
import type { Config } from "../config/types.ts";

/** The arguments of these scripts are only an address and an interface. */
const ADDRESS_SCRIPT = /^(IPaddr2?|IPv6addr)$/;
/** An id of another configuration, up to the next space. It may begin with a known id. */
const UNKNOWN_ID = /heartbeat:([\w.@-]+)(?:#\d+)?::\S*?(?=[:,]?(?:\s|$))/g;

/** Replaces ids such as `heartbeat:Db::admin::secret` with `heartbeat:Db#1`. */
export class ScriptArguments {
  /** Longest first, because one id can be the beginning of another. */
  #names: readonly (readonly [id: string, name: string])[] = [];

  /** Adds the ids of a configuration. Earlier ids are kept because their resources may still run. */
  learn({ groups }: Pick<Config, "groups">): this {
    const scripts = groups.flatMap(({ resources }) => resources)
      .flatMap((each) => each.kind === "heartbeat" && each.args.length > 0 ? [each] : [])
      .filter(({ script }) => !ADDRESS_SCRIPT.test(script));
    const names = new Map(this.#names);
    for (const { id, script } of scripts) {
      if (names.has(id)) continue;
      const prefix = `heartbeat:${script}#`;
      const taken = [...names.values()].filter((name) => name.startsWith(prefix));
      names.set(id, `${prefix}${taken.length + 1}`);
    }
    this.#names = [...names].sort(([one], [other]) => other.length - one.length);
    return this;
  }

  /** Returns a string or JSON data without the arguments. The original is not changed. */
  hide<T>(value: T): T {
    // Searching the serialized data is much faster than copying it.
    if (!JSON.stringify([value]).includes("heartbeat:")) return value;
    return mapStrings(value, (text) => this.#hideInText(text));
  }

  /** Restores the strings that are exactly an id, which local scripts may compare. */
  restoreIds<T>(value: T): T {
    if (this.#names.length === 0) return value;
    const ids = new Map(this.#names.map(([id, name]) => [name, id]));
    return mapStrings(value, (text) => ids.get(text) ?? text);
  }

  #hideInText(text: string): string {
    if (!text.includes("heartbeat:")) return text;
    return this.#names.reduce((rest, [id, name]) => rest.replaceAll(id, name), text)
      .replace(
        UNKNOWN_ID,
        (id, script) => ADDRESS_SCRIPT.test(script) ? id : `heartbeat:${script}::…`,
      );
  }
}

function mapStrings<T>(value: T, change: (text: string) => string): T {
  if (typeof value === "string") return change(value) as T;
  if (Array.isArray(value)) return value.map((each) => mapStrings(each, change)) as T;
  if (typeof value !== "object" || value?.constructor !== Object) return value;
  return Object.fromEntries(mapStrings(Object.entries(value), change)) as T;
}

/**
 * Combines single observations into a profile that rarely changes. It performs no I/O.
 *
 * Sessions come and go with their programs and accounts, so those are remembered for a day. Listeners
 * decide which processes are stopped, so they follow the service within a few observations.
 */
import type { Listener } from "../../os/net/listeners.ts";
import type { Accounts, Profile, ServiceProfile } from "./profile_types.ts";

/** The most entries of each list. The newest ones are left out. */
export const MAX_ENTRIES = 200;
const MAX_LENGTH = 1000;
const REMEMBERED_MS = 24 * 3_600_000;

/** The parts of a profile that are observed. */
export type Content = Pick<Profile, "services" | "owners">;

/** One observation. The owners are searched less often than the processes. */
export interface Observation {
  readonly services: readonly ServiceProfile[];
  readonly owners?: Accounts | undefined;
  /** The users whose homes or mailboxes are on the mounts. The newest one comes last. */
  readonly residents?: readonly string[];
}

const NOBODY: Accounts = { users: [], groups: [] };

/** What the active node has recently seen of one group. */
export class Recollection {
  /** When each entry was last seen. An entry of an older profile counts as seen when it is met. */
  #seenAt = new Map<string, number>();
  /** The listeners of each service in the previous observation. */
  readonly #previous = new Map<string, readonly Listener[]>();

  /** Returns the content of the profile after an observation. `now` is in milliseconds. */
  combine(known: Content | undefined, observation: Observation, now: number): Content {
    const { services, owners = NOBODY, residents = [] } = observation;
    const before = this.#seenAt;
    this.#seenAt = new Map();
    const keep = <T>(list: string, old: readonly T[], seen: readonly T[]): T[] => {
      const current = new Set(seen.map(keyOf));
      return tidy([...old, ...seen].filter((each) => {
        const key = `${list} ${keyOf(each)}`;
        const at = current.has(keyOf(each)) ? now : before.get(key) ?? now;
        return now - at < REMEMBERED_MS && this.#seenAt.set(key, at);
      }));
    };
    const accounts = (list: string, old: Accounts, seen: Accounts): Accounts => ({
      users: keep(`${list} users`, old.users, seen.users),
      groups: keep(`${list} groups`, old.groups, seen.groups),
    });
    // The residents have a limit of their own. It keeps the newest, which another node is likeliest to lack.
    const isResident = new Set(residents);
    const withoutResidents = ({ users, groups }: Accounts): Accounts => ({
      users: users.filter((name) => !isResident.has(name)),
      groups,
    });
    const others = accounts(
      "",
      withoutResidents(known?.owners ?? NOBODY),
      withoutResidents(owners),
    );
    return {
      services: services.map((seen) => {
        const old = predecessorOf(seen, known);
        return {
          id: seen.id,
          units: keep(`${seen.id} units`, old.units, seen.units),
          programs: keep(`${seen.id} programs`, old.programs, seen.programs),
          ...accounts(seen.id, old, seen),
          listeners: this.#listeners(old.listeners, seen),
        };
      }).filter(({ programs, users }) => programs.length + users.length > 0),
      owners: { ...others, users: [...others.users, ...tidy(residents.toReversed())].sort() },
    };
  }

  /**
   * A change counts when two observations agree, which leaves out the data ports of FTP. A service
   * without any listener is starting or has failed.
   */
  #listeners(old: readonly Listener[], { id, listeners }: ServiceProfile): Listener[] {
    if (listeners.length === 0) return [...old];
    const previous = old.length === 0 ? listeners : this.#previous.get(id) ?? old;
    this.#previous.set(id, listeners);
    const lists = [old, previous, listeners].map((list) => new Set(list.map(keyOf)));
    return tidy([...old, ...listeners])
      .filter((each) => lists.filter((list) => list.has(keyOf(each))).length >= 2);
  }
}

/** If none of the known programs runs any more, the resource has been given another service. */
function predecessorOf(seen: ServiceProfile, known: Content | undefined): ServiceProfile {
  const old = known?.services.find(({ id }) => id === seen.id);
  const programs = new Set(old?.programs.map(keyOf));
  const isSame = seen.programs.length === 0 || seen.programs.some((it) => programs.has(keyOf(it)));
  return old && isSame ? old : { id: seen.id, units: [], programs: [], listeners: [], ...NOBODY };
}

function tidy<T>(entries: readonly T[]): T[] {
  return [...new Map(entries.map((each) => [keyOf(each), each]))]
    .filter(([key]) => key.length <= MAX_LENGTH).slice(0, MAX_ENTRIES)
    .sort(([one], [other]) => one < other ? -1 : 1).map(([, each]) => each);
}

function keyOf(entry: unknown): string {
  return JSON.stringify(entry);
}

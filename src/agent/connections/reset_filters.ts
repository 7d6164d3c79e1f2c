/** Keeps one reset filter for each address, for as long as its clients are being tickled. */
import type { ConnectionKey } from "../../base/connection_key.ts";
import { ResetFilter } from "../../os/net/reset_filter.ts";

interface Shared {
  users: number;
  filter?: Promise<ResetFilter>;
}

/** The use of an address's filter by one series of rounds. */
export interface FilterUse extends AsyncDisposable {
  /** Creates the filter if necessary. Rejects if the kernel refuses. */
  add(connections: readonly ConnectionKey[]): Promise<void>;
}

/** A list that arrives in fragments starts many series of rounds, which must not each add a table. */
export class ResetFilters {
  readonly #shared = new Map<string, Shared>();

  use(address: string): FilterUse {
    const shared = this.#shared.get(address) ?? { users: 0 };
    this.#shared.set(address, shared);
    shared.users++;
    return {
      add: async (connections) => {
        if (address.startsWith("fe80:")) {
          // The kernel would send the reset through any interface that has a link-local address.
          throw new Error("the address is link-local");
        }
        await (await (shared.filter ??= ResetFilter.create(address))).add(connections);
      },
      [Symbol.asyncDispose]: async () => {
        if (--shared.users > 0) return;
        this.#shared.delete(address);
        await shared.filter?.then((filter) => filter.remove(), () => {});
      },
    };
  }
}

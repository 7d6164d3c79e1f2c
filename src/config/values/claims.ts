/**
 * Detects duplicates among values that may be used only once: addresses, sockets, disks and names.
 *
 * @module
 */

import { lineReference, type Place, type Problems } from "../syntax/problem.ts";

/** Records where each value is first used, and reports any second use. */
export class Claims {
  readonly #owners = new Map<string, Place>();

  /**
   * Claims exclusive use of a value such as `address 192.0.2.1:6940`. If the same string is already
   * recorded, it reports an error and returns false.
   */
  claim(what: string, at: Place, problems: Problems): boolean {
    const owner = this.#owners.get(what);
    if (owner === undefined) {
      this.#owners.set(what, at);
      return true;
    }
    const where = `${owner.key} ${lineReference(owner)}`;
    problems.error(at, `${what} is already used by ${where}; it can be used only once`);
    return false;
  }

  /** Records a shared use. Other shared uses are allowed, but a later {@link claim} is an error. */
  note(what: string, at: Place): void {
    if (!this.#owners.has(what)) this.#owners.set(what, at);
  }

  /** Returns the position of the first use of a value, if any. */
  owner(what: string): Place | undefined {
    return this.#owners.get(what);
  }
}

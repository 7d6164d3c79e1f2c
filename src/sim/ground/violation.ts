/** The error that a checker throws when a guarantee is broken. */

/** A guarantee was violated. The message says which, where and when. */
export class Violation extends Error {
  override readonly name = "Violation";

  /** The first argument is the short name of the guarantee, such as `P3`. */
  constructor(readonly guarantee: string, message: string, cause?: unknown) {
    super(`${guarantee}: ${message}`, cause === undefined ? undefined : { cause });
  }
}

/** Exit codes, and the error that ends a command. */

/** Exit codes. Scripts rely on them. */
export const EXIT = { done: 0, failed: 1, usage: 2 } as const;

/** Ends a command: its lines go to standard error, its code is the exit code. */
export class CommandError extends Error {
  override readonly name = "CommandError";

  /**
   * @param message one or more lines; the first states the problem
   * @param exitCode see {@link EXIT}
   */
  constructor(message: string, readonly exitCode: number = EXIT.failed, options?: ErrorOptions) {
    super(message, options);
  }
}

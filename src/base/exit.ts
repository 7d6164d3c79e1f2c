/** Exit codes, and the error that ends a command. */

/** The exit codes of the commands. They must not change, because scripts rely on them. */
export const EXIT = { done: 0, failed: 1, usage: 2, degraded: 3, down: 4, pending: 5 } as const;

/** The exit codes of `bascule health --nagios`, as the Monitoring Plugins guidelines define them. */
export const PLUGIN_EXIT = { OK: 0, WARNING: 1, CRITICAL: 2, UNKNOWN: 3 } as const;

/**
 * Ends a command. The message is printed to standard error, and the process exits with `exitCode`.
 */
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

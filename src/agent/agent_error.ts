/** Explains to an administrator why the agent cannot start or continue. No stack is printed. */
export class AgentError extends Error {
  override readonly name = "AgentError";
}

/**
 * Runs `body`, which accesses files in `directory`. An operating system error is converted to an
 * {@linkcode AgentError} that names the directory and the fix. Other errors are rethrown.
 *
 * @param what the purpose of the directory, e.g. `the agent's state`
 * @param option the command-line option that selects a different directory
 */
export function inDirectory<T>(directory: string, what: string, option: string, body: () => T): T {
  try {
    return body();
  } catch (error) {
    if (!(error instanceof Error) || !("code" in error) || typeof error.code !== "string") {
      throw error;
    }
    throw new AgentError(
      `cannot store ${what} in ${directory} (${error.message}). Run the agent as root, free ` +
        `disk space or repair the disk, or select a different directory with ${option}`,
      { cause: error },
    );
  }
}

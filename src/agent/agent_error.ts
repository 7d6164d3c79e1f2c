/** Explains to an administrator why the agent cannot start or continue. No stack is printed. */
export class AgentError extends Error {
  override readonly name = "AgentError";
}

/**
 * Runs what needs files in a directory. What the operating system refuses becomes an
 * {@linkcode AgentError} that names the directory and the fix; other errors pass as they are.
 *
 * @param what what the directory is for, e.g. `the agent's state`
 * @param option the option that names another one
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

/** The interface through which an operation reaches the administrator who has started it. */

/** The command line implements this. Its functions can be passed on without the object. */
export interface Terminal {
  /** Shows a line of the result. */
  readonly printLine: (line: string) => void;
  /** Shows a warning or the progress. */
  readonly printError: (line: string) => void;
  /** Throws unless the administrator agrees, or has agreed in advance with `yes`. */
  readonly confirm: (question: string, yes: boolean) => void;
}

/** The options of an operation that reports or asks while it runs. */
export interface Interactive {
  readonly terminal: Terminal;
}

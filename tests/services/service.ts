/** The form of a row in the table of services. */

/** The addresses of the first server, of the client and of the service. */
export const [ORIGIN, CLIENT, VIRTUAL] = ["10.88.0.1", "10.88.0.9", "10.88.0.3"];
/** The machines see this folder at the same path. */
export const PROGRAMS = `${import.meta.dirname}/programs`;
/** An HTTP or FTP request that fails with an error status. */
export const CURL = "curl -fsS -m 30";

/** A service and its client. The commands are for bash. Those of the client get `$HOST` and `$ITEM`. */
export interface Service {
  /** Debian's packages for the first server, separated by spaces. */
  readonly packages: string;
  /** The arguments of `bascule add`. */
  readonly units: string;
  /** The packages of the client, besides curl, Python and ssh. */
  readonly client?: string;
  /** Configures the service as its administrator would. */
  readonly setUp: string;
  /** Stores an item. */
  readonly put: string;
  /** Succeeds if the service returns the item. */
  readonly has: string;
  /** What `bascule add` must ask, and the options that answer it. Any other question is a failure. */
  readonly question?: readonly [text: RegExp, answer: string];
  /** The script for the `health` line that `bascule add` suggests. */
  readonly login?: string;
  /** What the administrator does on the first server, once the group is running. */
  readonly later?: string;
  /** The reason for which `bascule add` must refuse the service. */
  readonly obstacle?: RegExp;
}

/** The command that appends lines to a file. */
export function append(path: string, ...lines: string[]): string {
  return `cat >>${path} <<'END'\n${lines.join("\n")}\nEND\n`;
}

/** Runs commands on other machines, with the user's own ssh client, keys and known hosts. */
import { CommandError } from "../../base/exit.ts";
import { shellLine } from "../../base/quote.ts";
import { spawnOrdinary } from "./scheduling.ts";

/** The exit code that indicates a failure of ssh itself, as opposed to the remote command. */
export const SSH_FAILED = 255;

/** These settings keep ssh from prompting, and from waiting indefinitely for a dead machine. */
const SETTINGS = ["BatchMode=yes", "ConnectTimeout=10", "ServerAliveInterval=10"];

const NO_SSH = 'ssh is not installed. On Debian, run "apt install openssh-client"';
/** ssh keeps ignoring these signals. In a session of its own, a jump host could not ask for a password. */
const IGNORING_TERMINAL =
  `command -v ssh >/dev/null || { echo "$0" >&2; exit 1; }; trap '' HUP INT; exec ssh "$@"`;

const BEGIN = "bascule: the file begins";
const END = "bascule: the file ends";

/** How to log in to another machine. */
export interface SshOptions {
  readonly sshConfig: string | undefined;
  readonly sudo: boolean;
  /** The connection is not ended by Ctrl-C or by a hangup of the terminal, but only by its owner. */
  readonly outlivesTerminal?: boolean;
}

/** Starts `command` on a host, with all three streams piped. */
export function startOn(
  host: string,
  command: readonly string[],
  { sshConfig, sudo, outlivesTerminal }: SshOptions,
): Deno.ChildProcess {
  const args = [
    ...(sshConfig === undefined ? [] : ["-F", sshConfig]),
    ...SETTINGS.map((setting) => `-o${setting}`),
    "-T",
    "--",
    host,
    shellLine(...(sudo ? ["sudo", "-n"] : []), ...command),
  ];
  try {
    const piped = { stdin: "piped", stdout: "piped", stderr: "piped" } as const;
    return outlivesTerminal
      ? spawnOrdinary("/bin/sh", { args: ["-c", IGNORING_TERMINAL, NO_SSH, ...args], ...piped })
      : spawnOrdinary("ssh", { args, ...piped });
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
    throw new CommandError(NO_SSH);
  }
}

/**
 * Extracts the error from the output of ssh. It is the last line, after any banners and warnings.
 */
export function lastErrorLine(stderr: string): string {
  return stderr.trim().split(/[\r\n]+/).at(-1)!.replace(/\.$/, "") || "the connection was closed";
}

/** A command that prints a file between two marks, because a shell may print at login and logout. */
export function printMarked(path: string): string[] {
  return ["sh", "-c", `echo ${BEGIN} && cat "$0" && echo ${END}`, path];
}

/** The file in the output of {@linkcode printMarked}, or null if it is incomplete. */
export function markedPart(stdout: Uint8Array): string | null {
  const text = new TextDecoder().decode(stdout);
  return new RegExp(`${BEGIN}\n(.*)${END}\n`, "s").exec(text)?.[1] ?? null;
}

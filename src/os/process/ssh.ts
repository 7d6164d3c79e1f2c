/** Runs commands on other machines, with the user's own ssh client, keys and known hosts. */
import { message } from "@optique/core/message";
import { optional } from "@optique/core/modifiers";
import { option } from "@optique/core/primitives";
import { path } from "@optique/run/valueparser";
import { CommandError } from "../../base/exit.ts";
import { shellLine } from "../../base/quote.ts";

/** The exit code that indicates a failure of ssh itself, as opposed to the remote command. */
export const SSH_FAILED = 255;

/** These settings keep ssh from prompting, and from waiting indefinitely for a dead machine. */
const SETTINGS = ["BatchMode=yes", "ConnectTimeout=10", "ServerAliveInterval=10"];

const BEGIN = "bascule: the file begins";
const END = "bascule: the file ends";

export interface SshOptions {
  readonly sshConfig: string | undefined;
  readonly sudo: boolean;
}

/** The options shared by all commands that log in to other machines. */
export const sshOptions = {
  sshConfig: optional(option("--ssh-config", path({ metavar: "FILE", mustExist: true }), {
    description: message`The ssh configuration file to use instead of ~/.ssh/config.`,
  })),
  sudo: option("--sudo", {
    description: message`Use sudo on the remote node, if ssh does not log in as root.`,
  }),
};

/** Starts `command` on a host, with all three streams piped. */
export function startOn(
  host: string,
  command: readonly string[],
  { sshConfig, sudo }: SshOptions,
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
    return new Deno.Command("ssh", { args, stdin: "piped", stdout: "piped", stderr: "piped" })
      .spawn();
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
    throw new CommandError('ssh is not installed. On Debian, run "apt install openssh-client"');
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

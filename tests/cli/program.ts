/** The program as a user runs it, from its sources. */

const MAIN = new URL("../../main.ts", import.meta.url).pathname;

/** `bascule` with these arguments, its outputs piped. */
export function command(...args: string[]): Deno.Command {
  return new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", "--quiet", MAIN, ...args],
    stdin: "null",
    stdout: "piped",
    stderr: "piped",
    env: { NO_COLOR: "1" },
  });
}

/** Runs it to its end: exit code, standard output, standard error. */
export async function bascule(...args: string[]): Promise<[number, string, string]> {
  const { code, stdout, stderr } = await command(...args).output();
  const decode = (bytes: Uint8Array) => new TextDecoder().decode(bytes);
  return [code, decode(stdout), decode(stderr)];
}

/** What `check` says on a machine that the file does not name. */
export const NO_NODE =
  `warning: this host, ${Deno.hostname()}, is not a node in the configuration file, so disks, ` +
  "addresses and services were not checked. If it is a node, specify its name with --node\n";

/** Runs the command line from its sources in a subprocess. */

const MAIN = new URL("../../main.ts", import.meta.url).pathname;

/** Creates a command that runs `bascule` with these arguments and piped output. */
export function command(...args: string[]): Deno.Command {
  return new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", "--quiet", MAIN, ...args],
    stdin: "null",
    stdout: "piped",
    stderr: "piped",
    env: { NO_COLOR: "1" },
  });
}

/** Runs `bascule`, and returns its exit code, standard output and standard error. */
export async function bascule(...args: string[]): Promise<[number, string, string]> {
  const { code, stdout, stderr } = await command(...args).output();
  const decode = (bytes: Uint8Array) => new TextDecoder().decode(bytes);
  return [code, decode(stdout), decode(stderr)];
}

/** The warning that `check` prints on a machine that is not a node of the cluster. */
export const NO_NODE =
  `warning: this host, ${Deno.hostname()}, is not a node in the configuration file, so disks, ` +
  "addresses and services were not checked. If it is a node, specify its name with --node\n";

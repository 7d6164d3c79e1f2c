/** Runs the bascule agent processes of a test site. */
import type { HostName, Site } from "./site.ts";

/** The path of bascule's main module. */
export const MAIN = new URL("../../../main.ts", import.meta.url).pathname;
/** Hosts of a site that run an agent. */
export const AGENTS = ["a", "b", "witness"] as const;

/** Directory of an agent's sockets. */
export function runtimeOf(home: string, host: HostName): string {
  return `${home}/${host}/run`;
}

/**
 * Starts a host's agent from the source. `home` holds `bascule.toml` and the agents' files. `flags`
 * are passed to Deno, whose standard output goes to `agent.out`.
 */
export function runAgent(
  site: Site,
  host: HostName,
  home: string,
  flags: readonly string[] = [],
): void {
  runProgram(site, host, home, [Deno.execPath(), "run", "-A", "--quiet", ...flags, MAIN]);
}

/** Runs an agent on a host, with any command line for `bascule`. */
export function runProgram(
  site: Site,
  host: HostName,
  home: string,
  command: readonly string[],
): void {
  const own = `${home}/${host}`;
  Deno.mkdirSync(own, { recursive: true });
  const keepLog = 'own=$1; shift; exec "$@" 2>>"$own/agent.log" >>"$own/agent.out"';
  const options = ["run", "-c", `${home}/bascule.toml`, "--node", host];
  const paths = ["--state-dir", `${own}/state`, "--runtime-dir", runtimeOf(home, host)];
  const logged = ["sh", "-c", keepLog, "sh", own, ...command, ...options, ...paths];
  const [program = "", ...args] = site.on(host, logged);
  new Deno.Command(program, { args, stdin: "null", stdout: "null", stderr: "null" }).spawn();
}

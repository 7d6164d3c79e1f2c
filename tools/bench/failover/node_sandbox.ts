/**
 * Makes a namespace look like a separate machine to programs that expect one. It gets its own host
 * name, private replacements for system directories, and its own /run and /dev/shm.
 */
import { sleep } from "../../../src/os/process/timers.ts";
import type { NodeName, Site } from "./site.ts";

/**
 * The script that sets up the namespaces and executes the program. Its arguments are the host name,
 * the root, the private directories, `--` and the command.
 */
const ENTER = `set -e
hostname "$1"; root=$2; shift 2
mount --make-rprivate /
mount -t tmpfs -o mode=755 tmpfs /run
mount -t tmpfs -o mode=1777 tmpfs /dev/shm
mkdir -p /run/lock /run/crm /run/resource-agents
if id hacluster >/dev/null 2>&1; then
  install -d -o hacluster -g haclient -m 750 /run/heartbeat /run/heartbeat/ccm /run/heartbeat/crm \
    /run/heartbeat/dopd
  chown hacluster:haclient /run/crm
fi
while [ "$1" != -- ]; do mount --bind "$root$1" "$1"; shift; done
shift
ulimit -l unlimited 2>/dev/null || true
exec "$@"`;

/** The isolated environments of a contender's two nodes. */
export class NodeSandbox {
  readonly #site: Site;
  readonly #directory: string;
  readonly #own: readonly string[];

  /** @param own the system directories of which each node gets a private copy */
  constructor(site: Site, directory: string, own: readonly string[]) {
    this.#site = site;
    this.#directory = directory;
    this.#own = own;
  }

  /** Directory that holds a node's private directories. */
  root(node: NodeName): string {
    return `${this.#directory}/${node}`;
  }

  /** Creates the node's private copies of the system directories. */
  createDirectories(node: NodeName): void {
    for (const path of this.#own) {
      const target = `${this.root(node)}${path}`;
      Deno.mkdirSync(target, { recursive: true });
      if (path === "/var/log") continue;
      const copied = new Deno.Command("cp", { args: ["-a", `${path}/.`, target] }).outputSync();
      if (!copied.success) throw new Error(new TextDecoder().decode(copied.stderr));
    }
    Deno.writeTextFileSync(`${this.root(node)}/log`, "");
  }

  /** Starts a program in a new sandbox of the node, and appends its output to the node's log. */
  run(node: NodeName, command: readonly string[]): void {
    const keepLog = 'log=$1; shift; exec "$@" >>"$log" 2>&1';
    const [program = "", ...args] = this.inside(node, [
      "sh",
      "-c",
      keepLog,
      "sh",
      `${this.root(node)}/log`,
      ...command,
    ]);
    new Deno.Command(program, { args, stdin: "null", stdout: "null", stderr: "null" }).spawn();
  }

  /** Returns the output of the node's programs. */
  log(node: NodeName): string {
    return Deno.readTextFileSync(`${this.root(node)}/log`);
  }

  /** Returns the command line that runs `command` in a new sandbox. */
  inside(node: NodeName, command: readonly string[]): string[] {
    const unshare = ["unshare", "--uts", "--mount", "--ipc", "sh", "-c", ENTER, "sh"];
    const room = [`node-${node}`, this.root(node), ...this.#own, "--"];
    return this.#site.on(node, [...unshare, ...room, ...command]);
  }

  /**
   * Runs a command in the namespaces of the process named `anchor`. Returns its output, or null on
   * failure.
   */
  async ask(node: NodeName, anchor: string, command: readonly string[]): Promise<string | null> {
    const [pid] = await this.processes(node, [anchor]);
    if (pid === undefined) return null;
    const { success, stdout } = await new Deno.Command("nsenter", {
      args: ["-t", `${pid}`, "-m", "-u", "-i", "-n", "--", ...command],
      stdin: "null",
    }).output();
    return success ? new TextDecoder().decode(stdout) : null;
  }

  /**
   * Sends SIGTERM to the oldest process with this name, and waits up to 30 s for all of them to
   * exit.
   */
  async stop(node: NodeName, name: string): Promise<void> {
    const running = () => this.processes(node, [name]);
    Deno.kill(Math.min(...await running()), "SIGTERM");
    for (let n = 0; n < 600 && (await running()).length > 0; n++) {
      await sleep(50);
    }
  }

  /**
   * Returns the node's processes with these names or, by default, all except the benchmark's own.
   */
  async processes(node: NodeName, names: readonly string[] = []): Promise<number[]> {
    const pids = await this.#site.pids(node);
    return pids.filter((pid) => {
      try {
        const name = Deno.readTextFileSync(`/proc/${pid}/comm`).trim();
        return names.length === 0 ? name !== "perl" && name !== "ip" : names.includes(name);
      } catch {
        return false;
      }
    });
  }
}

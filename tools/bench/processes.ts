/**
 * Starts the measured server processes, waits for them, accounts for their usage and stops them.
 */
import { sleep } from "../../src/os/process/timers.ts";

/** The time that a server may take to start listening or to exit, in milliseconds. */
const TIMEOUT_MS = 20_000;
const KERNEL_TICKS = 100;

/** A process of a server under measurement. */
export class Server {
  readonly name: string;
  readonly child: Deno.ChildProcess;
  readonly #said: Promise<string>;
  #ended = false;

  constructor(command: string, args: readonly string[], options: { talk?: boolean } = {}) {
    this.name = `${command} ${args.join(" ")}`;
    const talk = options.talk === true;
    this.child = new Deno.Command(command, {
      args: [...args],
      stdin: talk ? "piped" : "null",
      stdout: talk ? "piped" : "null",
      stderr: "piped",
    }).spawn();
    this.#said = new Response(this.child.stderr).text();
    this.child.status.then(() => this.#ended = true);
  }

  /** CPU time so far, user and system, in seconds. */
  cpuSeconds(): number {
    const { own } = cpuSecondsOf(this.child.pid);
    return own;
  }

  /** Waits until the Unix socket or TCP port accepts connections. */
  async listening(address: Address): Promise<void> {
    await answers(address, async () => {
      if (this.#ended) throw new Error(`${this.name} ended: ${await this.#said}`);
    });
  }

  /** Stops the process with SIGTERM, or with SIGKILL after a timeout. */
  async stop(): Promise<void> {
    if (!this.#ended) {
      const timer = setTimeout(() => this.#signal("SIGKILL"), TIMEOUT_MS);
      this.#signal("SIGTERM");
      await this.child.status;
      clearTimeout(timer);
    }
    await this.#said;
  }

  #signal(signal: Deno.Signal): void {
    if (!this.#ended) this.child.kill(signal);
  }
}

/** A server process that has daemonized. */
export class Daemon {
  readonly #pid: number;

  private constructor(pid: number) {
    this.#pid = pid;
  }

  /** Waits for the pid file and returns its daemon. */
  static async of(pidFile: string): Promise<Daemon> {
    for (let tries = 0;; tries++) {
      try {
        const pid = Number(Deno.readTextFileSync(pidFile));
        if (pid > 0) return new Daemon(pid);
      } catch (error) {
        if (!(error instanceof Deno.errors.NotFound)) throw error;
      }
      if (tries > 100) throw new Error(`${pidFile} was not written`);
      await sleep(20);
    }
  }

  /** The CPU time so far in seconds, including that of children that have exited. */
  cpuSeconds(): number {
    const { own, children } = cpuSecondsOf(this.#pid);
    return own + children;
  }

  /** Waits until the Unix socket or TCP port accepts connections. */
  async listening(address: Address): Promise<void> {
    await answers(address, () => Promise.resolve());
  }

  stop(): Promise<void> {
    try {
      Deno.kill(this.#pid, "SIGTERM");
    } catch (error) {
      if (!(error instanceof Deno.errors.NotFound)) throw error;
    }
    return Promise.resolve();
  }
}

type Address = { readonly path: string } | { readonly port: number };

async function answers(address: Address, check: () => Promise<void>): Promise<void> {
  const deadline = performance.now() + TIMEOUT_MS;
  for (;;) {
    await check();
    try {
      const conn = "path" in address
        ? await Deno.connect({ transport: "unix", path: address.path })
        : await Deno.connect({ hostname: "127.0.0.1", port: address.port });
      conn.close();
      return;
    } catch (error) {
      if (performance.now() > deadline) throw error;
      await sleep(20);
    }
  }
}

/** User and system time of a process, and of its children that have ended. */
export function cpuSecondsOf(pid: number): { own: number; children: number } {
  const text = Deno.readTextFileSync(`/proc/${pid}/stat`);
  // The name in parentheses may contain spaces. Fields 14 to 17 are utime, stime, cutime and
  // cstime.
  const fields = text.slice(text.lastIndexOf(")") + 2).split(" ").map(Number);
  return {
    own: (fields[11]! + fields[12]!) / KERNEL_TICKS,
    children: (fields[13]! + fields[14]!) / KERNEL_TICKS,
  };
}

/**
 * Runs a program and returns its standard output. If it fails, throws an error with all its output.
 */
export async function output(command: string, args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await new Deno.Command(command, { args: [...args] }).output();
  const text = new TextDecoder().decode(stdout);
  if (code === 0) return text;
  const said = new TextDecoder().decode(stderr);
  throw new Error(`${command} ${args.join(" ")}: exit code ${code}\n${text}${said}`);
}

/** Whether a program with this name exists in PATH. */
export function installed(name: string): boolean {
  return (Deno.env.get("PATH") ?? "").split(":").some((directory) => {
    try {
      return Deno.statSync(`${directory}/${name}`).isFile;
    } catch (error) {
      if (error instanceof Deno.errors.NotFound || error instanceof Deno.errors.NotADirectory) {
        return false;
      }
      throw error;
    }
  });
}

/** A TCP port that was free a moment ago. */
export function freePort(): number {
  const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const { port } = listener.addr as Deno.NetAddr;
  listener.close();
  return port;
}

/** A contender that has been started. */
export interface Running {
  readonly uri: string;
  /** A description of its settings, for the report. */
  readonly detail: string;
  readonly servers: readonly (Server | Daemon)[];
  /** Stops the server's processes. */
  stop(): Promise<void>;
}

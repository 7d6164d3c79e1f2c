/** A running cluster of the soak test, with its machines, its clients and its administrator's shell. */
import { sleep } from "../../src/os/process/timers.ts";
import type { Cluster } from "../e2e/cluster.ts";
import type { Outcome } from "../e2e/network.ts";
import { type Client, Visitor, Writer } from "./clients.ts";
import { Machine, signal } from "./machine.ts";
import type { Report } from "./report.ts";
import type { Settings } from "./settings.ts";
import { within } from "./waiting.ts";

/** The address of the test's own process on the client network. */
export const OBSERVER = "10.88.0.101";
/** Output that indicates a programming error. */
export const STACK_TRACE =
  /\bat .*\.[tj]s:\d+|Uncaught|panicked|TypeError|RangeError|(internal|unexpected) error/i;

/** Everything that features, actions and checkers work with. */
export class Site {
  readonly directory: string;
  readonly machines: readonly Machine[];
  /** The two machines that have replicas. */
  readonly servers: readonly Machine[];
  readonly clients: Client[] = [];
  readonly volumes: string[] = [];
  /** The checkers' time limits, in milliseconds. Sabotage shortens them. */
  readonly limits: { delay: number; failover: number; repair: number };
  /** A partition with `quorum = "survivor"` suspends the guarantees until it has been repaired. */
  maySplit = false;
  /** Powers off the systems that are not nodes. */
  readonly cleanup = new AsyncDisposableStack();
  #isOpen = true;

  constructor(
    readonly cluster: Cluster,
    readonly settings: Settings,
    readonly report: Report,
    readonly cgroup: string,
  ) {
    const { network, nodes } = cluster;
    this.directory = network.directory;
    this.machines = nodes.map((node) =>
      new Machine(node, network, `${cgroup}/${node.name}`, settings.deadtime)
    );
    this.servers = this.machines.slice(0, 2);
    const { delay } = settings;
    this.limits = { delay, failover: 2 * delay, repair: 90_000 + 2 * delay };
  }

  /** The clients of volumes. */
  get writers(): Writer[] {
    return this.clients.filter((client) => client instanceof Writer);
  }

  /** The clients of services. */
  get visitors(): Visitor[] {
    return this.clients.filter((client) => client instanceof Visitor);
  }

  /** Returns a multiple of the deadtime as a TOML value. */
  deadtimes(factor: number): string {
    return `"${Math.round(factor * this.settings.deadtime)}ms"`;
  }

  /** Returns the machine with this name. */
  machine(name: string): Machine {
    return this.machines.find((machine) => machine.name === name)!;
  }

  /** Returns the server that claims to run a group, or the first server if none does. */
  active(group: string): Machine {
    return this.servers.find(({ name, status }) =>
      status?.groups.some((each) => each.name === group && each.owner === name)
    ) ?? this.servers[0]!;
  }

  /** Returns the server that is not {@linkcode active}. */
  passive(group: string): Machine {
    return this.servers.find((server) => server !== this.active(group))!;
  }

  /** Records a finding, together with the present status of every node. */
  find(checker: string, text: string): void {
    if (!this.#isOpen || !this.report.find(checker, text)) return;
    const path = `${this.settings.logs}/round-${this.report.lastRound}-${checker}.json`;
    Deno.writeTextFileSync(path, JSON.stringify(this.machines.map((it) => it.status), null, 1));
  }

  /** Runs `work`, and records an exception as a finding. */
  async attempt<T>(work: () => T | Promise<T>): Promise<T | undefined> {
    try {
      return await work();
    } catch (error) {
      this.find("exception", Deno.inspect(error));
      return undefined;
    }
  }

  /** Repeats `work` in the background, with a pause in milliseconds, until the site is closed. */
  async repeat(pause: number, work: () => unknown): Promise<void> {
    for (; this.#isOpen; await sleep(pause)) await this.attempt(work);
  }

  /** Runs a shell command on a machine, and presses Ctrl-C after `timeoutMs` milliseconds. */
  async run(machine: Machine, line: string, timeoutMs = 70_000): Promise<Outcome> {
    if (!machine.isOn) return { code: 255, stdout: "", stderr: "the machine is off" };
    const title = `${machine.name}$ ${line}`;
    this.report.log(title);
    const [program, ...args] = machine.node.enter;
    const child = new Deno.Command(program!, {
      args: [...args, "bash", "-c", `PATH=${machine.directory}/bin:$PATH; ${line}`],
      ...{ stdin: "null", stdout: "piped", stderr: "piped", detached: true } as const,
    }).spawn();
    const ending = child.output();
    if (!await within(timeoutMs, ending)) {
      this.report.log(`${title}: Ctrl-C`);
      this.report.count("interrupted commands");
      signal(-child.pid, "SIGINT");
    }
    const output = await within(150_000, ending);
    if (output === undefined) {
      signal(-child.pid, "SIGKILL");
      throw new Error(`${title} ignores Ctrl-C`);
    }
    const decoder = new TextDecoder();
    const [stdout, stderr] = [decoder.decode(output.stdout), decoder.decode(output.stderr)];
    const tail = (stdout + stderr).replace(/\s+/g, " ").slice(-400);
    this.report.log(`${title}: exit code ${output.code}: ${tail}`);
    if (STACK_TRACE.test(stderr)) this.find("stack-traces", `${title}: ${stderr}`);
    return { code: output.code, stdout, stderr };
  }

  /** Ends the background work and powers off all machines. */
  async close(): Promise<void> {
    this.#isOpen = false;
    await Promise.all(this.machines.map((machine) => machine.powerOff()));
    await this.cleanup.disposeAsync();
  }
}

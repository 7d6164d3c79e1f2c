/**
 * One node of a test cluster: its agent, which is a real process of the compiled executable, its
 * files, and the status that it reports.
 *
 * @module
 */
import { NbdConnection } from "../../src/nbd_client/nbd_connection.ts";
import { request } from "../../src/api/client.ts";
import type { JournalEntry } from "../../src/status/journal_entries.ts";
import type { GroupStatus, StatusDocument, VolumeStatus } from "../../src/status/types.ts";
import { pauseProcess } from "../pause.ts";
import { type Network, type Outcome, run } from "./network.ts";

/** The time that an agent may take to hand over its groups and exit, in milliseconds. */
const STOP_TIMEOUT_MS = 60_000;

/** A node of a test cluster. Its agent can be stopped and started repeatedly. */
export class Node {
  readonly name: string;
  readonly directory: string;
  /** The agent's state directory. */
  readonly state: string;
  /** The path of the node's configuration file. By default, all nodes share one. */
  file: string;
  /** The prefix that makes a command run on this node. */
  enter: readonly string[];
  readonly #network: Network;
  /** The path of the node's bascule executable. */
  executable: string;
  #agent: Deno.ChildProcess | null = null;
  #paused = false;
  /** Tests break their machines on purpose, and no verdict may depend on how long a test takes. */
  inspectionInterval = "500h";

  /** @param states the parent of the state directory, if that is not in the node's own directory */
  constructor(name: string, network: Network, executable: string, states?: string) {
    this.name = name;
    this.#network = network;
    this.executable = executable;
    this.directory = `${network.directory}/${name}`;
    this.state = states === undefined ? `${this.directory}/state` : `${states}/${name}`;
    this.file = `${network.directory}/bascule.toml`;
    this.enter = network.on(name, []);
    if (Deno.env.get("BASCULE_TEST_ENGINE") === "epoll") this.forbidIoUring();
    Deno.mkdirSync(this.directory);
  }

  /**
   * Makes io_uring fail as with io_uring_disabled=2, so that the agent uses epoll. Requires
   * python3.
   */
  forbidIoUring(): void {
    this.enter = [...this.enter, "python3", `${import.meta.dirname}/../os/no_io_uring.py`];
  }

  /** Backing file of its replica. */
  get disk(): string {
    return `${this.directory}/disk.img`;
  }

  /** The paths of the agent's log and of its event log. */
  get logFiles(): string[] {
    return [`${this.directory}/agent.log`, `${this.state}/journal.jsonl`];
  }

  /** The Unix socket that exports the volume `data`. */
  get socket(): string {
    return `${this.directory}/run/data.sock`;
  }

  /** The combined log of all agent processes of this node. */
  get log(): string {
    try {
      return Deno.readTextFileSync(`${this.directory}/agent.log`);
    } catch {
      return "";
    }
  }

  /** Process id of its running agent. */
  get pid(): number {
    if (this.#agent === null) throw new Error(`${this.name} runs no agent`);
    return this.#agent.pid;
  }

  /** Command line of `bascule` with these arguments, on this node. */
  command(...args: string[]): string[] {
    return [
      ...this.enter,
      this.executable,
      ...args,
      "--config",
      this.file,
      "--node",
      this.name,
      "--state-dir",
      this.state,
      "--runtime-dir",
      `${this.directory}/run`,
    ];
  }

  /** Runs `bascule` with these arguments on this node, and waits for it to exit. */
  bascule(...args: string[]): Promise<Outcome> {
    return run(this.command(...args), 120_000);
  }

  /** Starts the agent. */
  start(): void {
    if (this.#agent !== null) throw new Error(`the agent of ${this.name} runs already`);
    const append = 'log=$1; shift; exec "$@" 2>>"$log"';
    this.#agent = new Deno.Command("sh", {
      args: ["-c", append, "sh", `${this.directory}/agent.log`, ...this.command("run")],
      env: { BASCULE_INSPECTION_INTERVAL: this.inspectionInterval, BASCULE_CHECK_INVARIANTS: "1" },
      stdin: "null",
      stdout: "null",
      stderr: "null",
    }).spawn();
    this.#paused = false;
  }

  /**
   * Sends SIGTERM, so that the agent hands over its groups and exits. Returns the exit code, and
   * fails on a timeout.
   */
  stop(): Promise<number> {
    return this.#end("SIGTERM");
  }

  /** Sends SIGKILL to the agent only. Its services keep running until the lease expires. */
  async kill(): Promise<void> {
    await this.#end("SIGKILL");
  }

  /** Sends SIGSTOP, to imitate a paused machine. All threads have stopped when this returns. */
  pause(): void {
    this.#paused = true;
    pauseProcess(this.pid);
  }

  /** Resumes a paused agent with SIGCONT. */
  resume(): void {
    Deno.kill(this.pid, "SIGCONT");
    this.#paused = false;
  }

  /** Kills everything on the machine and pulls its cables. */
  async powerCut(): Promise<void> {
    await this.#network.plug(this.name, false);
    await this.#network.killAll(this.name);
    if (this.#agent !== null) await this.#end("SIGKILL");
  }

  /** Plugs the cables in and starts the agent. */
  async powerOn(): Promise<void> {
    await this.#network.plug(this.name, true);
    this.start();
  }

  /** Whether the agent that was started still runs. */
  async alive(): Promise<boolean> {
    if (this.#agent === null) return false;
    return (await this.#network.pids(this.name)).includes(this.#agent.pid);
  }

  /** The agent's status document, or null if the agent does not respond. */
  async status(): Promise<StatusDocument | null> {
    if (this.#agent === null || this.#paused) return null;
    try {
      return await request(`${this.directory}/run`, "GET", "/v1/status") as StatusDocument;
    } catch {
      return null;
    }
  }

  /** The status of the group `web`, or null if the agent does not respond. */
  async group(): Promise<GroupStatus | null> {
    return (await this.status())?.groups.find(({ name }) => name === "web") ?? null;
  }

  /** The status of the volume `data`, or null if the agent does not respond. */
  async volume(): Promise<VolumeStatus | null> {
    return (await this.status())?.volumes.find(({ name }) => name === "data") ?? null;
  }

  /** All entries of the node's event log, including those of previous agent processes. */
  journal(): JournalEntry[] {
    try {
      const text = Deno.readTextFileSync(`${this.state}/journal.jsonl`);
      // The last line may be incomplete.
      const whole = text.slice(0, text.lastIndexOf("\n") + 1).split("\n").filter((line) => line);
      return whole.map((line) => JSON.parse(line));
    } catch (error) {
      if (error instanceof Deno.errors.NotFound) return [];
      throw error;
    }
  }

  /** Connects to the node's export of the volume `data`. */
  nbd(): Promise<NbdConnection> {
    return NbdConnection.open(this.socket, "data");
  }

  /** Kills the agent with SIGKILL if it is running. */
  async discard(): Promise<void> {
    if (this.#agent !== null) await this.#end("SIGKILL");
  }

  async #end(signal: "SIGTERM" | "SIGKILL"): Promise<number> {
    const agent = this.#agent;
    if (agent === null) throw new Error(`${this.name} runs no agent`);
    const send = (which: Deno.Signal) => {
      try {
        agent.kill(which);
      } catch {
        // The agent has already exited.
      }
    };
    send(signal);
    let late = false;
    const timer = setTimeout(() => {
      late = true;
      send("SIGKILL");
    }, STOP_TIMEOUT_MS);
    const { code } = await agent.status;
    clearTimeout(timer);
    this.#agent = null;
    this.#paused = false;
    if (late) throw new Error(`the agent of ${this.name} did not end on ${signal}`);
    return code;
  }
}

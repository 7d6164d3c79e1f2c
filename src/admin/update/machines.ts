/** Runs the programs of a rolling update on each node: directly on the local node, otherwise over ssh. */
import type { Config } from "../../config/types.ts";
import { forEachLine } from "../../resource/process/output/lines.ts";
import { CommandError } from "../../base/exit.ts";
import type { Interactive } from "../../base/terminal.ts";
import {
  lastErrorLine,
  markedPart,
  printMarked,
  SSH_FAILED,
  type SshOptions,
  startOn,
} from "../../os/process/ssh.ts";
import { RemoteNode } from "../remote/remote_node.ts";

/** Provides shell access to the nodes of a cluster. */
export class Machines {
  readonly #config: Config;
  readonly #self: string;
  readonly #options: SshOptions & Interactive;
  readonly #hosts = new Map<string, string>();

  constructor(config: Config, self: string, options: SshOptions & Interactive) {
    this.#config = config;
    this.#self = self;
    this.#options = options;
  }

  /**
   * Finds the name or address under which ssh reaches a node, and makes sure that it is that node.
   *
   * @throws {CommandError} if the node cannot be reached
   */
  async reach(node: string): Promise<void> {
    if (node === this.#self || this.#hosts.has(node)) return;
    const configured = this.#config.nodes.find(({ name }) => name === node);
    if (configured === undefined) {
      throw new CommandError(`${node} is not in the configuration file`);
    }
    const remote = await RemoteNode.connect(configured, this.#options).catch((error) => {
      throw error instanceof CommandError ? new CommandError(`${node}: ${error.message}`) : error;
    });
    await remote.close();
    this.#hosts.set(node, remote.host);
  }

  /** Runs a shell command, shows its output, and resolves to its exit code. */
  async run(node: string, command: string): Promise<number> {
    const child = await this.#start(node, ["sh", "-c", command]);
    const show = (line: string) => this.#options.terminal.printLine(`${node}| ${line}`);
    await Promise.all([forEachLine(child.stdout, show), forEachLine(child.stderr, show)]);
    return (await child.status).code;
  }

  /** Identifies the current boot of a node; null while it is unreachable. */
  async bootId(node: string): Promise<string | null> {
    try {
      const child = await this.#start(node, printMarked("/proc/sys/kernel/random/boot_id"));
      return markedPart((await child.output()).stdout)?.trim() ?? null;
    } catch (error) {
      if (error instanceof CommandError) return null;
      throw error;
    }
  }

  /** Asks init for a reboot. The connection may break before the answer arrives. */
  async reboot(node: string): Promise<void> {
    const script = "if command -v systemctl >/dev/null; then systemctl reboot; else reboot; fi";
    const { code, stderr } = await (await this.#start(node, ["sh", "-c", script])).output();
    if (code === 0 || code === SSH_FAILED) return;
    const reason = lastErrorLine(new TextDecoder().decode(stderr));
    throw new CommandError(`the request to reboot failed on ${node}: ${reason}`);
  }

  async #start(node: string, command: readonly string[]): Promise<Deno.ChildProcess> {
    await this.reach(node);
    const piped = { stdin: "piped", stdout: "piped", stderr: "piped" } as const;
    const child = node === this.#self
      ? new Deno.Command("env", { args: [...command], ...piped }).spawn()
      : startOn(this.#hosts.get(node)!, command, this.#options);
    // A program that asks a question gets no answer, instead of waiting for one forever.
    await child.stdin.close();
    return child;
  }
}

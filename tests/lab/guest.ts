/**
 * One guest machine, with its own kernel, disks and network interfaces, and a port through which a
 * test runs commands in it.
 *
 * @module
 */
import { shellQuote } from "../../src/base/quote.ts";
import { must as mustRun, type Outcome } from "../e2e/network.ts";
import { commandOf, control, type Hardware } from "./hardware.ts";
import { Machine } from "./machine.ts";
import type { NetworkNamespace } from "./network.ts";
import { dirname } from "node:path";

/** The timeout of one command. It is long because guests are slow and may have to boot first. */
const TIMEOUT_MS = 600_000;

/** A guest machine. The content of its disks survives a power cut. */
export class Guest {
  readonly name: string;
  readonly #hardware: Hardware;
  readonly #namespace: NetworkNamespace;
  #machine: Machine | null = null;

  private constructor(hardware: Hardware, namespace: NetworkNamespace) {
    this.name = hardware.name;
    this.#hardware = hardware;
    this.#namespace = namespace;
  }

  /** Creates the guest's directory, and its data disks with the size `bytes`. */
  static async create(
    hardware: Hardware,
    bytes: number,
    namespace: NetworkNamespace,
  ): Promise<Guest> {
    const { directory, emulated, image, disks } = hardware;
    await Deno.mkdir(directory);
    const root = ["-f", "qcow2", "-F", "raw", "-b", image.root, `${directory}/root.qcow2`];
    if (emulated) await mustRun(["qemu-img", "create", "-q", ...root]);
    for (const disk of disks) {
      await Deno.writeFile(disk, new Uint8Array());
      await Deno.truncate(disk, bytes);
    }
    return new Guest(hardware, namespace);
  }

  /** Powers the guest on. The first command waits until it has booted. */
  powerOn(): void {
    if (this.#machine !== null) throw new Error(`${this.name} has power already`);
    this.#machine = new Machine(
      [...this.#namespace.enter, ...commandOf(this.#hardware)],
      this.#console,
    );
  }

  /** Cuts the guest's power if it is on. */
  async powerCut(): Promise<void> {
    await this.#machine?.kill();
    this.#machine = null;
  }

  /** Cuts its power, and replaces all its disks with new ones, including that of the system. */
  async destroy(): Promise<void> {
    await this.powerCut();
    const { directory, disks } = this.#hardware;
    const bytes = disks.length === 0 ? 0 : (await Deno.stat(this.disk)).size;
    await Deno.remove(directory, { recursive: true });
    await Guest.create(this.#hardware, bytes, this.#namespace);
  }

  /** Shuts the guest down cleanly. Rejects if the power has to be cut instead. */
  async shutDown(): Promise<void> {
    // The guest may power off before it replies.
    this.#running.run("systemctl --no-block start poweroff.target").catch(() => {});
    await this.poweredOff();
  }

  /**
   * Waits until the guest has shut down. Rejects if it does not do so in time and has to be killed.
   */
  async poweredOff(): Promise<void> {
    const machine = this.#running;
    const timer = setTimeout(() => void machine.kill(), TIMEOUT_MS);
    await machine.off();
    clearTimeout(timer);
    this.#machine = null;
    if (!/Power down|System halted/.test(this.console)) {
      throw new Error(`${this.name} did not shut down`);
    }
  }

  /** How often it has booted since power-on. A command that is sent during a reboot is lost. */
  get boots(): number {
    return this.#running.boots;
  }

  /** The host file that backs the guest's /dev/vdc. */
  get disk(): string {
    return this.#hardware.disks[0]!;
  }

  /** Suspends the guest until {@linkcode resume}. The clocks stop only if it is emulated. */
  async pause(): Promise<void> {
    if (this.#hardware.emulated) await control(this.#hardware, "stop");
    else this.#running.signalKernel("SIGSTOP");
  }

  /** Undoes {@linkcode pause}. */
  async resume(): Promise<void> {
    if (this.#hardware.emulated) await control(this.#hardware, "cont");
    else this.#running.signalKernel("SIGCONT");
  }

  /** Runs a bash command in the guest, and waits for it to finish. */
  async run(command: string, timeoutMs = TIMEOUT_MS): Promise<Outcome> {
    const late = Promise.withResolvers<never>();
    const timer = setTimeout(() => {
      const end = this.console.split("\n").slice(-15).join("\n");
      late.reject(
        new Error(
          `${this.name}: timed out after ${
            timeoutMs / 1000
          } s: ${command}\n--- its console\n${end}`,
        ),
      );
    }, timeoutMs);
    try {
      return await Promise.race([this.#running.run(command), late.promise]);
    } finally {
      clearTimeout(timer);
    }
  }

  /** Runs a bash command that must succeed, and returns its standard output. */
  async must(command: string): Promise<string> {
    const { code, stdout, stderr } = await this.run(command);
    if (code !== 0) {
      throw new Error(`${this.name}: ${command}: exit code ${code}: ${stdout}${stderr}`);
    }
    return stdout;
  }

  /** Writes a file in the guest. */
  async write(path: string, text: string, umask = "022"): Promise<void> {
    await this.must(
      `[ -d ${dirname(path)} ] || mkdir -p ${dirname(path)}; ` +
        `umask ${umask}; printf %s ${shellQuote(text)} >${path}`,
    );
  }

  /** The guest's console output since it was powered on. */
  get console(): string {
    return Deno.readTextFileSync(this.#console);
  }

  get #console(): string {
    return `${this.#hardware.directory}/console`;
  }

  get #running(): Machine {
    if (this.#machine === null) throw new Error(`${this.name} has no power`);
    return this.#machine;
  }
}

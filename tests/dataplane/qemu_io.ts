/** Drives an interactive qemu-io process, one command at a time. */
export class QemuIo {
  /** All output so far. */
  output = "";
  readonly #child: Deno.ChildProcess;
  readonly #commands: WritableStreamDefaultWriter<Uint8Array<ArrayBuffer>>;
  readonly #reading: Promise<void>;
  #heard = () => {};

  /** Starts the process with this command line. */
  constructor([command, ...args]: readonly [string, ...string[]]) {
    this.#child = new Deno.Command(command, {
      args,
      stdin: "piped",
      stdout: "piped",
      stderr: "inherit",
    }).spawn();
    this.#commands = this.#child.stdin.getWriter();
    this.#reading = this.#read();
  }

  /** Runs a read or write command, and throws if it does not complete within 40 seconds. */
  done(command: string): Promise<void> {
    return this.#say(command, "ops/sec");
  }

  /**
   * Sends a command and waits for the next prompt, because qemu-io loses a line that is sent too
   * early.
   */
  begun(command: string): Promise<void> {
    return this.#say(command, "qemu-io> ");
  }

  async #say(command: string, answer: string): Promise<void> {
    const answers = () => this.output.split(answer).length;
    const before = answers();
    await this.#commands.write(new TextEncoder().encode(`${command}\n`));
    for (const deadline = performance.now() + 40_000; answers() === before;) {
      if (performance.now() > deadline) throw new Error(`${command}: timed out\n${this.output}`);
      const { promise, resolve } = Promise.withResolvers<void>();
      this.#heard = resolve;
      const timer = setTimeout(resolve, 200);
      await promise;
      clearTimeout(timer);
    }
  }

  /** Quits qemu-io and waits for it to exit. */
  async quit(): Promise<void> {
    await this.#commands.write(new TextEncoder().encode("quit\n"));
    await this.#commands.close();
    await this.#reading;
    await this.#child.status;
  }

  async #read(): Promise<void> {
    for await (const bytes of this.#child.stdout) {
      this.output += new TextDecoder().decode(bytes);
      this.#heard();
    }
  }
}

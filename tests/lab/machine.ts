/**
 * A guest from its power-on to the next power cut: the process of QEMU, and its two lines to the test, one
 * to QEMU itself, one to the shell in the guest (`guest/commands.sh`).
 *
 * @module
 */
import type { Outcome } from "../e2e/network.ts";

/** A machine that runs, or stands still. */
export class Machine {
  readonly #process: Deno.ChildProcess;
  readonly #monitor: Deno.UnixConn;
  readonly #replies: AsyncGenerator<string>;
  readonly #commands: Deno.UnixConn;
  readonly #answering: Promise<void>;
  readonly #asked = new Map<string, PromiseWithResolvers<Outcome>>();
  #count = 0;

  private constructor(process: Deno.ChildProcess, monitor: Deno.UnixConn, commands: Deno.UnixConn) {
    this.#process = process;
    this.#monitor = monitor;
    this.#replies = pieces(monitor, "\n");
    this.#commands = commands;
    this.#answering = this.#hearAnswers();
  }

  /** Switches a machine on. `hardware`: arguments of QEMU; `directory`: for its sockets. */
  static async start(directory: string, hardware: readonly string[]): Promise<Machine> {
    const paths = [`${directory}/monitor`, `${directory}/commands`] as const;
    const listeners = paths.map((path) => Deno.listen({ transport: "unix", path }));
    // It dies with this process, however that ends.
    const process = new Deno.Command("setpriv", {
      args: [
        ...["--pdeathsig", "KILL", "qemu-system-x86_64", ...hardware],
        ...[
          "-chardev",
          `socket,id=monitor,path=${paths[0]}`,
          "-mon",
          "chardev=monitor,mode=control",
        ],
        ...["-chardev", `socket,id=commands,path=${paths[1]}`, "-device", "virtio-serial-pci"],
        ...["-device", "virtserialport,chardev=commands"],
      ],
      stdin: "null",
      stdout: "null",
      stderr: "inherit",
    }).spawn();
    const dead = process.status.then(({ code }) => {
      throw new Error(`qemu-system-x86_64 ended at once, with code ${code}: see above`);
    });
    try {
      const accepted = Promise.all(listeners.map((listener) => listener.accept()));
      const [monitor, commands] = await Promise.race([accepted, dead]);
      const machine = new Machine(process, monitor!, commands!);
      await machine.control("qmp_capabilities");
      return machine;
    } finally {
      for (const listener of listeners) listener.close();
    }
  }

  /** Gives QEMU a command of its machine protocol, and waits until it is done. */
  async control(command: string): Promise<void> {
    await send(this.#monitor, `${JSON.stringify({ execute: command })}\n`);
    for (;;) {
      const { done, value } = await this.#replies.next();
      if (done) throw new Error(`the machine ended before it could ${command}`);
      const reply = JSON.parse(value);
      if ("error" in reply) throw new Error(`${command}: ${reply.error.desc}`);
      if ("return" in reply) return;
    }
  }

  /** Runs a script of bash in the guest. */
  async run(script: string): Promise<Outcome> {
    const id = `${++this.#count}`;
    const answer = Promise.withResolvers<Outcome>();
    this.#asked.set(id, answer);
    await send(this.#commands, `${id}\0${script}\0`);
    return await answer.promise;
  }

  /** Cuts the power. */
  async kill(): Promise<void> {
    this.#process.kill("SIGKILL");
    await this.off();
  }

  /** Resolves when it is off. */
  async off(): Promise<void> {
    await this.#process.status;
    await this.#answering;
    for await (const _ of this.#replies);
  }

  /** Until the power is cut; what was not answered then fails. */
  async #hearAnswers(): Promise<void> {
    const fields: string[] = [];
    for await (const field of pieces(this.#commands, "\0")) {
      if (fields.push(field) < 4) continue;
      const [id = "", code, stdout = "", stderr = ""] = fields.splice(0);
      this.#asked.get(id)?.resolve({ code: Number(code), stdout, stderr });
      this.#asked.delete(id);
    }
    for (const answer of this.#asked.values()) answer.reject(new Error("the power was cut"));
  }
}

async function send(connection: Deno.UnixConn, text: string): Promise<void> {
  const bytes = new TextEncoder().encode(text);
  for (let at = 0; at < bytes.length;) at += await connection.write(bytes.subarray(at));
}

/** What comes, parted at each `end`, until the other end closes. Closes this end, too. */
async function* pieces(connection: Deno.UnixConn, end: string): AsyncGenerator<string> {
  let rest = "";
  try {
    for await (const text of connection.readable.pipeThrough(new TextDecoderStream())) {
      const whole = (rest + text).split(end);
      rest = whole.pop()!;
      yield* whole;
    }
  } catch {
    // The power was cut before the machine had read everything.
  }
}

/** The Worker's end of the socket pair, which receives commands from the main thread. */
import type { Completion, Operations } from "../memory/operations.ts";
import type { Engine } from "../../os/io/engine.ts";
import { Slab } from "../../os/memory.ts";
import { CommandReader, type WorkerCommand } from "./messages.ts";

const RECEIVE_BYTES = 64 * 1024;

export interface CommandHandler<Command> {
  /** Called for each command, in the order in which they were sent. */
  handleCommand(command: Command): void;
  /** Called when the main thread has closed its end. */
  closed(): void;
}

export class CommandReceiver<Command = WorkerCommand> implements Completion {
  readonly #engine: Engine;
  readonly #operations: Operations;
  readonly #fd: number;
  readonly #handler: CommandHandler<Command>;
  readonly #slab = Slab.allocate(RECEIVE_BYTES);
  readonly #reader = new CommandReader<Command>();
  #open = true;

  /** Takes ownership of the descriptor. */
  constructor(
    engine: Engine,
    operations: Operations,
    fd: number,
    handler: CommandHandler<Command>,
  ) {
    this.#engine = engine;
    this.#operations = operations;
    this.#fd = fd;
    this.#handler = handler;
  }

  /** Starts receiving the next bytes. */
  receive(): void {
    const tag = this.#operations.begin(this, 0);
    this.#engine.recv(this.#fd, this.#slab, 0, RECEIVE_BYTES, tag);
  }

  completed(_what: number, result: number): void {
    if (!this.#open) return this.#slab.free();
    if (result <= 0) {
      this.close();
      this.#slab.free();
      return this.#handler.closed();
    }
    const bytes = this.#slab.bytes.subarray(0, result);
    this.#reader.push(bytes, (command) => this.#handler.handleCommand(command));
    if (this.#open) this.receive();
  }

  /** Closes the socket. The buffer is freed when the outstanding receive completes. */
  close(): void {
    if (!this.#open) return;
    this.#open = false;
    this.#engine.close(this.#fd);
  }
}

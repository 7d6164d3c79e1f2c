/**
 * Collects the output of services. A service that writes to a closed pipe would be terminated, so
 * its output needs a destination even while no agent is running. Each start therefore gets an
 * outlet: a named pipe in the runtime directory, which a restarted agent can continue to read.
 *
 * @module
 */

import { errorMessage, hasErrorCode } from "../../../base/errors.ts";
import { tryRemove } from "../../../os/best_effort.ts";
import { Fifo } from "../../../os/process/fifo.ts";
import { every } from "../../../os/process/periodic.ts";
import { type ResourceContext, serviceOutput } from "../../kind.ts";
import { fileNameOf } from "./file_name.ts";
import { Lines, LINES_AT_ONCE } from "./lines.ts";

/**
 * The maximum interval at which an idle pipe is polled, in milliseconds. A blocking read would
 * occupy one of the few threads for file I/O. The agent wakes at this interval anyway.
 */
const MAX_POLL_MS = 250;

/** The location of a resource's output pipes. */
export interface OutletPlace {
  readonly directory: string;
  /** The prefix of the pipes' file names. */
  readonly prefix: string;
  /** Receives the output that arrives after the start has finished. */
  readonly onLine: (line: string) => void;
}

type Context = Pick<ResourceContext, "runtimeDir" | "group" | "output" | "printed" | "configured">;

/**
 * Returns the location of a resource's output pipes, or undefined if there is no runtime directory.
 */
export function outletsOf(context: Context, id: string): OutletPlace | undefined {
  if (context.runtimeDir === undefined) return undefined;
  return {
    directory: `${context.runtimeDir}/output.${context.group}`,
    prefix: `${fileNameOf(id)}+`,
    onLine: serviceOutput(context, id),
  };
}

/**
 * The open pipes by path. Each must have only one reader, because two would each get a part of the
 * output.
 */
const beingRead = new Map<string, Outlet>();
const buffer = new Uint8Array(16 * 1024);

/**
 * Resumes reading the pipes that previous agent processes created for a resource, and returns all
 * its pipes. This is idempotent.
 */
export function resumeReading(context: Context, id: string): Outlet[] {
  const place = outletsOf(context, id);
  if (place === undefined) return [];
  try {
    return [...Deno.readDirSync(place.directory)]
      .filter(({ name }) => name.startsWith(place.prefix))
      .map(({ name }) => `${place.directory}/${name}`)
      .map((path) => beingRead.get(path) ?? new Outlet(path, place.onLine));
  } catch (error) {
    // The directory is missing if the group has never been started.
    if (!hasErrorCode(error, "ENOENT")) {
      place.onLine(`(cannot read the output of the running program: ${errorMessage(error)})`);
    }
    return [];
  }
}

/**
 * Stops reading when this agent process ends. Further output stays in the pipes for the next one.
 */
export function leaveOutlets(): void {
  for (const outlet of beingRead.values()) outlet.close();
}

/**
 * Creates an output pipe, or returns null on failure. The caller passes `inlet` to a child and then
 * closes it.
 */
export function makeOutlet(place: OutletPlace): { outlet: Outlet; inlet: Fifo } | null {
  const path = `${place.directory}/${place.prefix}${crypto.randomUUID().slice(-12)}`;
  let inlet: Fifo | undefined;
  try {
    Deno.mkdirSync(place.directory, { recursive: true, mode: 0o700 });
    inlet = Fifo.create(path);
    return { outlet: new Outlet(path, place.onLine), inlet };
  } catch (error) {
    inlet?.close();
    place.onLine(
      "(cannot create an output pipe, so the program may be terminated if it prints after the " +
        `agent has exited: ${error})`,
    );
    return null;
  }
}

/** A named pipe for output. It is read until its last writer closes it, and is then removed. */
export class Outlet {
  /** Receives each line of output. */
  onLine: (line: string) => void;
  /** The most recent line of output. */
  lastLine = "";
  readonly #path: string;
  readonly #fifo: Fifo;
  readonly #lines = new Lines();
  #waiting: string[] = [];
  #drained: PromiseWithResolvers<void> | null = null;
  #timer: ReturnType<typeof setTimeout> | undefined;
  /** Set while the outlet is silent, and shares one timer with the other silent ones. */
  #stopResting: (() => void) | undefined;
  #pollInterval = 1;

  /** Use {@linkcode makeOutlet} or {@linkcode resumeReading}. */
  constructor(path: string, onLine: (line: string) => void) {
    this.onLine = onLine;
    this.#path = path;
    this.#fifo = Fifo.open(path);
    beingRead.set(path, this);
    this.#schedulePoll();
  }

  /** Resolves when all output so far has been delivered, including an unterminated last line. */
  drained(): Promise<void> {
    if (beingRead.get(this.#path) !== this) return Promise.resolve();
    const { promise } = this.#drained ??= Promise.withResolvers();
    this.#poll();
    return promise;
  }

  /** Delivers the output that has already been read, and stops reading. */
  close(): void {
    if (beingRead.get(this.#path) !== this) return;
    beingRead.delete(this.#path);
    clearTimeout(this.#timer);
    this.#stopResting?.();
    this.#fifo.close();
    this.#pass([...this.#waiting.splice(0), ...this.#lines.takeRest()]);
    this.#drained?.resolve();
  }

  #poll(): void {
    clearTimeout(this.#timer);
    if (this.#waiting.length === 0) {
      const count = this.#fifo.read(buffer);
      if (count === null || count === 0) return this.#foundEmpty(count === null);
      this.#waiting = this.#lines.add(buffer.subarray(0, count));
    }
    this.#pass(this.#waiting.splice(0, LINES_AT_ONCE));
    this.#pollInterval = 1;
    this.#schedulePoll();
  }

  #foundEmpty(isOver: boolean): void {
    if (isOver || this.#drained !== null) this.#pass(this.#lines.takeRest());
    this.#drained?.resolve();
    this.#drained = null;
    this.#pollInterval = Math.min(2 * this.#pollInterval, MAX_POLL_MS);
    if (!isOver) return this.#schedulePoll();
    this.close();
    tryRemove(this.#path);
  }

  #pass(lines: readonly string[]): void {
    for (const line of lines) this.onLine(this.lastLine = line);
  }

  #schedulePoll(): void {
    if (this.#pollInterval === MAX_POLL_MS) {
      this.#stopResting ??= every(MAX_POLL_MS, () => this.#poll());
      return;
    }
    this.#stopResting?.();
    this.#stopResting = undefined;
    this.#timer = setTimeout(() => this.#poll(), this.#pollInterval);
    if (this.#drained === null) Deno.unrefTimer(this.#timer);
  }
}

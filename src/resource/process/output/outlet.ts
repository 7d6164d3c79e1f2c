/**
 * Collects the output of services. A service that writes to a closed pipe would be terminated, so
 * its output needs a destination even while no agent is running. Each start therefore gets an
 * outlet: a named pipe in the runtime directory, which a restarted agent can continue to read.
 *
 * @module
 */

import { Fifo } from "../../../os/process/fifo.ts";
import { every } from "../../../os/process/periodic.ts";
import type { ResourceContext } from "../../kind.ts";
import { fileNameOf } from "./file_name.ts";
import { Lines, LINES_AT_ONCE } from "./lines.ts";

/**
 * A silent outlet is looked at ever more seldom, down to once in so many milliseconds. To wait for it would
 * take one of the few threads that files need, too.
 */
const LONGEST_REST = 200;

/** Where the outlets of a resource are. */
export interface OutletPlace {
  readonly directory: string;
  /** Of their names. */
  readonly prefix: string;
  /** Takes what is printed when no start listens any more. */
  readonly onLine: (line: string) => void;
}

type Context = Pick<ResourceContext, "runtimeDir" | "group" | "output">;

/** The place of a resource; undefined: there is no runtime directory. */
export function outletsOf(context: Context, id: string): OutletPlace | undefined {
  if (context.runtimeDir === undefined) return undefined;
  return {
    directory: `${context.runtimeDir}/output.${context.group}`,
    prefix: `${fileNameOf(id)}+`,
    onLine: (line) => context.output(`${id}: ${line}`, id),
  };
}

/** By path: two readers would each get half. */
const beingRead = new Map<string, Outlet>();
const buffer = new Uint8Array(16 * 1024);

/** Reads on what earlier runs have started for a resource, and gives all its outlets. May be said again. */
export function readOn(context: Context, id: string): Outlet[] {
  const place = outletsOf(context, id);
  if (place === undefined) return [];
  try {
    return [...Deno.readDirSync(place.directory)]
      .filter(({ name }) => name.startsWith(place.prefix))
      .map(({ name }) => `${place.directory}/${name}`)
      .map((path) => beingRead.get(path) ?? new Outlet(path, place.onLine));
  } catch {
    return []; // Nothing of the group was ever started.
  }
}

/** This run ends: what is printed from now on waits for the next. */
export function leaveOutlets(): void {
  for (const outlet of beingRead.values()) outlet.close();
}

/** A new outlet, and the end to hand to a child and then close. Null: none can be made. */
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

/** Is read until its last writer has gone, and then removed. */
export class Outlet {
  /** Takes each line. */
  onLine: (line: string) => void;
  /** The last one that was passed on. */
  lastLine = "";
  readonly #path: string;
  readonly #fifo: Fifo;
  readonly #lines = new Lines();
  #waiting: string[] = [];
  #drained: PromiseWithResolvers<void> | null = null;
  #timer: ReturnType<typeof setTimeout> | undefined;
  /** Set while the outlet is silent, and shares one timer with the other silent ones. */
  #stopResting: (() => void) | undefined;
  #rest = 1;

  /** Use {@linkcode makeOutlet} or {@linkcode readOn}. */
  constructor(path: string, onLine: (line: string) => void) {
    this.onLine = onLine;
    this.#path = path;
    this.#fifo = Fifo.open(path);
    beingRead.set(path, this);
    this.#lookLater();
  }

  /** Resolves when all that was written has been passed on, also a line without its end. */
  drained(): Promise<void> {
    if (beingRead.get(this.#path) !== this) return Promise.resolve();
    const { promise } = this.#drained ??= Promise.withResolvers();
    this.#look();
    return promise;
  }

  /** Passes on what it has read, and reads no more. */
  close(): void {
    if (beingRead.get(this.#path) !== this) return;
    beingRead.delete(this.#path);
    clearTimeout(this.#timer);
    this.#stopResting?.();
    this.#fifo.close();
    this.#pass([...this.#waiting.splice(0), ...this.#lines.takeRest()]);
    this.#drained?.resolve();
  }

  #look(): void {
    clearTimeout(this.#timer);
    if (this.#waiting.length === 0) {
      const count = this.#fifo.read(buffer);
      if (count === null || count === 0) return this.#foundEmpty(count === null);
      this.#waiting = this.#lines.add(buffer.subarray(0, count));
    }
    this.#pass(this.#waiting.splice(0, LINES_AT_ONCE));
    this.#rest = 1;
    this.#lookLater();
  }

  #foundEmpty(isOver: boolean): void {
    if (isOver || this.#drained !== null) this.#pass(this.#lines.takeRest());
    this.#drained?.resolve();
    this.#drained = null;
    this.#rest = Math.min(2 * this.#rest, LONGEST_REST);
    if (!isOver) return this.#lookLater();
    this.close();
    try {
      Deno.removeSync(this.#path);
    } catch {
      // Somebody has cleared the runtime directory.
    }
  }

  #pass(lines: readonly string[]): void {
    for (const line of lines) this.onLine(this.lastLine = line);
  }

  #lookLater(): void {
    if (this.#rest === LONGEST_REST) {
      this.#stopResting ??= every(LONGEST_REST, () => this.#look());
      return;
    }
    this.#stopResting?.();
    this.#stopResting = undefined;
    this.#timer = setTimeout(() => this.#look(), this.#rest);
    if (this.#drained === null) Deno.unrefTimer(this.#timer);
  }
}

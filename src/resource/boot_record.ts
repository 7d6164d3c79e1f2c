/** Tells a restarted agent what a start has done, because the configured names may mean something else by then. */

import { errorMessage } from "../base/errors.ts";
import { ifExists } from "../os/best_effort.ts";
import { bootId } from "../os/clock.ts";
import { replaceVolatileFile } from "../os/disk/durable_file.ts";
import type { ResourceLog } from "./kind.ts";

/** A value in a file of the runtime directory, which is valid until the next boot. */
export class BootRecord<T> {
  readonly #path: string | undefined;
  readonly #log: ResourceLog;
  #value: T | null | undefined;
  #written = "";
  #hasWarned = false;

  /** Without a path, only this process knows the value. */
  constructor(path: string | undefined, log: ResourceLog) {
    this.#path = path;
    this.#log = log;
  }

  /** Null if nothing is recorded. It is read late, because a replaced resource may still change it. */
  get value(): T | null {
    const path = this.#path;
    if (this.#value !== undefined || path === undefined) return this.#value ?? null;
    try {
      const text = ifExists(() => Deno.readTextFileSync(path));
      if (text === undefined) return null;
      const { boot, started } = JSON.parse(text);
      return this.#value = boot === bootId() ? started : null;
    } catch (error) {
      this.#warn("read", error);
      return null;
    }
  }

  /** Never throws, because a full file system is no reason to keep a service down. */
  set(started: T | null): void {
    this.#value = started;
    const [path, text] = [this.#path, JSON.stringify({ boot: bootId(), started })];
    if (path === undefined || text === this.#written) return;
    try {
      if (started === null) ifExists(() => Deno.removeSync(path));
      else replaceVolatileFile(path, text, { mode: 0o600 });
      [this.#written, this.#hasWarned] = [text, false];
    } catch (error) {
      this.#written = "";
      this.#warn("update", error);
    }
  }

  /** Changes some fields, if there is a record. */
  update(fields: Partial<T>): void {
    if (this.value !== null) this.set({ ...this.value, ...fields });
  }

  #warn(verb: string, error: unknown): void {
    const text = `cannot ${verb} ${this.#path}, which records a start for a restarted agent`;
    if (!this.#hasWarned) this.#log("warning", `${text}: ${errorMessage(error)}`);
    this.#hasWarned = true;
  }
}

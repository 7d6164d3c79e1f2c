/**
 * Checks the registers from their clients' point of view. Every read or change is an operation with
 * a start and an end, and the results must fit one order that agrees with real time. The values of
 * a register form one chain of versions (`register_watch.ts` checks that), so it is enough that no
 * operation returns an older version than an operation that ended before it began.
 */
import type { Attempt, Register } from "../../cluster/state/register_state.ts";
import { Violation } from "../ground/violation.ts";

/** An operation that has not ended. */
export interface RegisterOperation {
  readonly register: string;
  readonly began: number;
  /** The version that had been shown when it began. */
  readonly least: number;
}

/** Checks reads and changes of the registers as operations of clients. */
export class RegisterClients {
  /** By register: the highest version that an operation showed. */
  readonly #shown = new Map<string, number>();
  /** Operations that ended and said what is chosen. */
  ended = 0;

  /** An operation begins. */
  begin(register: string, now: number): RegisterOperation {
    return { register, began: now, least: this.#shown.get(register) ?? 0 };
  }

  /** It ends and says what is chosen; 0: nothing. */
  end(
    { register, began, least }: RegisterOperation,
    version: number,
    now: number,
    who: string,
  ): void {
    this.ended++;
    if (version < least) {
      throw new Violation(
        "register",
        `an operation of ${who} on ${register} [${began.toFixed(1)}, ${now.toFixed(1)}] shows ` +
          `version ${version}; version ${least} had been shown before it began`,
      );
    }
    this.#shown.set(register, Math.max(version, this.#shown.get(register) ?? 0));
  }
}

/** Looks at the registers of one run of a core after each of its steps. */
export class RegisterObserver {
  readonly #clients: RegisterClients;
  readonly #who: string;
  readonly #running = new Map<
    string,
    { readonly attempt: Attempt; readonly operation: RegisterOperation }
  >();
  /** Those that the core has settled, with the version that each shows. */
  readonly #settled: { readonly operation: RegisterOperation; readonly version: number }[] = [];

  constructor(clients: RegisterClients, who: string) {
    this.#clients = clients;
    this.#who = who;
  }

  /**
   * A step was made. An operation begins with it, since voters may answer while a later vote is on its way
   * to the disk. It ends only once all effects are `carriedOut`: until then nothing follows from its result.
   */
  look(registers: Iterable<Register>, now: number, carriedOut = true): void {
    const begun: Register[] = [];
    for (const register of registers) {
      const { name, attempt } = register;
      const before = this.#running.get(name);
      if (before?.attempt === attempt) continue;
      if (attempt !== null) begun.push(register);
      if (before === undefined) continue;
      this.#running.delete(name);
      // Only an operation that said what is chosen moves this on, to its own beginning.
      if (register.confirmedAt !== before.attempt.startedAt) continue;
      const version = register.known?.record?.version ?? 0;
      this.#settled.push({ operation: before.operation, version });
    }
    if (carriedOut) this.#end(now);
    for (const { name, attempt } of begun) {
      this.#running.set(name, { attempt: attempt!, operation: this.#clients.begin(name, now) });
    }
  }

  #end(now: number): void {
    for (let next = this.#settled.shift(); next; next = this.#settled.shift()) {
      this.#clients.end(next.operation, next.version, now, this.#who);
    }
  }
}

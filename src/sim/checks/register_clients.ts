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
  /** The highest version that any operation had returned when this one began. */
  readonly least: number;
}

/** Checks that reads and changes of the registers are linearizable. */
export class RegisterClients {
  /** The highest version that an operation has returned, for each register. */
  readonly #shown = new Map<string, number>();
  /** The number of operations that have completed successfully. */
  ended = 0;

  begin(register: string, now: number): RegisterOperation {
    return { register, began: now, least: this.#shown.get(register) ?? 0 };
  }

  /** Completes an operation that found this version to be chosen, or 0 if none is. */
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

/** Derives register operations from the state of one agent's core after each step. */
export class RegisterObserver {
  readonly #clients: RegisterClients;
  readonly #who: string;
  readonly #running = new Map<
    string,
    { readonly attempt: Attempt; readonly operation: RegisterOperation }
  >();
  /**
   * The operations that the core has finished, with their resulting versions, until their effects
   * are carried out.
   */
  readonly #settled: { readonly operation: RegisterOperation; readonly version: number }[] = [];

  constructor(clients: RegisterClients, who: string) {
    this.#clients = clients;
    this.#who = who;
  }

  /**
   * Examines the registers after a step. An operation begins immediately, because voters can answer
   * while a later vote is still being persisted. It ends only when all effects are `carriedOut`,
   * because its result is not visible before then.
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
      // Skip a failed attempt. Only a successful one advances `confirmedAt` to its own start time.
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

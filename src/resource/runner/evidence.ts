/** Keeps the recent output and the last error of each resource of a group, to explain its failure. */
import { causeLines } from "../../base/cause_lines.ts";
import type { Cause } from "../../base/causes.ts";
import type { FailureFacts } from "../../protocol/failure.ts";
import type { Member } from "../kind.ts";

const KEPT_LINES = 30;
/** The words in which the C library and Node.js report EADDRINUSE. */
const PORT_TAKEN = /address (already )?in use|EADDRINUSE/i;

/** The evidence since the latest start of each resource, by its id. */
export class Evidence {
  readonly #lines = new Map<string, string[]>();
  readonly #causes = new Map<string, Cause>();
  readonly #members: () => readonly Member[];

  constructor(members: () => readonly Member[]) {
    this.#members = members;
  }

  /** Called before a start, whose failure must not be explained by older output. */
  forget(id: string): void {
    this.#lines.delete(id);
    this.#causes.delete(id);
  }

  printed(id: string, line: string): void {
    const lines = this.#lines.get(id) ?? [];
    if (lines.push(line) > KEPT_LINES) lines.shift();
    this.#lines.set(id, lines);
  }

  startFailed(id: string, cause: Cause): void {
    if (cause !== "unknown") this.#causes.set(id, cause);
  }

  /** The lines that probably show why the resource has failed. */
  output(id: string): Pick<FailureFacts, "output"> {
    const output = causeLines(this.#lines.get(id) ?? []);
    return output.length === 0 ? {} : { output };
  }

  /** The lines that probably show why the group does not serve, although it is running. */
  async outputOfAll(): Promise<string[]> {
    const members = this.#members();
    await Promise.allSettled(members.map(({ kind }) => kind.collectOutput?.()));
    return members.flatMap(({ config }) => this.output(config.id).output ?? []);
  }

  /** Adds the evidence to the facts that the runner knows. */
  complete(facts: FailureFacts & { readonly resource: string }): FailureFacts {
    const found = this.output(facts.resource);
    const isTaken = found.output?.some((line) => PORT_TAKEN.test(line));
    const code = this.#causes.get(facts.resource) ?? (isTaken ? "port-taken" : "unknown");
    return { code, ...found, ...facts, ...(code === "hard-error" && { retry: "never" }) };
  }
}

/**
 * Tells an administrator who watches a machine boot why its services do not start. The state of the
 * cluster goes to `systemctl status`, and the reason for a wait also goes to the system console.
 *
 * @module
 */
import { closeSync, constants, openSync, writeSync } from "node:fs";
import { isDemoMachine } from "../../os/demo_machine.ts";
import { problemText } from "../../status/health/problem.ts";
import { hasTrait } from "../../explanations/problem_codes.ts";
import type { ClusterHealth, Problem } from "../../status/health_types.ts";

/** Milliseconds until the first message, until a different message, and until a repetition. */
const PAUSES = { first: 5000, changed: 30_000, repeated: 300_000 } as const;

/** Where the report goes. */
export interface ConsolePorts {
  /** Sets the text that `systemctl status` shows. */
  status(line: string): void;
  /** Writes to the system console. */
  write(text: string): void;
  /** A monotonic time in milliseconds. */
  now(): number;
}

/** Reports the waits of one process. */
export class ConsoleReport {
  readonly #ports: ConsolePorts;
  #status = "";
  #waitsSince: number | null = null;
  #written = { text: "", at: -Infinity };
  #hasStarted = false;

  constructor(ports: ConsolePorts) {
    this.#ports = ports;
  }

  /** Takes each evaluation of the health. The console is used only until the services have started. */
  observe({ verdict, problems }: ClusterHealth): void {
    const wait = problems.find(({ code }) => hasTrait(code, "boot-wait"));
    const first = wait ?? problems.find(({ severity }) => severity !== "info");
    this.#setStatus(
      `${verdict}${first === undefined ? "" : `: ${explained(first, wait).join(" ")}`}`,
    );
    if (this.#hasStarted) return;
    if (wait !== undefined) return this.#write(explained(wait, wait));
    if (verdict === "DOWN") return;
    this.#hasStarted = true;
    if (this.#written.text !== "") this.#ports.write("bascule: The wait is over.\n");
  }

  /** Reports a wait of the process while no agent runs in it. */
  waiting(text: string): void {
    this.#setStatus(text);
    this.#write([`${text}.`]);
  }

  #setStatus(text: string): void {
    // Each line of a notification is an assignment of its own.
    const line = text.replace(/\s+/g, " ").slice(0, 2000).toWellFormed();
    if (line !== this.#status) this.#ports.status(this.#status = line);
  }

  #write(lines: readonly string[]): void {
    const now = this.#ports.now();
    const text = lines.map((line) => `bascule: ${line.replace(/\p{Cc}/gu, " ")}\n`).join("");
    const pause = text === this.#written.text ? PAUSES.repeated : PAUSES.changed;
    if (now - (this.#waitsSince ??= now) < PAUSES.first || now - this.#written.at < pause) return;
    this.#written = { text, at: now };
    this.#ports.write(text);
  }
}

function explained(problem: Problem, wait: Problem | undefined): string[] {
  if (problem !== wait) return [problemText(problem)];
  const remedies = problem.remedies.flatMap(({ text, steps }) => [
    text,
    ...steps.map(({ node, text, command }) => `  On ${node}: ${command ?? text}`),
  ]);
  return [problemText(problem), problem.consequence, ...remedies];
}

/** Writes to the system console. A console that is missing or blocked must not delay the agent. */
export function writeConsole(text: string): void {
  if (isDemoMachine()) return;
  let fd: number | undefined;
  try {
    const { O_WRONLY, O_APPEND, O_NOCTTY, O_NONBLOCK } = constants;
    fd = openSync("/dev/console", O_WRONLY | O_APPEND | O_NOCTTY | O_NONBLOCK);
    writeSync(fd, text);
  } catch {
    // `systemctl status` has the same text.
  } finally {
    if (fd !== undefined) closeSync(fd);
  }
}

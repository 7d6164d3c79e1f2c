/** Fetches the last output of a failed container from its engine, to explain the failure. */
import type { ContainerResource } from "../../config/types.ts";
import { waitAtMost, withTimeout } from "../../os/process/timers.ts";
import type { ResourceContext } from "../kind.ts";
import { maskSecrets } from "../output_secrets.ts";
import { runCommand } from "../process/child.ts";
import { findEngine } from "./container_engine.ts";

/** The failure is reported only afterwards, so this is the longest delay of a failover. */
const TIMEOUT_MS = 500;

/** The output of the containers of one resource. */
export class ContainerOutput {
  readonly #config: Pick<ContainerResource, "id" | "engine">;
  readonly #context: ResourceContext;
  #since: readonly string[] = [];

  constructor(config: Pick<ContainerResource, "id" | "engine">, context: ResourceContext) {
    this.#config = config;
    this.#context = context;
  }

  /** Called before a start, because the engine also keeps the output of earlier runs. */
  begin(): void {
    this.#since = ["--since", new Date().toISOString()];
  }

  /** Passes a container's last lines on as evidence, unless the engine fails or is slow. */
  async collect(name: string, signal: AbortSignal): Promise<void> {
    const { printed } = this.#context;
    if (printed === undefined) return;
    const lines: string[] = [];
    const read = (limit: AbortSignal) =>
      runCommand({
        command: [findEngine(this.#config), "logs", "--tail", "30", ...this.#since, name],
        environment: {},
        directory: "/",
        onLine: (line) => void lines.push(line),
      }, limit);
    // Do not wait for the killed command either, which may be blocked on a hung disk.
    const reading = withTimeout(TIMEOUT_MS, read, signal).catch(() => undefined);
    if ((await waitAtMost(TIMEOUT_MS, reading))?.code !== 0) return;
    for (const line of lines) printed(this.#config.id, maskSecrets(line, this.#config));
  }
}

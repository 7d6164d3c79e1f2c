/** What operators ask of a running agent, each brought to the part that does it. */
import type { ClusterEvent } from "../cluster/protocol/events.ts";
import type { Note } from "../cluster/protocol/messages.ts";
import type { OperatorCommand } from "../cluster/protocol/operator_command.ts";
import { restartsItself } from "../config/self_restart.ts";
import type { Config } from "../config/types.ts";
import {
  type AgentCommand,
  ApiError,
  serveApi,
  type StatusApi,
  type StatusProvider,
} from "../status/api.ts";
import { AgentError, inDirectory } from "./agent_error.ts";
import { restartGroup } from "./restart/group_restart.ts";
import { restartInTurn } from "./restart/pushed_restart.ts";
import { restartInPlace, type RestartParts } from "./restart/restart.ts";

/** The parts of the agent. */
export interface RequestParts extends Omit<RestartParts, "hold"> {
  readonly event: (event: ClusterEvent) => void;
  readonly note: (level: Note["level"], rule: Note["rule"], text: string) => void;
}

/**
 * Opens the agent's socket.
 *
 * @throws {AgentError} if another agent serves in the directory
 */
export function serveRequests(runtime: string, provider: StatusProvider): StatusApi {
  try {
    return inDirectory(
      runtime,
      "the agent's socket",
      "--runtime-dir",
      () => serveApi(runtime, provider),
    );
  } catch (error) {
    if (error instanceof ApiError) throw new AgentError(error.message, { cause: error });
    throw error;
  }
}

/** The commands under way. */
export class Requests {
  readonly #parts: RequestParts;
  readonly #answers = new Map<number, (error: string | null) => void>();
  #next = 1;

  constructor(parts: RequestParts) {
    this.#parts = parts;
  }

  /** Carries out a command; resolves to an error text or null. */
  async command(command: AgentCommand): Promise<string | null> {
    const { state, groups, volumes, file, note } = this.#parts;
    if (command.type === "volume") return volumes.operate(command.volume, command.what);
    if (command.type === "restart") {
      const { group, resource } = command;
      note("info", "command", `An operator asks: restart ${resource ?? group ?? "the agent"}`);
      return group === undefined ? this.#restart() : restartGroup(state, groups, group, resource);
    }
    if (command.type === "push") {
      const { found, problem, differences: { refused } } = file();
      if (problem !== null) return problem;
      if (found?.hash === command.hash && refused.length > 0) {
        return `nothing is pushed: ${refused.join("\n")}`;
      }
    }
    return await this.#askCore(command);
  }

  /** The core has answered. */
  done(id: number, error: string | null): void {
    this.#answers.get(id)?.(error);
    this.#answers.delete(id);
  }

  /** A pushed configuration waits for a restart, for these differences. */
  async pushWaits(pushed: Config, differences: readonly string[]): Promise<void> {
    const { state, volumes, note } = this.#parts;
    volumes.followPeers(pushed, false);
    if (!restartsItself(differences) || state.config.cluster.quorum !== "majority") return;
    const refusal = await restartInTurn(state, pushed, () => this.#restart());
    if (refusal === null) return;
    note(
      "warning",
      "config-file",
      `the pushed configuration needs a restart of this agent, and ${refusal}`,
    );
  }

  #restart(): Promise<string | null> {
    return restartInPlace({ ...this.#parts, hold: () => this.#askCore({ type: "hold" }) });
  }

  #askCore(command: OperatorCommand): Promise<string | null> {
    const id = this.#next++;
    return new Promise((resolve) => {
      this.#answers.set(id, resolve);
      this.#parts.event({ type: "command", id, command });
    });
  }
}

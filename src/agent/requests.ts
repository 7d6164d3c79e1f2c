/** Routes each administrator's command to the part of the agent that carries it out. */
import type { AgentCommand } from "../api/commands.ts";
import type { Acknowledgements } from "./health/acknowledgements.ts";
import { formatChange } from "../config/changes/change_text.ts";
import { referral } from "../cluster/queries.ts";
import type { ClusterEvent } from "../protocol/events.ts";
import type { LogEvent } from "../protocol/messages.ts";
import type { OperatorCommand } from "../protocol/operator_command.ts";
import type { Config } from "../config/types.ts";
import { ApiError, serveApi, type StatusApi, type StatusProvider } from "../api/api.ts";
import { AgentError, inDirectory } from "./agent_error.ts";
import type { FenceRunner } from "./fencing/fence_runner.ts";
import { restartGroup } from "./restart/group_restart.ts";
import { restartInPlace, type RestartParts } from "./restart/restart.ts";
import { rollbackObstacle, startObstacle } from "./volumes/rollback_guard.ts";
import { changesProviders, firstChanged } from "../config/changes/resource_changes.ts";
import { testPrerequisites } from "../resource/host/prerequisites.ts";
import { askForInstances } from "./groups/instance_commands.ts";
import { groupNamedOn } from "../config/constraints/instances.ts";
import { checksOn } from "../config/constraints/check_results.ts";
import { missingCheckPrerequisite } from "../resource/host/check_needs.ts";
import { canonical } from "../config/syntax/canonical.ts";
import { withSharedVolumes } from "./groups/shared_commands.ts";
import { announceOutage, unlessOutage } from "./outage_guard.ts";
import { outagesOf } from "../status/health/command_forecast.ts";
import { sendTest } from "./notify/test_message.ts";
import { providersOf } from "../resource/preflight.ts";

/** The parts of the agent that carry out commands. */
export interface RequestParts extends Omit<RestartParts, "hold" | "outagesOfShutdown"> {
  readonly fences: Pick<FenceRunner, "fenceManually">;
  readonly host: { recheck(): void };
  readonly acknowledgements: Acknowledgements;
  readonly health: Pick<StatusProvider, "status">;
  readonly crashes: { clear(): void };
  readonly event: (event: ClusterEvent) => void;
  readonly note: (
    level: LogEvent["level"],
    rule: LogEvent["rule"],
    text: string,
    known?: LogEvent["known"],
  ) => void;
}

/**
 * Opens the agent's API socket.
 *
 * @throws {AgentError} if another agent is using the runtime directory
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

/** Dispatches commands, and tracks those that are waiting for the core's answer. */
export class Requests {
  readonly #parts: RequestParts;
  readonly #answers = new Map<number, (error: string | null) => void>();
  #next = 1;

  constructor(parts: RequestParts) {
    this.#parts = parts;
  }

  /** Carries out a command. Resolves to an error message, or to null on success. */
  command(command: AgentCommand, warnings: string[] = []): Promise<string | null> {
    return unlessOutage(this.#parts, command, (each) => this.#carryOut(each, warnings));
  }

  async #carryOut(command: AgentCommand, warnings: string[]): Promise<string | null> {
    const { state, groups, volumes, file, note } = this.#parts;
    if (command.type === "volume") {
      const { type: _, force: _force, volume, what, ...order } = command;
      return volumes.operate(volume, what === "repair" ? { what, ...order } : what);
    }
    if (command.type === "snapshot") {
      return volumes.snapshots.command(command, (name) => rollbackObstacle(state, volumes, name));
    }
    if (command.type === "rehearse") return volumes.snapshots.rehearsals.command(command);
    const unfinished = command.type === "start" && startObstacle(state, volumes, command.group);
    if (unfinished) return unfinished;
    if (command.type === "fence") return this.#parts.fences.fenceManually(command.node);
    if (command.type === "notifyTest") {
      // A new channel is tested before it is pushed.
      return sendTest(file().found ?? state.config, command.channel, state.self.node);
    }
    if (command.type === "acknowledge" || command.type === "unacknowledge") {
      return this.#parts.acknowledgements.command(command, this.#parts.health.status());
    }
    if (command.type === "inspect") {
      this.#parts.host.recheck();
      return null;
    }
    if (command.type === "clearCrashes") {
      note("info", "command", `Command received: clear the crashes of ${state.self.node}`);
      this.#parts.crashes.clear();
      return null;
    }
    if (command.type === "restart") {
      const { group, resource, disconnect = false } = command;
      const what = resource ?? group ?? "the agent";
      const text = `Command received: restart ${what} on ${state.self.node}`;
      // These fields end the watch of an earlier command that has moved the group.
      note("info", "command", text, group === undefined ? {} : { type: command.type, group });
      if (group === undefined) return this.#restart(disconnect);
      const name = groupNamedOn(state.config.groups, group, state.self.node)?.name ?? group;
      return restartGroup(state, groups, name, resource);
    }
    if (command.type === "push") {
      const { found, problem, differences: { refused, restart } } = file();
      if (problem !== null) return problem;
      if (found?.hash === command.hash && refused.length > 0) {
        return referral(state, found) ??
          `the configuration was not pushed: ${refused.map(formatChange).join("\n")}`;
      }
      const broken = found?.hash === command.hash ? await this.#brokenCheck(found) : null;
      if (broken !== null) return `the configuration was not pushed, because ${broken}`;
      const lack = found?.hash === command.hash && restart.length === 0
        ? await this.#newMissingPrerequisite(found, warnings)
        : null;
      if (lack !== null) {
        return "the configuration was not pushed, because a changed resource could not start on " +
          `${state.self.node}: ${lack}`;
      }
    }
    const proceed = () => askForInstances(state, command, (each) => this.#askCore(each));
    return await withSharedVolumes(state, command, (each) => this.command(each), proceed);
  }

  /** Begins the shutdown that a signal demands. It cannot be refused. */
  shutDown(): void {
    announceOutage(this.#parts);
    this.#parts.event({ type: "shutdown" });
  }

  /** Completes a pending command with the core's answer. */
  done(id: number, error: string | null): void {
    this.#answers.get(id)?.(error);
    this.#answers.delete(id);
  }

  /**
   * Returns a prerequisite that a changed group would be missing on this node, unless the group is
   * already missing one. A test without an answer is only added to `warnings`.
   */
  async #newMissingPrerequisite(next: Config, warnings: string[]): Promise<string | null> {
    const { config, self: { node } } = this.#parts.state;
    for (const { name, resources, candidates } of next.groups) {
      const before = config.groups.find((each) => each.name === name)?.resources ?? resources;
      const isSame = firstChanged(before, resources) === null &&
        !changesProviders(before, resources);
      if (!candidates.includes(node) || isSame) continue;
      const known = { providers: providersOf(next.groups, name, node) };
      const lack = await testPrerequisites(resources, node, known);
      if (lack === null) continue;
      if (lack.outcome === "unknown") warnings.push(`${node}: groups.${name}: ${lack.text}`);
      else if (await testPrerequisites(before, node, known) === null) return lack.text;
    }
    return null;
  }

  /** A typing error in a required check would stop its groups on every node. */
  async #brokenCheck(next: Config): Promise<string | null> {
    const { config, self: { node } } = this.#parts.state;
    const running = new Set(checksOn(config, node).map((check) => canonical(check)));
    for (const check of checksOn(next, node)) {
      const lack = running.has(canonical(check))
        ? null
        : await missingCheckPrerequisite(check, node);
      if (lack !== null) return `check ${check.name} would fail on ${node}: ${lack}`;
    }
    return null;
  }

  #restart(disconnect: boolean): Promise<string | null> {
    const { health, state: { self: { node } } } = this.#parts;
    return restartInPlace({
      ...this.#parts,
      hold: () => this.#askCore({ type: "hold" }),
      outagesOfShutdown: () => outagesOf(health.status(), { type: "shutdown", node }),
    }, disconnect);
  }

  #askCore(command: OperatorCommand): Promise<string | null> {
    const id = this.#next++;
    return new Promise((resolve) => {
      this.#answers.set(id, resolve);
      this.#parts.event({ type: "command", id, command });
    });
  }
}

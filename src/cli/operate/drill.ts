/**
 * `bascule drill`: tests switchovers. It moves a group to each of its other candidate nodes and
 * back, and measures the downtime. It makes only planned moves, and can be interrupted at any time.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { optional } from "@optique/core/modifiers";
import { argument, option } from "@optique/core/primitives";
import { string } from "@optique/core/valueparser";
import { sleep } from "../../os/process/timers.ts";
import type { OperatorCommand } from "../../protocol/operator_command.ts";
import { count, formatSeconds } from "../../base/format.ts";
import type { Outage } from "../../status/phases/types.ts";
import { pathText, phaseLines, slowestText, totalText } from "../../status/phases/wording.ts";
import type { GroupStatus, StatusDocument } from "../../status/types.ts";
import { askAgent, runtimeDirectory } from "../../api/runtime_directory.ts";
import { confirm, yesOption } from "./manual_override.ts";
import { defineCommand } from "../base/command.ts";
import { awaitMove, isStillRunning } from "../../api/long_move.ts";
import {
  drillBlockers,
  pendingAfterMove,
  restartedUsers,
  type Route,
  routeOf,
} from "../../admin/drill/checks.ts";
import { awaitOutage, certainDowntime, unexplainedDowntime } from "../../admin/drill/phases.ts";
import {
  AgentWatch,
  ClientWatch,
  endpointProbe,
  type Probe,
  probeOf,
} from "../../admin/drill/watch.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { groupName } from "../base/names.ts";
import type { GlobalOptions } from "../base/options.ts";
import { formatTable, printError, printLine } from "../base/output.ts";
import { groupsNamed } from "../../config/constraints/instances.ts";
import { isPrimaryGroup } from "../../config/constraints/shared.ts";
import { primaryGroups } from "../../status/health/survey.ts";

/** How long the group may take to become healthy after the move command has returned. */
const SETTLE_TIMEOUT_MS = 120_000;
/** How long to wait for an unreachable agent, which may be restarted automatically. */
const AGENT_RESTART_TIMEOUT_MS = 15_000;
/** How long the report of a failed move is held back, so that it can include the phases. */
const RETURN_TIMEOUT_MS = 10_000;
const POLL_INTERVAL_MS = 100;
/** A probe that never fails and measures less downtime than this has not noticed the move. */
const MIN_DOWNTIME_MS = 50;

export const drillCommand = defineCommand(
  "drill",
  {
    brief: message`Test switchovers of a group, and measure the downtime.`,
    description:
      `The command moves the group to each of its other candidate nodes, and then back to the
      node where it started. Clients cannot reach the group during each move. The drill does not start
      if a node, a link or a volume is degraded.`,
  },
  object({
    group: argument(groupName, {
      description: message`The group to move, or @VOLUME for the Primary of a shared volume.`,
    }),
    probe: optional(option("--probe", string({ metavar: "URL" }), {
      description:
        message`Measure client downtime by probing this address every 10 ms: tcp://ADDRESS:PORT, or an HTTP or HTTPS URL. Default: the group's endpoint.`,
    })),
    yes: yesOption,
  }),
  runDrill,
);

/**
 * Returns exit code 0 if the drill succeeds, and otherwise 1. Throws a {@link CommandError} if the
 * drill cannot start.
 */
export async function runDrill(
  options: GlobalOptions & {
    readonly group: string;
    readonly probe: string | undefined;
    readonly yes: boolean | undefined;
  },
): Promise<number> {
  const given = options.probe === undefined ? undefined : probeOf(options.probe);
  const directory = runtimeDirectory(options);
  const before = await new Drill(directory, options.group, given).group();
  const probe = given ?? (before.endpoint && endpointProbe(before.endpoint));
  const drill = new Drill(directory, options.group, probe);
  const route = await drill.prepare();
  const path = [route.home, ...route.stops].join(" → ");
  printLine(`${options.group} will move ${path} (${count(route.stops.length, "move")}).`);
  printLine(
    isPrimaryGroup(options.group)
      ? "During each move, I/O on the volume pauses. The groups that use it keep running."
      : before.resources.some(({ kind }) => kind === "vm")
      ? "During each move, a virtual machine pauses briefly if it has live migration enabled. " +
        "Otherwise it shuts down and boots on the next node."
      : "During each move, the group is unavailable while it stops on one node and starts on the next.",
  );
  const others = before.ties?.placed.filter((name) => name !== options.group) ?? [];
  if (others.length > 0) {
    printLine(
      `Because of colocation constraints, these groups may move too: ${others.join(", ")}.`,
    );
  }
  if (probe === undefined) {
    printLine(
      "Client downtime will not be measured. To measure it, add --probe tcp://ADDRESS:PORT.",
    );
  }
  confirm("Start the drill?", options.yes === true);
  return await drill.run(route, before.movedTo ?? null);
}

/** One row of the result table. */
interface Move {
  readonly from: string;
  readonly to: string;
  /** The downtime as the agent reports it. */
  readonly groupDowntimeMs: number;
  readonly clientDowntimeMs: number | null;
  readonly outage: Outage | null;
}

class Drill {
  readonly #directory: string;
  readonly #name: string;
  readonly #probe: Probe | undefined;
  readonly #moves: Move[] = [];
  #interrupted = false;
  /**
   * The target of the drill's last move. Any other target in the cluster state was set by another
   * administrator.
   */
  #lastTarget: string | null = null;
  /**
   * Set if the probe never failed during a move, which means that it reaches a different service.
   */
  #probesWrongService = false;

  constructor(directory: string, name: string, probe: Probe | undefined) {
    this.#directory = directory;
    this.#name = name;
    this.#probe = probe;
  }

  /** Fetches the current status of the group. */
  async group(): Promise<GroupStatus> {
    const document = await this.#status();
    const { groups } = document;
    const [group] = groupsNamed(groups, this.#name);
    if (group?.instanceOf !== undefined) {
      const text = `group ${group.instanceOf} has everywhere = true, so a drill cannot move it`;
      const [primary] = primaryGroups(document, group);
      const hint = primary
        ? `. To move the Primary of its volume, run "bascule drill ${primary.name}"`
        : "";
      throw new CommandError(text + hint, EXIT.usage);
    }
    if (group !== undefined) return group;
    const names = groups.map(({ name }) => name).join(", ");
    throw new CommandError(
      `there is no group ${this.#name}. Configured groups: ${names || "none"}`,
      EXIT.usage,
    );
  }

  /** Returns the route of the drill. Throws if the cluster is not healthy enough for it. */
  async prepare(): Promise<Route> {
    const group = await this.group();
    const found = drillBlockers(await this.#status(), group);
    if (this.#probe !== undefined && !await this.#probe()) {
      found.push(
        "the probe gets no response. Check that it uses the group's address, and that this machine can reach it",
      );
    }
    if (found.length === 0) return routeOf(group);
    const lines = found.map((line) => `  ${line}`);
    throw new CommandError(
      [`Cannot start the drill, so ${this.#name} was not moved:`, ...lines].join("\n"),
    );
  }

  /** Performs the moves, prints the results, and returns the exit code. */
  async run({ home, stops }: Route, movedBefore: string | null): Promise<number> {
    const interrupt = () => this.#interrupt();
    // SIGHUP arrives when the terminal or its connection is closed.
    const signals = ["SIGINT", "SIGTERM", "SIGHUP"] as const;
    for (const signal of signals) Deno.addSignalListener(signal, interrupt);
    let problem: string | null = null;
    try {
      let from = home;
      for (const to of stops) {
        problem = await this.#move(from, to).catch(textOf);
        if (problem !== null || this.#interrupted) break;
        from = to;
      }
      this.#report();
      if (problem !== null) printError(problem);
      if (this.#probesWrongService) {
        printError(
          `The probe never failed while ${this.#name} was moving, so it is reaching a different ` +
            "service. Use an address that belongs to the group",
        );
      }
      const isHome = await this.#cleanUp(home, movedBefore);
      const succeeded = this.#moves.length === stops.length && problem === null && isHome &&
        !this.#probesWrongService;
      if (succeeded) printLine(`The drill succeeded. ${this.#name} is running on ${home} again`);
      return succeeded ? EXIT.done : EXIT.failed;
    } finally {
      for (const signal of signals) Deno.removeSignalListener(signal, interrupt);
    }
  }

  /** Performs and measures one move. Returns a description of the failure, or null. */
  async #move(from: string, to: string): Promise<string | null> {
    printLine(`${from} → ${to} …`);
    const before = await this.#status();
    const agents = new AgentWatch(this.#name, { from, to }, () => this.#status());
    const client = this.#probe && new ClientWatch(this.#probe);
    let problem: string | null = null;
    this.#lastTarget = to;
    try {
      await awaitMove(this.#directory, { type: "move", group: this.#name, to });
    } catch (error) {
      // A slow stop or start continues after the request has timed out. The next step waits for it.
      if (!isStillRunning(error as Error)) problem = `the move to ${to} failed: ${textOf(error)}`;
    }
    problem ??= await this.#settle(to);
    const polledMs = await agents.stop();
    const clientDowntimeMs = await client?.stop() ?? null;
    const outage = await this.#outageSince(before);
    // The status shows a group as running while it stops on another node, so polling misses that.
    const groupDowntimeMs = outage?.totalMs ?? polledMs;
    this.#moves.push({ from, to, groupDowntimeMs, clientDowntimeMs, outage });
    // The clients of a shared volume may not notice the move at all.
    if (problem === null && isPrimaryGroup(this.#name)) {
      const [user] = restartedUsers(before, await this.#status(), this.#name);
      return user ? `${user} was interrupted by the move. Run "bascule explain ${user}"` : null;
    }
    // A live migration may cause no visible downtime, so skip the check for a wrong probe.
    const { resources = [] } = before.groups.find(({ name }) => name === this.#name) ?? {};
    if (resources.some(({ kind }) => kind === "vm")) return problem;
    if (
      problem === null && clientDowntimeMs !== null && clientDowntimeMs < MIN_DOWNTIME_MS &&
      client?.missed === 0
    ) {
      if (outage !== null && certainDowntime(outage) < 2 * MIN_DOWNTIME_MS) {
        printLine("The move was too short to confirm that the probe reaches this group.");
      } else this.#probesWrongService = true;
    }
    return problem;
  }

  /**
   * Waits until the group is running or has failed, or until the timeout, and returns its status.
   */
  async #waitUntilStable(timeout = SETTLE_TIMEOUT_MS): Promise<GroupStatus> {
    const deadline = performance.now() + timeout;
    let heard = performance.now();
    for (;;) {
      try {
        const group = await this.group();
        heard = performance.now();
        const isOver = group.state === "running" || group.state === "failed";
        if (isOver || heard > deadline) return group;
      } catch (error) {
        if (performance.now() - heard > AGENT_RESTART_TIMEOUT_MS || this.#interrupted) throw error;
      }
      await sleep(POLL_INTERVAL_MS);
    }
  }

  /** Waits until all resources of the group run on the node, and its replicas are up to date. */
  async #settle(node: string): Promise<string | null> {
    const deadline = performance.now() + SETTLE_TIMEOUT_MS;
    let isMarked = false;
    for (;;) {
      let left: string[];
      try {
        const document = await this.#status();
        left = pendingAfterMove(document, this.#name, node);
        const { owner = null, movedTo } = document.groups.find(({ name }) => name === this.#name) ??
          {};
        if (isMarked && movedTo !== node && owner !== null && owner !== node) {
          return `${this.#name} moved to ${owner} unexpectedly. Run "bascule explain ${this.#name}"`;
        }
        isMarked ||= movedTo === node;
      } catch (error) {
        left = [textOf(error)];
      }
      if (left.length === 0 && this.#probe !== undefined && !await this.#probe()) {
        left = ["the probe gets no response"];
      }
      // After an interrupt, stop waiting. The cleanup reports where the group is.
      if (left.length === 0 || this.#interrupted) return null;
      if (performance.now() > deadline) {
        const waited = `${SETTLE_TIMEOUT_MS / 1000} s after the move`;
        return `${this.#name} is still not healthy on ${node} ${waited}: ${left.join("; ")}`;
      }
      await sleep(POLL_INTERVAL_MS);
    }
  }

  /** Returns the phases of the move that followed the status `before`, if the group has moved. */
  async #outageSince(before: StatusDocument): Promise<Outage | null> {
    const left = before.groups.find(({ name }) => name === this.#name)?.epoch;
    // After a failed start, the outage lasts until another node is running the group.
    const { state, epoch } = await this.#waitUntilStable(RETURN_TIMEOUT_MS).catch(() => null) ?? {};
    if (state !== "running" || epoch === undefined || epoch === left) return null;
    return await awaitOutage(
      this.#directory,
      { group: this.#name, epoch },
      () => this.#interrupted,
    );
  }

  #report(): void {
    for (const { outage, clientDowntimeMs } of this.#moves) {
      if (outage === null) continue;
      printLine(`Phases of ${pathText(outage)}: ${totalText(outage)}`);
      for (const line of phaseLines(outage)) printLine(`  ${line}`);
      const unexplained = unexplainedDowntime(outage, clientDowntimeMs ?? 0);
      if (unexplained !== null) printLine(`  ${unexplained}`);
    }
    const header = [
      "FROM",
      "TO",
      "GROUP DOWNTIME",
      "CLIENT DOWNTIME",
      "SLOWEST PHASE",
    ];
    const rows = this.#moves.map(({ from, to, groupDowntimeMs, clientDowntimeMs, outage }) => [
      from,
      to,
      formatSeconds(groupDowntimeMs, 2),
      clientDowntimeMs === null ? "-" : formatSeconds(clientDowntimeMs, 2),
      (outage && slowestText(outage)) ?? "-",
    ]);
    for (const line of formatTable(header, rows)) printLine(line);
  }

  /**
   * Clears the move target that the drill has set, and reports where the group is. Returns whether
   * it runs on its original node.
   */
  async #cleanUp(home: string, movedBefore: string | null): Promise<boolean> {
    const back = `bascule move ${this.#name} ${home}`;
    const unmove = `bascule unmove ${this.#name}`;
    try {
      const { owner, state, movedTo = null, failures = {} } = await this.#waitUntilStable();
      const isHome = owner === home && state === "running";
      if (movedTo !== null && movedTo !== this.#lastTarget) {
        printError(
          `Another administrator moved ${this.#name} to ${movedTo} during the drill. That move stays in effect`,
        );
        return false;
      }
      // Keep the move target if an administrator had set the same one before the drill.
      if (!isHome || movedBefore !== home) {
        await this.#sendCommand({ type: "unmove", group: this.#name });
      }
      if (!isHome) {
        printError(
          `${this.#name} is ${state}${
            owner === null ? "" : ` on ${owner}`
          }. To move it back, run ` +
            `"${movedBefore === home ? back : `${back} && ${unmove}`}"`,
        );
      }
      for (const node of Object.keys(failures)) {
        printError(
          `${this.#name} failed on ${node}. Fix the cause, then run "bascule cleanup ${this.#name}"`,
        );
      }
      return isHome;
    } catch (error) {
      printError(
        `${textOf(error)}. Check "bascule status", then run "${back} && ${unmove}"`,
      );
      return false;
    }
  }

  #interrupt(): void {
    if (this.#interrupted) {
      printError(`Drill aborted. Check "bascule status", then run "bascule unmove ${this.#name}"`);
      Deno.exit(EXIT.failed);
    }
    this.#interrupted = true;
    printError(
      "Interrupted. Waiting for the current move to finish. Interrupt again to exit immediately",
    );
  }

  async #status(): Promise<StatusDocument> {
    return await askAgent(this.#directory, "GET", "/v1/status") as StatusDocument;
  }

  async #sendCommand(command: OperatorCommand): Promise<void> {
    await askAgent(this.#directory, "POST", "/v1/command", command);
  }
}

/**
 * Returns the message of a failed request to the agent. Any other error is a bug, and is rethrown.
 */
function textOf(error: unknown): string {
  if (error instanceof CommandError) return error.message;
  throw error;
}

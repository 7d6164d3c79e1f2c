/** Moves a group along the route of a drill, and measures each move. */
import { askAgent, askStatus } from "../../api/client.ts";
import { isStillRunning } from "../../api/long_command.ts";
import { waitFor } from "../../api/wait.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import type { Terminal } from "../../base/terminal.ts";
import { groupsNamed } from "../../config/constraints/instances.ts";
import { isPrimaryGroup } from "../../config/constraints/shared.ts";
import { Attendance, interruptedText } from "../../os/process/attendance.ts";
import type { OperatorCommand } from "../../protocol/operator_command.ts";
import { primaryGroups } from "../../status/health/survey.ts";
import { sanitizeLogLine } from "../../base/log_line.ts";
import type { Outage } from "../../status/phases/types.ts";
import type { GroupStatus, StatusDocument } from "../../status/types.ts";
import {
  drillBlockers,
  pendingAfterMove,
  restartedUsers,
  type Route,
  routeOf,
} from "../../status/health/drill_checks.ts";
import { LaterCommands, type Subjects } from "../later_commands.ts";
import { awaitSwitchover, subjectsOf } from "../resumed_switchover.ts";
import {
  awaitsReference,
  canConfirm,
  failureOn,
  isWarmingUp,
  missingEvidence,
} from "./confirmation.ts";
import { awaitOutage, certainDowntime } from "./phases.ts";
import { AgentWatch, ClientWatch, type Probe } from "./watch.ts";
import { cutsOffClients, WaitingClient } from "./waiting_client.ts";

/** How long the group may take to become healthy after the move command has returned. */
const SETTLE_TIMEOUT_MS = 120_000;
/** How long the result of a service that has needed more time may take to arrive. */
const RESULT_TIMEOUT_MS = 10_000;
/** How long to wait for an unreachable agent, which may be restarted automatically. */
const AGENT_RESTART_TIMEOUT_MS = 15_000;
/** How long the report of a failed move is held back, so that it can include the phases. */
const RETURN_TIMEOUT_MS = 10_000;
/** How long the drill waits before its first move for the answer of the original node. */
const REFERENCE_TIMEOUT_MS = 10_000;
const POLL_INTERVAL_MS = 100;
/** A probe that never fails and measures less downtime than this has not noticed the move. */
const MIN_DOWNTIME_MS = 50;

/** One row of the result table. */
export interface Move {
  readonly from: string;
  readonly to: string;
  /** The downtime as the agent reports it. */
  readonly groupDowntimeMs: number;
  readonly clientDowntimeMs: number | null;
  /** How much later than the probe a waiting client recovered. It is Infinity if it never did. */
  readonly waitingDelayMs: number | null;
  readonly outage: Outage | null;
}

type Report = (moves: readonly Move[]) => void;

/** The drill of one group. After an interrupt, it makes only the move that returns a failed group. */
export class Drill {
  /**
   * Whether the group leaves a node as soon as the agents report that its endpoint does not answer.
   * Otherwise a service that starts slowly gets as long as the group has to become healthy.
   */
  isImpatient = false;
  readonly #directory: string;
  readonly #name: string;
  readonly #probe: Probe | undefined;
  readonly #terminal: Omit<Terminal, "confirm">;
  readonly #moves: Move[] = [];
  #attendance: Attendance | undefined;
  #later!: LaterCommands;
  /** A later command for one of these ends the drill. */
  #subjects!: Subjects;
  /** Set if the group has reached a node and does not work there, so that it must return. */
  #mustReturn = false;
  /**
   * The target of the drill's last move. Any other target in the cluster state was set by another
   * administrator.
   */
  #lastTarget: string | null = null;
  /**
   * Set if the probe never failed during a move, which means that it reaches a different service.
   */
  #probesWrongService = false;

  constructor(
    directory: string,
    name: string,
    probe: Probe | undefined,
    terminal: Omit<Terminal, "confirm">,
  ) {
    this.#directory = directory;
    this.#name = name;
    this.#probe = probe;
    this.#terminal = terminal;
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

  /** Performs the moves, passes them to `report`, and returns the exit code. */
  async run(route: Route, movedBefore: string | null, report: Report): Promise<number> {
    this.#later = new LaterCommands(this.#directory);
    this.#subjects = subjectsOf(await this.#status(), route.home, this.#name);
    const notice = interruptedText(`when ${this.#name} is serving or has returned`);
    using attendance = this.#attendance = new Attendance(() => this.#terminal.printError(notice));
    return await attendance.during(
      this.#perform(route, movedBefore, report),
      `The drill was abandoned. Check "bascule status", then run "bascule unmove ${this.#name}"`,
    );
  }

  get #interrupted(): boolean {
    return this.#attendance?.isInterrupted === true;
  }

  /** Describes the command with which an administrator has taken over, or returns null. */
  async #takeover(): Promise<string | null> {
    const request = await this.#later.find(this.#subjects);
    return request && `${request}, so the drill no longer moves or watches ${this.#name}`;
  }

  async #perform(route: Route, movedBefore: string | null, report: Report): Promise<number> {
    const { home, stops } = route;
    const problem = await this.#travel(route);
    report(this.#moves);
    if (problem !== null) this.#terminal.printError(problem);
    if (this.#probesWrongService) {
      this.#terminal.printError(
        `The probe never failed while ${this.#name} was moving, so it is reaching a different ` +
          "service. Use an address that belongs to the group",
      );
    }
    const isHome = await this.#cleanUp(home, movedBefore);
    const succeeded = this.#moves.length === stops.length && problem === null && isHome &&
      !this.#probesWrongService;
    if (!succeeded) return EXIT.failed;
    this.#terminal.printLine(`The drill succeeded. ${this.#name} is running on ${home} again`);
    return EXIT.done;
  }

  /** Returns a description of the first failure, or null. */
  async #travel({ home, stops }: Route): Promise<string | null> {
    const before = await waitFor(POLL_INTERVAL_MS, async (waitedMs) => {
      const group = await this.group();
      const isOver = waitedMs > REFERENCE_TIMEOUT_MS || this.#interrupted;
      return awaitsReference(group) && !isOver ? undefined : group;
    });
    let from = home;
    for (const to of stops) {
      if (this.#interrupted) break;
      let problem = await this.#move(from, to).catch(textOf);
      // This wait is separate from the move, whose measurements poll too often for it.
      if (to !== home) problem ??= await this.#confirm(before, to);
      if (problem !== null && to !== home && this.#mustReturn) {
        const further = await this.#return(to, home).catch(textOf);
        return further === null ? problem : `${problem}\n${further}`;
      }
      if (problem !== null) return problem;
      from = to;
    }
    return null;
  }

  /** Waits until the agents have recorded that the group serves from a node, if they can. */
  async #confirm(before: GroupStatus, node: string): Promise<string | null> {
    if (canConfirm(before, node)) return await this.#settle(node, true);
    if (before.evidence === undefined) return null;
    this.#terminal.printLine(
      `The drill cannot confirm that ${this.#name} serves from ${node}, because ${node} has ` +
        "not sent its record yet, or no other node has reached the endpoint.",
    );
    return null;
  }

  /** The cluster moves no group because of its endpoint, so its clients would remain without service. */
  async #return(from: string, home: string): Promise<string | null> {
    const { owner, movedTo = null } = await this.group();
    if (owner === home || movedTo !== null && movedTo !== this.#lastTarget) return null;
    return await this.#move(owner ?? from, home);
  }

  /** Performs and measures one move. Returns a description of the failure, or null. */
  async #move(from: string, to: string): Promise<string | null> {
    const takeover = await this.#takeover();
    if (takeover !== null) return takeover;
    this.#terminal.printLine(`${from} → ${to} …`);
    const before = await this.#status();
    const { resources = [] } = before.groups.find(({ name }) => name === this.#name) ?? {};
    const target = cutsOffClients({ resources }) && this.#probe?.target;
    using waiting = target ? await WaitingClient.connect(target) : null;
    const agents = new AgentWatch(this.#name, { from, to }, () => this.#status());
    const client = this.#probe && new ClientWatch(this.#probe);
    const problem = await this.#requestMove(from, to) ?? await this.#settle(to);
    const polledMs = await agents.stop();
    const clientDowntimeMs = await client?.stop() ?? null;
    const waitingDelayMs = waiting && client && problem === null
      ? Math.max(0, await waiting.endedAt() - client.recoveredAt)
      : null;
    const outage = await this.#outageSince(before);
    // The status shows a group as running while it stops on another node, so polling misses that.
    const groupDowntimeMs = outage?.totalMs ?? polledMs;
    this.#moves.push({ from, to, groupDowntimeMs, clientDowntimeMs, waitingDelayMs, outage });
    // The clients of a shared volume may not notice the move at all.
    if (problem === null && isPrimaryGroup(this.#name)) {
      const [user] = restartedUsers(before, await this.#status(), this.#name);
      return user ? `${user} was interrupted by the move. Run "bascule explain ${user}"` : null;
    }
    // A live migration may cause no visible downtime, so skip the check for a wrong probe.
    if (resources.some(({ kind }) => kind === "vm")) return problem;
    // The end of the waiting client's connection shows that the probe reaches this group.
    if (Number.isFinite(waitingDelayMs)) return problem;
    if (
      problem === null && clientDowntimeMs !== null && clientDowntimeMs < MIN_DOWNTIME_MS &&
      client?.missed === 0
    ) {
      if (outage !== null && certainDowntime(outage) < 2 * MIN_DOWNTIME_MS) {
        this.#terminal.printLine(
          "The move was too short to confirm that the probe reaches this group.",
        );
      } else this.#probesWrongService = true;
    }
    return problem;
  }

  /** Returns a description of the failure of the move command, or null. */
  async #requestMove(from: string, to: string): Promise<string | null> {
    this.#lastTarget = to;
    const command = { type: "move", group: this.#name, to } as const;
    const resumable = { command, from, subjects: this.#subjects, later: this.#later };
    const error = await awaitSwitchover(this.#directory, resumable, this.#terminal.printLine)
      .catch((error: Error) => error);
    // The move continues without the local agent. The next step waits for it.
    if (error === null || isStillRunning(error)) return null;
    return `the move to ${to} failed: ${textOf(error)}`;
  }

  /**
   * Waits until the group is running or has failed, or until the timeout, and returns its status.
   */
  async #waitUntilStable(timeout: number): Promise<GroupStatus> {
    let heard = performance.now();
    return await waitFor(POLL_INTERVAL_MS, async (waitedMs) => {
      try {
        const group = await this.group();
        heard = performance.now();
        const isOver = group.state === "running" || group.state === "failed";
        if (isOver || waitedMs > timeout) return group;
      } catch (error) {
        if (performance.now() - heard > AGENT_RESTART_TIMEOUT_MS || this.#interrupted) throw error;
      }
      return undefined;
    });
  }

  /**
   * Waits until all resources of the group run on the node, and its replicas are up to date.
   *
   * @param awaitsEvidence also waits until the agents have recorded that the group serves from the node
   */
  async #settle(node: string, awaitsEvidence = false): Promise<string | null> {
    let isMarked = false;
    let limitMs = SETTLE_TIMEOUT_MS;
    return await waitFor(POLL_INTERVAL_MS, async (waitedMs) => {
      const takeover = await this.#takeover();
      if (takeover !== null) return takeover;
      let left: string[];
      try {
        const document = await this.#status();
        left = pendingAfterMove(document, this.#name, node);
        const group = document.groups.find(({ name }) => name === this.#name);
        const { owner = null, movedTo } = group ?? {};
        const failure = group && failureOn(group, node, this.isImpatient);
        if (failure) return this.#giveUp(failure);
        if (awaitsEvidence && this.#interrupted && group?.endpoint?.state === "down") {
          return this.#giveUp(`${this.#name} does not answer on ${node}`);
        }
        const missing = awaitsEvidence && group && missingEvidence(group, node);
        if (missing) left.push(missing);
        if (missing && !this.#interrupted && isWarmingUp(document, group)) {
          limitMs = Math.max(limitMs, waitedMs + RESULT_TIMEOUT_MS);
        }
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
      // An interrupt does not end this wait, because the group may have to return.
      if (left.length === 0) return null;
      if (waitedMs > limitMs) {
        const waited = `${Math.round(limitMs / 1000)} s after the move`;
        return this.#giveUp(
          `${this.#name} is still not healthy on ${node} ${waited}: ${left.join("; ")}`,
        );
      }
      return undefined;
    });
  }

  #giveUp(problem: string): string {
    this.#mustReturn = true;
    return problem;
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

  /**
   * Clears the move target that the drill has set, and reports where the group is. Returns whether
   * it runs on its original node.
   */
  async #cleanUp(home: string, movedBefore: string | null): Promise<boolean> {
    const back = `bascule move ${this.#name} ${home}`;
    const unmove = `bascule unmove ${this.#name}`;
    try {
      // A group that an administrator has stopped would never become stable.
      const timeout = await this.#takeover() === null ? SETTLE_TIMEOUT_MS : 0;
      const { owner, state, movedTo = null, failures = {} } = await this.#waitUntilStable(timeout);
      const isHome = owner === home && state === "running";
      const laterMove = await this.#later.find({
        groups: [this.#name],
        nodes: [],
        types: ["move"],
      });
      if (movedTo !== null && (movedTo !== this.#lastTarget || laterMove !== null)) {
        this.#terminal.printError(
          `Another administrator moved ${this.#name} to ${movedTo} during the drill. That move stays in effect`,
        );
        return false;
      }
      // Keep the move target if an administrator had set the same one before the drill.
      if (!isHome || movedBefore !== home) {
        await this.#sendCommand({ type: "unmove", group: this.#name });
      }
      if (!isHome) {
        this.#terminal.printError(
          `${this.#name} is ${state}${
            owner === null ? "" : ` on ${owner}`
          }. To move it back, run ` +
            `"${movedBefore === home ? back : `${back} && ${unmove}`}"`,
        );
      }
      for (const [node, { output = [] }] of Object.entries(failures)) {
        for (const line of output) this.#terminal.printError(`  ${sanitizeLogLine(line)}`);
        this.#terminal.printError(
          `${this.#name} failed on ${node}. Fix the cause, then run "bascule cleanup ${this.#name}"`,
        );
      }
      return isHome;
    } catch (error) {
      this.#terminal.printError(
        `${textOf(error)}. Check "bascule status", then run "${back} && ${unmove}"`,
      );
      return false;
    }
  }

  async #status(): Promise<StatusDocument> {
    return await askStatus(this.#directory);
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

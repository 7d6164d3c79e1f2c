/**
 * Follows a switchover across a restart of the local agent. The cluster has recorded the move and
 * continues it, but the restarted agent has forgotten the command, and would not take it back.
 */
import { AgentUnreachable, statusIfRunning } from "../api/client.ts";
import { awaitCommand, isStillRunning } from "../api/long_command.ts";
import { waitFor } from "../api/wait.ts";
import { CommandError } from "../base/exit.ts";
import type { OperatorCommand } from "../protocol/operator_command.ts";
import type { GroupStatus, StatusDocument } from "../status/types.ts";
import type { LaterCommands, Subjects } from "./later_commands.ts";

const POLL_MS = 200;
/** How long a restarted agent may take to answer and to find its quorum, in milliseconds. */
const RESTART_MS = 30_000;
/** The command itself may be what makes the agent crash. */
const MOST_REPETITIONS = 3;

/** A command that moves groups. */
export type Switchover = Extract<OperatorCommand, { type: "move" | "standby" }>;

/** A switchover, and what is needed to send it again. */
export interface Resumable {
  readonly command: Switchover;
  /** The node that the groups leave. */
  readonly from: string;
  readonly subjects: Subjects;
  readonly later: LaterCommands;
}

/**
 * The groups that a switchover may move, and the node that they leave.
 *
 * @param group is absent if all groups leave the node
 */
export function subjectsOf(
  { groups }: Pick<StatusDocument, "groups">,
  from: string,
  group?: string,
): Subjects {
  const moved = groups.filter(({ name, owner }) =>
    group === undefined ? owner === from : name === group
  );
  return {
    groups: moved.flatMap(({ name, ties }) => [name, ...ties?.placed ?? []]),
    nodes: [from],
  };
}

/**
 * Returns the status as soon as the local agent has a quorum, and has read where these groups are.
 * Returns null if that takes longer than a restart.
 */
export function informedStatus(
  runtime: string,
  groups: readonly string[],
): Promise<StatusDocument | null> {
  const isUnread = ({ name, state, epoch }: GroupStatus) =>
    groups.includes(name) && state === "unknown" && epoch === 0;
  return waitFor(POLL_MS, async (waited) => {
    const status = await statusIfRunning(runtime);
    if (status?.quorum.have && !status.groups.some(isUnread)) return status;
    return waited < RESTART_MS ? undefined : null;
  });
}

/**
 * Sends the command, and repeats it after a restart of the agent. Returns the error of a repetition
 * instead of throwing it, because the first attempt may have moved groups that need a watch.
 *
 * @throws {CommandError} if the first attempt fails, and cannot be repeated
 */
export async function awaitSwitchover(
  runtime: string,
  { command, from, subjects, later }: Resumable,
  showProgress: (line: string) => void,
): Promise<CommandError | null> {
  let next = command;
  for (let repetitions = 0;; repetitions++) {
    await later.expect(next);
    try {
      await awaitCommand(runtime, next, showProgress);
      return null;
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      const isLost = isStillRunning(error) || error.cause instanceof AgentUnreachable;
      if (!isLost && repetitions > 0) return error;
      if (!isLost || repetitions === MOST_REPETITIONS) throw error;
      const status = await informedStatus(runtime, subjects.groups);
      if (status === null) throw error;
      const request = await later.find(subjects);
      if (request !== null) throw new CommandError(`${request}, so this command has ended`);
      next = repetitionOf(next, status, from);
    }
  }
}

/** A move that names no target would move the group a second time. */
function repetitionOf(
  command: Switchover,
  { groups }: StatusDocument,
  from: string,
): Switchover {
  if (command.type !== "move" || command.to !== undefined) return command;
  const { movedTo, owner } = groups.find(({ name }) => name === command.group) ?? {};
  const to = [movedTo, owner].find((node) => node && node !== from);
  return to ? { ...command, to } : command;
}

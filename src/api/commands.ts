/** The commands that the API accepts, and their validation. */
import type { OperatorCommand } from "../protocol/operator_command.ts";
import { SHUTDOWN_ACTIONS } from "../protocol/shutdown_plan.ts";
import { VOLUME_OPERATIONS, type VolumeOperation } from "../volume/types.ts";
import {
  count,
  flag,
  name,
  object,
  oneOf,
  optional,
  type Shape,
  text,
  TEXT_MAX,
} from "../wire/shape.ts";
import { type SnapshotCommand, snapshotCommand } from "../status/snapshot_command.ts";
import type { RepairOrder } from "../volume/integrity_types.ts";
import { type RehearseCommand, rehearseCommand } from "../status/rehearsal_status.ts";

/** Any command that the API accepts. `force` overrides the refusal of an outage. */
export type AgentCommand = PlainCommand & { readonly force?: boolean };

type PlainCommand =
  | OperatorCommand
  | VolumeCommand
  | RestartCommand
  | FenceCommand
  | AcknowledgeCommand
  | { readonly type: "inspect" }
  | RehearseCommand
  | { readonly type: "clearCrashes" }
  | { readonly type: "notifyTest"; readonly channel: string }
  | SnapshotCommand;

/** Runs an operation on the local replica of a volume. */
export interface VolumeCommand extends RepairOrder {
  readonly type: "volume";
  readonly volume: string;
  readonly what: VolumeOperation;
}

/**
 * Restarts the local agent in place. With `group`, it restarts that group on the local node
 * instead, and with `resource` only that resource and those that follow it.
 */
export interface RestartCommand {
  readonly type: "restart";
  readonly group?: string;
  readonly resource?: string;
  /** Allows the restart even if it disconnects NBD clients. */
  readonly disconnect?: boolean;
}

/** Acknowledges the problem with this id, or withdraws its acknowledgement. */
export type AcknowledgeCommand =
  | { readonly type: "unacknowledge"; readonly problem: string }
  | {
    readonly type: "acknowledge";
    readonly problem: string;
    readonly reason: string;
    readonly by: string;
    /** The time until the acknowledgement expires. */
    readonly seconds?: number;
  };

/** Powers another node off through its fence devices. */
export interface FenceCommand {
  readonly type: "fence";
  readonly node: string;
}

/**
 * The command types that the API accepts. `hold` is excluded because only the agent may issue it.
 */
type CommandType = Exclude<AgentCommand["type"], "hold">;

/** A new command does not compile until it has an entry here. */
const SHAPES: { readonly [T in CommandType]: Shape<AgentCommand & { readonly type: T }> } = {
  standby: object(
    { type: oneOf("standby"), node: name, on: flag, force: optional(flag) },
    "refuse",
  ),
  move: object(
    {
      type: oneOf("move"),
      group: name,
      to: optional(name),
      cold: optional(flag),
      force: optional(flag),
    },
    "refuse",
  ),
  unmove: object({ type: oneOf("unmove"), group: name }, "refuse"),
  cleanup: object({ type: oneOf("cleanup"), group: name }, "refuse"),
  clearCrashes: object({ type: oneOf("clearCrashes") }, "refuse"),
  inspect: object({ type: oneOf("inspect") }, "refuse"),
  acknowledge: object({
    type: oneOf("acknowledge"),
    problem: text(1, TEXT_MAX),
    reason: text(0, TEXT_MAX),
    by: name,
    seconds: optional(count),
  }, "refuse"),
  unacknowledge: object({ type: oneOf("unacknowledge"), problem: text(1, TEXT_MAX) }, "refuse"),
  stop: object({ type: oneOf("stop"), group: name }, "refuse"),
  start: object({ type: oneOf("start"), group: name, force: optional(flag) }, "refuse"),
  maintenance: object({ type: oneOf("maintenance"), on: flag, force: optional(flag) }, "refuse"),
  push: object({ type: oneOf("push"), hash: name, force: optional(flag) }, "refuse"),
  shutdown: object(
    {
      type: oneOf("shutdown"),
      all: flag,
      action: oneOf(...SHUTDOWN_ACTIONS),
      force: optional(flag),
    },
    "refuse",
  ),
  fence: object({ type: oneOf("fence"), node: name, force: optional(flag) }, "refuse"),
  confirmOff: object({ type: oneOf("confirmOff"), node: name }, "refuse"),
  forceQuorum: object({ type: oneOf("forceQuorum") }, "refuse"),
  promote: object({ type: oneOf("promote"), group: name }, "refuse"),
  volume: object(
    {
      type: oneOf("volume"),
      volume: name,
      what: oneOf(...VOLUME_OPERATIONS),
      keep: optional(name),
      zero: optional(flag),
      block: optional(count),
      force: optional(flag),
    },
    "refuse",
  ),
  snapshot: snapshotCommand,
  rehearse: rehearseCommand,
  restart: object({
    type: oneOf("restart"),
    group: optional(name),
    resource: optional(text(1, TEXT_MAX)),
    disconnect: optional(flag),
  }, "refuse"),
  notifyTest: object({ type: oneOf("notifyTest"), channel: name }, "refuse"),
};
export const COMMAND_TYPES = Object.keys(SHAPES) as readonly CommandType[];
const ENVELOPE = object({ type: oneOf(...COMMAND_TYPES) }, "drop");

/** Validates the body of a command request. Throws a `ShapeError` if it is malformed. */
export function checkCommand(value: unknown): AgentCommand {
  return SHAPES[ENVELOPE(value, "command").type](value, "command");
}

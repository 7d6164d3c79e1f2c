/**
 * All faults that can be applied to a simulated cluster, as plain data, so that the faults of one
 * simulation can be replayed in whole or in part. Times are simulated milliseconds.
 *
 * `adversary.ts` and `administrator.ts` generate faults, `fault_options.ts` parses them from the command
 * line, and `injector.ts` applies them.
 *
 * @module
 */
import type { Breakage } from "../machine/service.ts";
import type { OperatorCommand } from "../../protocol/operator_command.ts";
import type { Readings } from "../machine/sensors.ts";
import type { RepairOrder } from "../../volume/integrity_types.ts";

/** A duration in milliseconds, or null if the fault lasts until it is explicitly repaired. */
export type Duration = number | null;

/**
 * A pattern that selects network routes, such as `a>b/0` (from a to b on link 0), `a-b` (both
 * directions on all paths) or `a-*\/r` (all replication traffic of a). `*` matches any machine or
 * path.
 */
export type RoutePattern = string;

/** Schedules the end of a fault, unless everything has been repaired by then. */
export type Undo = (after: Duration, action: () => void) => void;

/** A fault, a repair or an administrator's action. */
export type Fault =
  /** The agent is killed, or the machine loses power. The agent restarts after `down`. */
  | { readonly fault: "kill" | "power"; readonly node: string; readonly down: Duration }
  /** The agent restarts in place, and the new program starts after `down`. */
  | { readonly fault: "restart"; readonly node: string; readonly down: number }
  /** Starts a machine's agent, unless it is already running. */
  | { readonly fault: "start"; readonly node: string }
  /**
   * The agent is killed after this number of further effects. With `power`, the machine also loses
   * power if the world allows that.
   */
  | {
    readonly fault: "fuse";
    readonly node: string;
    readonly effects: number;
    readonly power: boolean;
    readonly down: number;
  }
  /** The agent shuts down cleanly and restarts after `down`, optionally with a reboot. */
  | {
    readonly fault: "shutdown";
    readonly node: string;
    readonly down: Duration;
    readonly reboot: boolean;
  }
  | { readonly fault: "cut"; readonly routes: readonly RoutePattern[]; readonly for: Duration }
  /** Repairs all cuts of these routes, or of all routes if the list is empty. */
  | { readonly fault: "heal"; readonly routes: readonly RoutePattern[] }
  /** These routes drop long packets, as when the MTU of the interfaces exceeds that of the path. */
  | { readonly fault: "narrow"; readonly routes: readonly RoutePattern[]; readonly for: Duration }
  /** The replication connection of a volume breaks. */
  | { readonly fault: "reset"; readonly node: string; readonly volume: string }
  /** Packets on these routes are lost, duplicated or delayed, which also reorders them. */
  | {
    readonly fault: "weather";
    readonly routes: readonly RoutePattern[];
    readonly loss: number;
    readonly duplication: number;
    readonly delay: readonly [number, number];
    readonly for: Duration;
  }
  /** Pauses one or both threads of the agent. `both` simulates a stopped process. */
  | {
    readonly fault: "pause";
    readonly node: string;
    readonly threads: "both" | "main" | "worker";
    readonly for: Duration;
  }
  /** Ends every pause of a machine. */
  | { readonly fault: "resume"; readonly node: string }
  /** The whole machine stops, including its clock, like a paused virtual machine. */
  | { readonly fault: "freeze"; readonly node: string; readonly for: number }
  | {
    readonly fault: "slowDisk";
    readonly node: string;
    readonly volume: string;
    /** The minimum and maximum duration of an operation, in milliseconds. */
    readonly latency: readonly [number, number];
    readonly for: Duration;
  }
  /** The voter persists its votes slowly, as on an SD card or a busy disk. */
  | {
    readonly fault: "slowVotes";
    readonly node: string;
    /** The minimum and maximum time to persist a batch of votes, in milliseconds. */
    readonly latency: readonly [number, number];
    readonly for: Duration;
  }
  /**
   * Disk operations fail. EIO affects all operations, or only reads if `reads` is set. ENOSPC
   * affects only writes. With `writeback`, the fault begins with the loss of cached writes.
   */
  | {
    readonly fault: "diskError";
    readonly node: string;
    readonly volume: string;
    readonly errno: number;
    readonly reads?: true;
    readonly writeback?: true;
    readonly for: Duration;
  }
  /** Reads of a block fail after `delay`, until it is written. The final repair leaves it bad. */
  | {
    readonly fault: "badSector";
    readonly node: string;
    readonly volume: string;
    readonly block: number;
    readonly delay: number;
    readonly for: Duration;
  }
  /** A block that is equal and durable on all disks silently takes this value on one of them. */
  | {
    readonly fault: "rot";
    readonly node: string;
    readonly volume: string;
    readonly block: number;
    readonly value: number;
  }
  /** A client writes a block, or an administrator starts a scrub. Directed worlds need their timing. */
  | {
    readonly fault: "write";
    readonly node: string;
    readonly volume: string;
    readonly block: number;
  }
  | { readonly fault: "scrub"; readonly node: string; readonly volume: string }
  /** An administrator takes a snapshot on the active node, and does not delete it. */
  | { readonly fault: "snapshot"; readonly volume: string; readonly name: string }
  /** An administrator rolls back to a snapshot, and abandons the rollback if it is interrupted. */
  | {
    readonly fault: "rollback";
    readonly volume: string;
    readonly name: string;
    readonly undo: boolean;
  }
  /** A backup runs on this node. */
  | { readonly fault: "backup"; readonly node: string; readonly volume: string }
  /** An administrator decides about a lost or disputed block. */
  | {
    readonly fault: "repair";
    readonly node: string;
    readonly volume: string;
    readonly order: RepairOrder & { readonly block: number };
  }
  /** The disk completes no operation until the fault ends. */
  | {
    readonly fault: "diskHang";
    readonly node: string;
    readonly volume: string;
    readonly for: Duration;
  }
  /**
   * A fault of a snapshot store. For `absent`, the agent is restarted without the store, and later
   * with it.
   */
  | {
    readonly fault: "store";
    readonly node: string;
    readonly volume: string;
    readonly how: "slow" | "hung" | "broken" | "damaged" | "absent";
    /**
     * A value below 1. For `slow`, it is the latency in deadtimes. For `damaged`, it is the
     * relative position of the damage.
     */
    readonly amount: number;
    readonly for: Duration;
  }
  /**
   * An administrator sends a command to the agent on `node`, or by default to the first running
   * agent.
   */
  | { readonly fault: "command"; readonly node?: string; readonly command: OperatorCommand }
  /** A node's configuration file is replaced with this variant, but is not pushed yet. */
  | { readonly fault: "file"; readonly node: string; readonly variant: number }
  /** A configuration file with this layout is copied to these nodes, but is not pushed yet. */
  | { readonly fault: "edit"; readonly nodes: readonly string[]; readonly layout: string }
  /** Ping targets stop answering a node, or it becomes unfit or unready. */
  | (
    & { readonly fault: "readings"; readonly node: string; readonly for: Duration }
    & Partial<Readings>
  )
  /**
   * A running group fails and exhausts its restarts. After `for`, its missing prerequisite is
   * restored.
   */
  | {
    readonly fault: "groupFails";
    readonly node: string;
    readonly group: string;
    readonly for: Duration;
  }
  /** The services of a group exit, and are broken until `for`. */
  | {
    readonly fault: "breaks";
    readonly node: string;
    readonly group: string;
    readonly how: Breakage;
    /** An administrator works in the group's mounts meanwhile. */
    readonly isAttended?: boolean;
    readonly for: Duration;
  }
  /** A group could not be stopped, so the machine resets itself. The next run remembers the failure. */
  | {
    readonly fault: "selfFence";
    readonly node: string;
    readonly group: string;
    readonly down: number;
  }
  /**
   * A volume's size is increased in one node's configuration, with immediate effect on that node.
   */
  | {
    readonly fault: "enlarge";
    readonly node: string;
    readonly volume: string;
    readonly size: number;
  }
  /**
   * The agent shuts down cleanly and restarts with support for protocol versions up to `newest`.
   */
  | {
    readonly fault: "upgrade";
    readonly node: string;
    readonly newest: number;
    readonly down: number;
  }
  /** The wall clock of a node jumps by this many milliseconds. */
  | { readonly fault: "wallJump"; readonly node: string; readonly by: number }
  /** An administrator ends maintenance mode and standby mode, and runs a cleanup of every group. */
  | { readonly fault: "pardon" }
  /** A running service crashes. */
  | {
    readonly fault: "serviceDies";
    readonly node: string;
    readonly group: string;
    readonly service: number;
  }
  /** This fraction of the operations on services fails, hangs or falsely reports success. */
  | {
    readonly fault: "ail";
    readonly node: string;
    readonly how: "fails" | "hangs" | "lies";
    readonly share: number;
    readonly for: Duration;
  }
  /**
   * The agent is killed and the voter loses its state. If `rot` is null, the disk is lost.
   * Otherwise one bit is flipped at that fraction of the log. The fault is skipped unless every
   * other voter is listed and holds every register.
   */
  | {
    readonly fault: "voterLoss";
    readonly node: string;
    readonly rot: number | null;
    readonly down: number;
  }
  /**
   * The agent is killed and the voter's log is restored from a backup that has this fraction of its
   * records. In addition to the conditions of `voterLoss`, the other voters must be able to detect
   * the restore.
   */
  | {
    readonly fault: "voterRestore";
    readonly node: string;
    readonly share: number;
    readonly down: number;
  }
  /** The agent is killed, and a replica's disk is replaced by one that contains unrelated data. */
  | {
    readonly fault: "diskLoss";
    readonly node: string;
    readonly volume: string;
    readonly seed: number;
    readonly down: number;
  }
  /** A backup of a replica's disk is taken, for a later `diskRestore`. */
  | { readonly fault: "diskBackup"; readonly node: string; readonly volume: string }
  /**
   * The agent is killed, and restarts after `down` with the disk from the last `diskBackup`. The
   * fault is skipped unless the backup is recognizably outdated.
   */
  | {
    readonly fault: "diskRestore";
    readonly node: string;
    readonly volume: string;
    readonly down: number;
  }
  /**
   * The agent is killed, and restarts after `down` with a copy of the other replica's disk and,
   * with `clone`, of that node's voter state. Later the other node is down for a while. Finally, an
   * administrator turns the copy into an independent replica.
   */
  | {
    readonly fault: "diskCopy";
    readonly node: string;
    readonly volume: string;
    readonly clone: boolean;
    readonly down: number;
    /**
     * The consecutive delays until the other node crashes, until it returns, and until the
     * administrator acts.
     */
    readonly steps: readonly [number, number, number];
  };

/** The valid values of the `fault` property. */
export const FAULT_NAMES: ReadonlySet<string> = new Set<Fault["fault"]>([
  "kill",
  "power",
  "start",
  "fuse",
  "shutdown",
  "cut",
  "heal",
  "reset",
  "weather",
  "pause",
  "resume",
  "freeze",
  "slowDisk",
  "diskError",
  "diskHang",
  "command",
  "file",
  "enlarge",
  "upgrade",
  "wallJump",
  "pardon",
  "serviceDies",
  "ail",
  "voterLoss",
  "diskLoss",
  "diskCopy",
  "diskBackup",
  "diskRestore",
  "voterRestore",
  "slowVotes",
  "narrow",
  "restart",
  "edit",
  "readings",
  "groupFails",
  "breaks",
  "selfFence",
  "store",
  "badSector",
  "rot",
  "repair",
  "write",
  "scrub",
  "snapshot",
  "rollback",
  "backup",
]);

/** A fault and when it happens. */
export type TimedFault = Fault & { readonly at: number };

/** A fault in one line, as a timeline shows it. */
export function describeFault(fault: Fault): string {
  const { fault: name, ...rest } = fault;
  if (name === "heal" && fault.routes.length === 0) return "heal all";
  const about = Object.entries(rest).filter(([key, value]) => key !== "at" && value !== null).map((
    [key, value],
  ) => `${key}=${typeof value === "number" ? round(value) : plain(value)}`);
  return [name, ...about].join(" ");
}

function plain(value: unknown): string {
  if (Array.isArray(value)) return value.map(plain).join(",");
  if (typeof value === "number") return round(value);
  return typeof value === "object" && value !== null ? JSON.stringify(value) : String(value);
}

function round(value: number): string {
  return Number.isInteger(value) ? `${value}` : value.toFixed(3);
}

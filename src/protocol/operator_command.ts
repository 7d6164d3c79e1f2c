/** The commands that administrators send to the cluster core. */
import type { ShutdownAction } from "./shutdown_plan.ts";

/** An administrator's command. The core answers it with a `commandDone` effect. */
export type OperatorCommand =
  /** `force`, also in `move`: the groups move without a test of their targets. */
  | {
    readonly type: "standby";
    readonly node: string;
    readonly on: boolean;
    readonly force?: boolean;
    /** The version of the cluster's record under which the agent has forecast no outage. */
    readonly basis?: number;
  }
  /** `cold`: a virtual machine is shut down and booted, although it could migrate. */
  | {
    readonly type: "move";
    readonly group: string;
    readonly to?: string;
    readonly cold?: boolean;
    readonly force?: boolean;
  }
  /** Clears the target of a manual move, so that the group may fail back automatically again. */
  | { readonly type: "unmove"; readonly group: string }
  | { readonly type: "cleanup"; readonly group: string }
  /**
   * Between a `stop` and a `start`, no resource of the group runs on any node, except its volumes.
   */
  | { readonly type: "stop" | "start"; readonly group: string }
  /** `force`: end maintenance although the owner of a group is unreachable. */
  | { readonly type: "maintenance"; readonly on: boolean; readonly force?: boolean }
  /**
   * Stores the hash of a configuration in the cluster record. Every reachable node must have that
   * configuration.
   */
  | { readonly type: "push"; readonly hash: string }
  /**
   * Asks the voters to hold this node's groups for a restart in place. The agent process must end
   * once this succeeds.
   */
  | { readonly type: "hold" }
  /** Stops this agent, or with `all` every agent, without a failover between them. */
  | { readonly type: "shutdown"; readonly all: boolean; readonly action: ShutdownAction }
  /** An administrator confirms that `node` is powered off. */
  | { readonly type: "confirmOff"; readonly node: string }
  /** Without a quorum: a new era begins with the node that is asked as its only voter. */
  | { readonly type: "forceQuorum" }
  /** Makes the local replicas the authoritative data of the group, even if this loses writes. */
  | { readonly type: "promote"; readonly group: string };

/** The answer to a command whose `basis` is no longer the current record. Nothing was changed. */
export const OUTDATED_BASIS = "the cluster state has changed meanwhile. Repeat the command";

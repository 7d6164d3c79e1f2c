/** The commands that administrators send to the cluster core. */
import type { ShutdownAction } from "./shutdown_plan.ts";

/** What an operator asks for. Answered by a `commandDone` effect. */
export type OperatorCommand =
  | { readonly type: "standby"; readonly node: string; readonly on: boolean }
  /** `cold`: a virtual machine is shut down and booted, although it could migrate. */
  | { readonly type: "move"; readonly group: string; readonly to?: string; readonly cold?: boolean }
  /** What a move asked for ends: from now on the group may go back by itself. */
  | { readonly type: "unmove"; readonly group: string }
  | { readonly type: "cleanup"; readonly group: string }
  /** Nothing of the group but its volumes runs anywhere, from a `stop` until a `start`. */
  | { readonly type: "stop" | "start"; readonly group: string }
  /** `force`: end maintenance although the owner of a group is unreachable. */
  | { readonly type: "maintenance"; readonly on: boolean; readonly force?: boolean }
  /** Put the configuration with this hash, which every heard node must have, into the record. */
  | { readonly type: "push"; readonly hash: string }
  /** The voters hold this node's groups for a restart in place. Once that is done, this run has to end. */
  | { readonly type: "hold" }
  /** Stops this agent, or with `all` every agent, without a failover between them. */
  | { readonly type: "shutdown"; readonly all: boolean; readonly action: ShutdownAction }
  /** A person states that this node is off. */
  | { readonly type: "confirmOff"; readonly node: string }
  /** Without a quorum: a new era begins with the node that is asked as its only voter. */
  | { readonly type: "forceQuorum" }
  /** The group's data become those of the replica on the node that is asked, whatever is lost by it. */
  | { readonly type: "promote"; readonly group: string };

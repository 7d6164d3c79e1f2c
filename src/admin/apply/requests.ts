/** The requests that `bascule apply` sends to the session on each node. */
import type { AgentCommand } from "../../api/commands.ts";
import type { PathsConfig } from "../../config/types.ts";
import type { FileTransfer } from "../remote/messages.ts";
import type { Login, Pending } from "./facts.ts";
import type { HostWork } from "./steps.ts";

/** The prefix of every message, which includes the version of this protocol. */
export const MARK = "bascule-apply-1 ";
/** The path at which the executable is installed on a node that has none. */
export const PROGRAM = "/usr/local/bin/bascule";

/** A request that changes a node. It refers to the configuration of the latest survey. */
export type Order =
  | HostWork
  /** The node restores its previous files if the session ends between these two. */
  | { readonly action: "replace-files" | "keep-files" }
  /** Null records that the configuration has been applied completely. */
  | { readonly action: "remember"; readonly pending: Pending | null }
  | { readonly action: "save-rejected"; readonly text: string }
  | { readonly action: "command"; readonly command: AgentCommand };

/** The first request. It has no secrets, because the machine has not confirmed its identity yet. */
export interface Greeting extends Login {
  readonly action: "greet";
  readonly file: string;
  readonly paths: Partial<PathsConfig>;
  readonly origin: "local" | "installed" | "uploaded";
}

/** Any request. A `ping` has no reply, and only shows that the sender is alive. */
export type Request =
  | Order
  | Greeting
  | { readonly action: "lock" | "status" | "ping" }
  | { readonly action: "survey"; readonly hash: string; readonly parcels: readonly FileTransfer[] };

/** The result of a request, or the reason why it has failed. */
export type Reply = { readonly value?: unknown } | { readonly refused: string };

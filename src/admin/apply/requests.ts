/** The requests that `bascule apply` sends to the session on each node. */
import type { AgentCommand } from "../../api/commands.ts";
import type { PathsConfig } from "../../config/types.ts";
import type { FileTransfer } from "../remote/messages.ts";
import type { AdditionRequest, Blueprint } from "./blueprint.ts";
import type { Drift } from "./drift.ts";
import type { Login, Pending, Socket } from "./facts.ts";
import type { HostWork } from "./steps.ts";
import type { NamedFile } from "../../resource/host/named_files.ts";
import type { Provenance, Revision, RevisionFile } from "../../revisions/revision.ts";
import type { Copied } from "../../resource/comparison/copied.ts";
import type { HostPort } from "../../base/ip.ts";

/** The prefix of every message, which includes the version of this protocol. */
export const MARK = "bascule-apply-1 ";
/**
 * The reply to the greeting. A sender of version 0.6.0 refuses drafts and revisions below level 2.
 * Level 3 has added the copy of a group.
 */
export const SESSION_LEVEL = 3;
/** The path at which the executable is installed on a node that has none. */
export const PROGRAM = "/usr/local/bin/bascule";

/** A request that changes a node. It refers to the configuration of the latest survey. */
export type Order =
  | HostWork
  /** The node restores its previous files if the session ends between these two. */
  | { readonly action: "replace-files" | "keep-files" }
  /** The next agent starts with the file, even if the previous one has crashed. */
  | { readonly action: "use-file" }
  /** Null records that the configuration has been applied completely. */
  | { readonly action: "remember"; readonly pending: Pending | null }
  | { readonly action: "record"; readonly number: number; readonly provenance: Provenance }
  /** An earlier revision of another node, with the contents of its scripts in Base64. */
  | { readonly action: "import"; readonly revision: Revision; readonly scripts: readonly string[] }
  /** The next piece of `read-tree`. The step `copy-service-files` puts the directory in place. */
  | { readonly action: "write-tree"; readonly path: string; readonly base64: string | null }
  | { readonly action: "record-copied"; readonly group: string; readonly copied: Copied }
  | { readonly action: "name-keeper"; readonly keeper: string }
  | { readonly action: "save-rejected"; readonly text: string }
  | { readonly action: "command"; readonly command: AgentCommand };

/** A test that changes nothing. Its result has a reason or null for each element of its list. */
export type Probe =
  | { readonly action: "listen"; readonly sockets: readonly Socket[]; readonly token: string }
  | {
    readonly action: "reach";
    readonly paths: readonly { readonly from: Socket; readonly to: HostPort }[];
    readonly token: string;
  }
  /** The only element is the progress of `copy-data`, or null after its end. */
  | { readonly action: "copy-progress" }
  /** The only element is the next piece of a directory's archive in Base64, or null after its end. */
  | { readonly action: "read-tree"; readonly group: string; readonly path: string }
  | { readonly action: "find-holders"; readonly ids: readonly string[] }
  | { readonly action: "test-scripts"; readonly paths: readonly string[] }
  | { readonly action: "run-checks"; readonly names: readonly string[] };

/** The first request. It has no secrets, because the machine has not confirmed its identity yet. */
export interface Greeting extends Login {
  readonly action: "greet";
  readonly file: string;
  readonly paths: Partial<PathsConfig>;
  readonly origin: "local" | "installed" | "uploaded";
  /** The session runs the executable that is to replace the installed one. */
  readonly upgrades?: boolean;
}

/** Any request. A `ping` has no reply, and only shows that the sender is alive. */
export type Request =
  | Order
  | Probe
  | Greeting
  | { readonly action: "lock" | "status" | "ping" }
  | { readonly action: "inventory"; readonly text: string }
  | {
    readonly action: "read";
    readonly file: NamedFile;
    readonly stored?: RevisionFile | undefined;
  }
  | { readonly action: "describe-services"; readonly group: string }
  | { readonly action: "describe-addition" } & AdditionRequest
  /** The reply is the node's drift. With `approved`, the node removes it, unless it has changed. */
  | {
    readonly action: "copy-group";
    readonly text: string;
    readonly blueprint: Blueprint;
    readonly approved?: Drift;
  }
  | {
    readonly action: "survey";
    readonly hash: string;
    readonly parcels: readonly FileTransfer[];
    readonly blueprints?: readonly Blueprint[];
  };

/** The result of a request, or the reason why it has failed. A restore first reports its progress. */
export type Reply = { readonly value?: unknown; readonly progress?: string } | {
  readonly refused: string;
};

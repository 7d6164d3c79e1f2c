/** The part of the status document that compares the nodes. It has neither contents nor digests. */

/** The value of a node on which a user cannot read a file. */
export const DENIED = "denied";

/** What one node has. */
export interface Side {
  readonly node: string;
  /** A version, the ids of an account, `missing`, `readable`, `denied`, or a label such as `content 1`. */
  readonly value: string;
  /** When a file or a program last changed, in ISO 8601 format. */
  readonly changed?: string;
}

/** Something that the nodes of a group do not have in common. */
export interface Difference {
  readonly kind: "file" | "program" | "package" | "user" | "group" | "access";
  /** For `access`, the file or directory that blocks the user. */
  readonly name: string;
  /** For `access`, the user and one of the files that it cannot read on every node. */
  readonly user?: string;
  readonly file?: string;
  /** The service may be able to start without this account or program. */
  readonly minor?: true;
  /** Every node has this directory of a program. Its code may differ, or what the service writes. */
  readonly directory?: true;
  /** The user has the same ids, but another lock, expiry date, shell or home. */
  readonly settings?: true;
  /** The newest comes first. */
  readonly sides: readonly Side[];
}

/** Whether the nodes have different software. The content of a directory does not show that. */
export function isSoftware({ kind, directory }: Difference): boolean {
  return kind === "package" || kind === "program" && !directory;
}

/** A reason for which the comparison is incomplete. */
export interface Gap {
  readonly node: string;
  readonly reason: string;
  /** The node cannot take part, although nothing is broken. */
  readonly unsupported?: true;
}

/** What the nodes compare. Each list has at most 50 entries. */
export interface Scope {
  /** Files, and directories that are compared as a whole. */
  readonly paths: readonly string[];
  readonly packages: readonly string[];
  readonly users: readonly string[];
  readonly groups: readonly string[];
  /** The number of owners of files and users of sessions. Their names are not made public. */
  readonly otherAccounts: number;
}

/** The comparison for one group, or for all instances of a group. */
export interface GroupComparison {
  readonly group: string;
  /** The nodes that were compared. */
  readonly nodes: readonly string[];
  readonly differences: readonly Difference[];
  readonly gaps: readonly Gap[];
  readonly compared?: Scope;
}

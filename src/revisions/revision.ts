/** A revision is a numbered version of the configuration, with the files that it refers to. */
import { createHash } from "node:crypto";
import { hostname, userInfo } from "node:os";

/** A script, certificate or secret of a revision, as one node had it. */
export interface RevisionFile {
  readonly path: string;
  /** The result of {@linkcode digestOf}. */
  readonly digest: string;
  /** Only scripts are stored, so that a return never brings back a revoked key or certificate. */
  readonly isStored: boolean;
  readonly mode: number;
}

/** Who has made a revision, and how. An agent knows none of this. */
export interface Provenance {
  readonly author?: string;
  /** The draft, as `HOST:PATH` or as `BASCULE_SOURCE` names it. */
  readonly source?: string;
  /** The short hash of the configuration that the draft was made from. */
  readonly base?: string;
  /** The value of `apply --revision`. */
  readonly returnsTo?: number;
  /** The failed revision that this one has replaced automatically. */
  readonly undoes?: number;
  /** The text of the final configuration, if this revision is only a stage on the way to it. */
  readonly goal?: string;
}

/** The format of the file `revisions/NUMBER.json` in the state directory. */
export interface Revision extends Provenance {
  readonly number: number;
  /** Milliseconds since 1970. Only the numbers determine the order. */
  readonly time: number;
  readonly hash: string;
  readonly text: string;
  readonly files: readonly RevisionFile[];
  /** False if the files were copied, but no agent is known to have run them. */
  readonly isApplied: boolean;
  /** Whether `apply` has carried out all steps towards it. */
  readonly isCompleted?: boolean;
}

/** Who has made a revision, and how. */
export function provenanceOf(revision: Revision): Provenance {
  const keys = ["author", "source", "base", "returnsTo", "undoes", "goal"];
  return Object.fromEntries(Object.entries(revision).filter(([key]) => keys.includes(key)));
}

/** Identifies a configuration in drafts and heartbeats. */
export function shortHash(hash: string): string {
  return hash.slice(0, 12);
}

/** The SHA-256 hash of a file's content. */
export function digestOf(content: Uint8Array): string {
  return createHash("sha256").update(content).digest("hex");
}

/** The digest of a file in a revision, if the revision has the file. */
export function digestIn(revision: Revision | undefined, path: string): string | undefined {
  return revision?.files.find((each) => each.path === path)?.digest;
}

/** The revisions of the node that has the highest number. */
export function newestHistory(
  nodes: readonly { readonly revisions?: readonly Revision[] }[],
): readonly Revision[] {
  return nodes.map(({ revisions = [] }) => revisions)
    .sort((one, other) => (other[0]?.number ?? 0) - (one[0]?.number ?? 0))[0] ?? [];
}

/** Names a revision in a message. */
export function titleOf({ number, author }: Revision): string {
  return `revision ${number}${author === undefined ? "" : ` by ${author}`}`;
}

/** The person or job that runs this command. */
export function currentAuthor(): string {
  const author = Deno.env.get("BASCULE_AUTHOR") ||
    `${Deno.env.get("SUDO_USER") || userName()}@${hostname()}`;
  return author.replace(/\p{Cc}/gu, " ");
}

function userName(): string {
  try {
    return userInfo().username;
  } catch {
    // The user of a container often has no entry in /etc/passwd.
    return `${Deno.uid()}`;
  }
}

/** What one node has found for one group. */

/** The most items, and the most roots, of a group. */
export const MAX_ITEMS = 1000;
/** The value of an account, a package or a program that does not exist. */
export const MISSING = "missing";
/** The value of a private file to which only a profile leads. It equals any content. */
export const UNREAD = "present";
/** The beginning of the `access` of an executable file. */
export const EXECUTABLE = "executable, ";

/** A user cannot read a file. */
export interface Denial {
  readonly user: string;
  /** The first directory on the way that the user cannot enter, or else the file. */
  readonly at: string;
}

/** One thing that a service depends on. */
export interface Item {
  readonly kind: "file" | "program" | "package" | "user" | "group";
  readonly name: string;
  /** A version or an id. For a file or a program it is a digest, which must never be shown. */
  readonly value: string;
  /** Who can read a file according to its mode. Nodes compare this text. */
  readonly access?: string;
  /** Those of the inventory's `readers` whom the kernel refuses. */
  readonly denied?: readonly Denial[];
  /** The service may be able to start without this account or program. */
  readonly isMinor?: boolean;
  /** The program is a whole directory, which may also hold what the service writes. */
  readonly isDirectory?: boolean;
  /** The account owns no file that moves between the nodes, so only its existence matters. */
  readonly hasAnyId?: boolean;
  /** What restricts a person's logins, and where its data are. Only the keys that two nodes have count. */
  readonly settings?: Readonly<Record<string, string>>;
  /** When the content last changed, in milliseconds since the epoch. */
  readonly modified?: number;
  /** When the content, the owner or the mode last changed. */
  readonly changed?: number;
}

/** The result of one scan. */
export interface Inventory {
  /** The paths that were searched. A file elsewhere is not known to be missing. */
  readonly roots: readonly string[];
  readonly items: readonly Item[];
  /** The accounts of the profile. They would not fit into `items`, whose number peers limit. */
  readonly accounts?: readonly Item[];
  /** The users as whom the files were opened. */
  readonly readers?: readonly string[];
  /** Why the inventory is incomplete. */
  readonly failure?: string;
}

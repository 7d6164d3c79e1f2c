/** The heartbeat fields that report a node's running configuration and its configuration file. */

/** A pushed configuration, as far as a node without it has to know it. */
export interface PushedGroups {
  readonly hash: string;
  /** A digest for each group, see `groups/missed_push.ts`. */
  readonly groups: readonly string[];
  /** Hashes of the files that the sender ran before. */
  readonly supersedes?: readonly string[];
}

/** By group: a digest of each of its resources, see `layout.ts`. */
export type Layout = Readonly<Record<string, readonly string[]>>;

/** Resources that a voter has granted to a node as part of a group, see `register/reservations.ts`. */
export interface Reservation {
  readonly group: string;
  readonly node: string;
  /** Hash of the file in which the group has these resources. */
  readonly config: string;
  readonly resources: readonly string[];
}

/** What a node keeps about files from one run to the next. */
export interface FileMemory {
  /** Hashes of the files that it has run, the newest last. */
  readonly ran: readonly string[];
  readonly reservations: readonly Reservation[];
}

/** A condition that only the affected node can see. It is for display and affects no decision. */
export interface Finding {
  /** The code of the problem. A receiver ignores a code that it does not know. */
  readonly code: string;
  /** The group, volume or link that it concerns. It is empty for the node itself. */
  readonly name: string;
  readonly detail: string;
}

/** Those keys of a HEARTBEAT. */
export interface ConfigHints {
  /** Of the configuration that runs. */
  readonly configHash: string;
  /** Of the configuration that the file holds, where that is another and good one. */
  readonly fileHash?: string;
  /** Of what was pushed last, where this node has it and another one may not. */
  readonly pushed?: PushedGroups;
  /** Groups that this node does not take, since it missed a push that changed them. */
  readonly oldFile?: readonly string[];
  /** Of the configuration that runs, while a node is heard that runs another one. */
  readonly layout?: Layout;
  /** This voter's reservations that conflict with the file of a node that it hears. */
  readonly reservations?: readonly Reservation[];
  /** By group: what the machine lacks to start it. For people: it keeps no group away. */
  readonly unready?: Readonly<Record<string, string>>;
  /** Digests of some scripts and certificates, for people: see `agent/links/file_digests.ts`. */
  readonly files?: Readonly<Record<string, string>>;
  /** See `status/health/findings.ts`. It is sent even if empty, because earlier releases send none. */
  readonly findings?: readonly Finding[];
  /** The version of the event exchange that the sender supports: see `agent/exchange/exchange.ts`. */
  readonly exchange?: number;
  /** The sender can read frames whose body is compressed. */
  readonly inflates?: boolean;
  /** An answer to a run of a node that the configuration does not name: see `agent/links/outsiders.ts`. */
  readonly outsider?: { readonly node: string; readonly incarnation: number };
}

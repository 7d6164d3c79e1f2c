/** The settings of o2cb, the kernel's cluster stack for OCFS2. */

/** Node numbers range from 1 to this value. */
export const HIGHEST_O2CB_NUMBER = 16;
/** o2cb writes and reads its disk heartbeat at this fixed interval, in milliseconds. */
export const O2CB_INTERVAL = 2_000;

/** A node that may mount OCFS2. */
export interface O2cbNode {
  readonly name: string;
  /** Selects the sector to which the node writes its heartbeat. */
  readonly number: number;
  /** An IPv4 address, because o2cb does not support IPv6. */
  readonly address: string;
}

/** The table `[ocfs2]`. A kernel has only one o2cb cluster, so all mounts have the same settings. */
export interface O2cbConfig {
  readonly port: number;
  /** Milliseconds without a disk heartbeat after which a node's journal is replayed. */
  readonly deadAfter: number;
  /** Sorted by number. */
  readonly nodes: readonly O2cbNode[];
}

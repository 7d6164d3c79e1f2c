/** The settings of the kernel's lock managers: o2cb for OCFS2, and the DLM for GFS2. */

/** The file systems that several nodes can mount at once. Each has a table of the same name. */
export const CLUSTER_FILE_SYSTEMS = ["ocfs2", "gfs2"] as const;
/** Node numbers range from 1 to this value. */
export const HIGHEST_NODE_NUMBER = 16;
/** o2cb writes and reads its disk heartbeat at this fixed interval, in milliseconds. */
export const O2CB_INTERVAL = 2_000;

/** The type of a file system that several nodes can mount at once. */
export type ClusterFileSystem = typeof CLUSTER_FILE_SYSTEMS[number];

/** A node that may mount a cluster file system. */
export interface LockNode {
  readonly name: string;
  /** Selects the sector to which the node writes its heartbeat or its report. */
  readonly number: number;
  /** An IPv4 address, because o2cb does not support IPv6. */
  readonly address: string;
}

/** The table `[gfs2]`, and the part that `[ocfs2]` has in common with it. */
export interface LockNetwork {
  readonly port: number;
  /** Sorted by number. */
  readonly nodes: readonly LockNode[];
}

/** The table `[ocfs2]`. A kernel has only one o2cb cluster, so all mounts have the same settings. */
export interface O2cbConfig extends LockNetwork {
  /** Milliseconds without a disk heartbeat after which a node's journal is replayed. */
  readonly deadAfter: number;
}

/** Whether several nodes can mount a file system of this type at once. */
export function isClusterFileSystem(type: string | undefined): type is ClusterFileSystem {
  return CLUSTER_FILE_SYSTEMS.some((each) => each === type);
}

/** The operations that `membership.ts` requests from the volume and from the kernel's DLM. */
import type { Board, Report } from "./board.ts";

/** A member of the lockspace. */
export interface Member {
  readonly number: number;
  readonly node: string;
  readonly address: string;
}

/**
 * The kernel's lockspace. It is `leaving` while an unmount waits for its acknowledgement, and
 * `withdrawn` once GFS2 has stopped using the volume after an error.
 */
export type KernelState = "absent" | "present" | "leaving" | "withdrawn";

/** Why the membership has nothing to do at the moment. */
export type Wait =
  | { readonly for: "mount" }
  /** The lockspace is running with these other members. */
  | { readonly for: "change"; readonly peers: readonly Member[] }
  /** These members have not reported the view, or do not accept a connection. */
  | { readonly for: "reports" | "network"; readonly peers: readonly Member[] };

/** Each operation has completed before the next one is requested. */
export interface LockspaceIo {
  readBoard(): Board;
  writeReport(report: Report): void;
  /** The nodes whose writes may still reach the volume, according to an answer after this call. */
  writers(): readonly string[];
  /** Whether a member accepts a connection on the lock network. */
  reaches(member: Member): boolean;
  kernel(): KernelState;
  /** Whether the attempt to mount has failed or has been abandoned. */
  isCancelled(): boolean;
  stop(): void;
  /** Removes all other members together with their connections, so that they count as failed. */
  keepMembers(numbers: readonly number[]): void;
  addMember(member: Member): void;
  start(): void;
  /** Lets the kernel continue with a mount or an unmount, or makes the mount fail. */
  acknowledge(isGranted: boolean): void;
  wait(wait: Wait): void;
}

/** A request for one operation. */
export type Operation = {
  [K in keyof LockspaceIo]: { readonly name: K; readonly values: Parameters<LockspaceIo[K]> };
}[keyof LockspaceIo];

/** A sequence of operations. The caller passes the result of each one to `next`. */
export type Steps<T> = Generator<Operation, T, unknown>;

/** Requests one operation, and returns its result. */
export function* perform<K extends keyof LockspaceIo>(
  name: K,
  ...values: Parameters<LockspaceIo[K]>
): Steps<ReturnType<LockspaceIo[K]>> {
  return (yield { name, values } as Operation) as ReturnType<LockspaceIo[K]>;
}

/** The part of a health check's result that `status` shows. */
import type { Cause } from "../base/causes.ts";

/** The known problems of a resource, in addition to its state. */
export interface Caveat {
  /** Why the resource is not serving. The first cause is kept until the whole group runs again. */
  readonly failure?: string;
  /** Why it is not serving for the moment, although it has not failed. */
  readonly transition?: string;
  /** Why its last health check could not confirm that it runs. */
  readonly doubt?: string;
  /** Where a provider sends the clients of its address, if not to this node. */
  readonly misdirected?: string;
  /** Why it is unknown where a provider sends the clients of its address. */
  readonly unconfirmed?: string;
  /** Why the locks of a cluster file system cannot be granted. */
  readonly blocked?: string;
  /** That the flushes of its file system are behind, although none has failed. */
  readonly unflushed?: string;
  /** Why its file system cannot be flushed, or that written data were lost. */
  readonly flushFailure?: string;
  /** Why a restart or a failover would lose data that it is writing now. */
  readonly risk?: string;
  readonly riskCause?: Cause;
  /** The parts of its state that the configuration leaves on this node. */
  readonly unreplicated?: string;
}

/** The problems that the status shows. Blocked locks also explain a start or a stop that waits. */
export function shownCaveat(caveat: Caveat | undefined, isRunning: boolean): Caveat | undefined {
  if (isRunning) return caveat;
  return caveat?.blocked === undefined ? undefined : { blocked: caveat.blocked };
}

/**
 * Records what the cluster has started of a project. The record lets a restarted agent monitor and
 * stop the project even if its files have changed or its engine is down.
 */

import type { ProcessIdentity } from "../../os/process/process.ts";
import type { Placed } from "../kinds/container_scopes.ts";
import type { Service } from "./project.ts";

/** The state that is recorded from the start of a project until it has stopped. */
export interface Started {
  /** The Compose program, with the options that select the project. */
  readonly command: readonly string[];
  /** Each service, with the number of its containers. */
  readonly services: readonly (Service & { readonly count: number })[];
  readonly guarded: readonly Placed[];
  /** The main processes of the containers, by service, as last seen. */
  readonly processes: readonly (ProcessIdentity & { readonly service: string })[];
  /** The ids of containers whose start the engine may still carry out. */
  readonly unconfirmed: readonly string[];
  /** The optional services that failed during the start, and have not recovered since. */
  readonly skipped?: readonly string[];
}

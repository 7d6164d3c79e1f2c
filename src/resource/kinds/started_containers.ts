/**
 * The containers that have run under the name of a `container` resource since its last stop. A
 * container can be renamed while it runs, and another one can then take its name.
 */

import { identityOf, isRunning, type ProcessIdentity } from "../../os/process/process.ts";
import { BootRecord } from "../boot_record.ts";
import type { ResourceContext } from "../kind.ts";
import { fileNameOf } from "../process/output/file_name.ts";
import { type ContainerState, localPid } from "./container_engine.ts";

/** A container that was seen running. */
export interface StartedContainer {
  readonly id: string;
  /** Its init process, unless the engine runs on another machine or in another namespace. */
  readonly process?: ProcessIdentity | undefined;
}

/** The record of one resource, which outlives the agent process. */
export class StartedContainers {
  readonly #record: BootRecord<readonly StartedContainer[]>;

  constructor(resource: string, { runtimeDir, log }: ResourceContext) {
    const path = runtimeDir && `${runtimeDir}/instances.${fileNameOf(resource)}`;
    this.#record = new BootRecord(path, log);
  }

  /** Records the container that has the name now. */
  add(state: ContainerState): void {
    const process = identityOf(localPid(state));
    this.#record.set([...this.besides(state.id), { id: state.id, process }]);
  }

  /** The containers that may still be running, other than the one that has the name now. */
  besides(named: string | undefined): StartedContainer[] {
    return (this.#record.value ?? []).filter(({ id, process }) =>
      id !== named && (process === undefined || isRunning(process))
    );
  }

  clear(): void {
    this.#record.set(null);
  }
}

/** The heartbeat fields, events and effects of a live migration. See `groups/migration/migration_source.ts`. */
import type { GroupConfig, MigrationSettings } from "../config/types.ts";

/** The steps of a migration on its source. */
export const DEPARTURE_STEPS = ["queued", "offered", "sending", "sent", "failed"] as const;

/** A migration as its source reports it. */
export interface StatedDeparture {
  /** Identifies one attempt. */
  readonly id: string;
  readonly epoch: number;
  readonly to: string;
  /** `sent`: the target has the guest's final state, and no guest will run in this epoch again. */
  readonly step: typeof DEPARTURE_STEPS[number];
  /** Why the migration has failed or is being cancelled. */
  readonly reason?: string;
  /** The ids of the requests that were pending when it failed. */
  readonly answers?: readonly string[];
}

/** The target's answer to an offer. */
export interface StatedArrival {
  readonly id: string;
  /** Absent if the target is ready. */
  readonly refusal?: string;
}

/** A pending `move` of a group or `standby` of a node. */
export interface MoveRequest {
  readonly id: string;
  readonly group?: string;
  readonly node?: string;
  /** The target of a cold move. The request must not apply to the next move from that node. */
  readonly coldTo?: string;
}

/** These keys of a HEARTBEAT are absent unless a migration is requested or in progress. */
export interface MigrationHints {
  /** The migrations away from the sender, by group. */
  readonly departures?: Readonly<Record<string, StatedDeparture>>;
  /** The migrations to the sender, by group. */
  readonly arrivals?: Readonly<Record<string, StatedArrival>>;
  readonly moveRequests?: readonly MoveRequest[];
}

/** An order to the shell. `prepare`, `send` and `discard` are answered by a {@linkcode MigrationEvent}. */
export type MigrationEffect =
  & { readonly type: "migration"; readonly group: string; readonly id: string }
  & (
    /** Remove any copy of the guest from this node, and attach its volumes for reading. */
    | { readonly action: "prepare" }
    /** Copy the guest to a node, where it stays paused. */
    | { readonly action: "send"; readonly to: string }
    /** Try to end the `send`, which may still succeed. */
    | { readonly action: "cancel" }
    /** The start that follows resumes the paused copy. Any other start destroys it. */
    | { readonly action: "accept" }
    /** Undo `prepare` and `accept`, and destroy the paused copy. */
    | { readonly action: "discard" }
  );

/** The shell has finished an order. */
export interface MigrationEvent {
  readonly type: "migration";
  readonly group: string;
  readonly id: string;
  readonly action: MigrationEffect["action"];
  readonly error?: string;
}

/** How a group migrates, or undefined if it moves by a stop and a start. */
export function migrationOf({ resources }: GroupConfig): MigrationSettings | undefined {
  const last = resources.at(-1);
  return last?.kind === "vm" ? last.migration : undefined;
}

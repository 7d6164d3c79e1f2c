/** The command about snapshots in the agent's API. */
import { name, object, oneOf } from "../wire/shape.ts";

/** Validates the command. */
export const snapshotCommand = object(
  { type: oneOf("snapshot"), volume: name, what: oneOf("create", "delete"), name },
  "refuse",
);

/** Acts on a snapshot on all connected replicas. */
export type SnapshotCommand = ReturnType<typeof snapshotCommand>;

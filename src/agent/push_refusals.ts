/** Finds the reasons against a push that depend on the state of the cluster. */
import { type ReadonlyState, versionRefusal } from "../cluster/queries.ts";
import type { FileState } from "./config_file.ts";
import { withDetachments } from "./groups/shared_commands.ts";

/** Adds those reasons to the refused changes, so that the file is not even copied to other nodes. */
export function withRefusals(state: ReadonlyState, read: FileState): FileState {
  const file = withDetachments(state, read);
  const text = file.found && versionRefusal(state, file.found);
  if (text === null) return file;
  const refused = [
    ...file.differences.refused,
    { kind: "other", section: "cluster", text } as const,
  ];
  return { ...file, differences: { ...file.differences, refused } };
}

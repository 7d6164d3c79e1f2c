/** Finds the reasons against a push that depend on the state of the cluster or of this node. */
import { type ReadonlyState, renameRefusal, timingRefusal } from "../cluster/queries.ts";
import type { Change } from "../config/changes/change.ts";
import { canonical } from "../config/syntax/canonical.ts";
import type { Config } from "../config/types.ts";
import type { FileState } from "./config_file.ts";
import { withDetachments } from "./groups/shared_commands.ts";
import { tlsProblem } from "./volumes/export_access.ts";

/** Adds those reasons to the refused changes, so that the file is not even copied to other nodes. */
export function withRefusals(state: ReadonlyState, read: FileState): FileState {
  const file = withDetachments(state, read);
  if (file.found === null) return file;
  const reasons = {
    cluster: timingRefusal(state, file.found),
    groups: renameRefusal(state, file.found),
    volumes: tlsRefusal(state, file.found),
  };
  const more = Object.entries(reasons).flatMap(([section, text]): Change[] =>
    text === null ? [] : [{ kind: "other", section, text }]
  );
  const { differences } = file;
  return { ...file, differences: { ...differences, refused: [...differences.refused, ...more] } };
}

/** Finds a changed `tls` setting with which an export of this node would refuse every client. */
function tlsRefusal({ pushed, self }: ReadonlyState, next: Config): string | null {
  for (const volume of next.volumes) {
    const { name, replicas, export: { tcp } } = volume;
    const before = pushed.volumes.find((each) => each.name === name)?.export.tcp?.tls;
    if (!tcp?.tls || canonical(tcp.tls) === canonical(before)) continue;
    if (replicas.every(({ node }) => node !== self.node)) continue;
    const problem = tlsProblem(volume, self.node);
    if (problem !== null) return problem;
  }
  return null;
}

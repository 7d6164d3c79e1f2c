/** Finds the reasons against a push that depend on the state of the cluster or of this node. */
import { existsSync } from "node:fs";
import { type ReadonlyState, versionRefusal } from "../cluster/queries.ts";
import type { Change } from "../config/changes/change.ts";
import { checkTlsFiles } from "../config/secrets/tls_files.ts";
import { canonical } from "../config/syntax/canonical.ts";
import type { Config } from "../config/types.ts";
import type { FileState } from "./config_file.ts";
import { withDetachments } from "./groups/shared_commands.ts";

/** Adds those reasons to the refused changes, so that the file is not even copied to other nodes. */
export function withRefusals(state: ReadonlyState, read: FileState): FileState {
  const file = withDetachments(state, read);
  if (file.found === null) return file;
  const reasons = {
    cluster: versionRefusal(state, file.found),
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
  for (const { name, replicas, export: { tcp } } of next.volumes) {
    const before = pushed.volumes.find((each) => each.name === name)?.export.tcp?.tls;
    if (!tcp?.tls || canonical(tcp.tls) === canonical(before)) continue;
    if (replicas.every(({ node }) => node !== self.node)) continue;
    const missing = Object.values<string>({ ...tcp.tls }).find((path) => !existsSync(path));
    const problem = missing === undefined
      ? checkTlsFiles(tcp.tls, new Date()).find(({ severity }) => severity === "error")?.text
      : `${missing} does not exist on ${self.node}; install the file, or correct its path`;
    if (problem !== undefined) return `volumes.${name}.export.tls: ${problem}`;
  }
  return null;
}

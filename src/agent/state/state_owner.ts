/**
 * Records which cluster a state directory belongs to. The votes of another cluster would name groups
 * and replicas that this one never had. A cluster can change its name or its keys, so either of them
 * is proof enough.
 */
import { createHmac } from "node:crypto";
import { existsSync } from "node:fs";
import { type StatePath, statePath } from "../../base/state_entries.ts";
import { readState } from "../../os/disk/read_state.ts";
import type { ClusterKeys } from "../../config/secrets/key_file.ts";
import type { Config } from "../../config/types.ts";
import { replaceFileInBackground, writeFileAtomically } from "../../os/disk/durable_file.ts";
import { list, object, text } from "../../wire/shape.ts";
import { AgentError } from "../agent_error.ts";

const NAME = "owner.json";
const ownerShape = object({ cluster: text(1, 255), keys: list(text(1, 64)) }, "drop");
type Owner = ReturnType<typeof ownerShape>;

/** Throws an {@linkcode AgentError} if the directory holds the votes of a different cluster. */
export function requireOwnState(directory: string, cluster: string, keys: ClusterKeys): void {
  const owner = readOwner(directory);
  if (
    owner === null || owner.cluster === cluster || !existsSync(statePath(directory, "voter.log"))
  ) return;
  if (fingerprints(keys).some((each) => owner.keys.includes(each))) return;
  throw new AgentError(
    `${directory} holds the state of cluster ${owner.cluster}, which has a different key than ` +
      `cluster ${cluster}. Select a different directory with --state-dir, or move voter.log and ` +
      `voter.mark out of it if cluster ${owner.cluster} no longer exists. If you renamed the ` +
      `cluster, remove ${pathOf(directory)}`,
  );
}

/** Records the owner. The caller must hold the lock of the directory. */
export function claimState(directory: string, cluster: string, keys: ClusterKeys): void {
  const content = contentOf(cluster, keys);
  if (content === JSON.stringify(readOwner(directory))) return;
  try {
    writeFileAtomically(pathOf(directory), new TextEncoder().encode(content));
  } catch {
    // The agent must start on a full disk, which `StateWatch` reports.
  }
}

/** Extends a handler of key changes to record the keys. The heartbeats do not wait for the disk. */
export function recordingKeys(
  { paths, cluster }: Config,
  handler: () => void,
): (keys: ClusterKeys) => void {
  let last = Promise.resolve();
  return (keys) => {
    handler();
    const bytes = new TextEncoder().encode(contentOf(cluster.name, keys));
    // After a failure, the name still proves the owner, and the next start records the keys.
    last = last.then(() => replaceFileInBackground(paths.state, NAME, bytes))
      .then((file) => file.close(), () => {});
  };
}

function contentOf(cluster: string, keys: ClusterKeys): string {
  return JSON.stringify({ cluster, keys: fingerprints(keys) });
}

function pathOf(directory: string): StatePath {
  return statePath(directory, NAME);
}

function fingerprints({ keys }: ClusterKeys): string[] {
  return [...keys.values()].map((key) =>
    createHmac("sha256", key).update("bascule state owner").digest("hex").slice(0, 16)
  );
}

function readOwner(directory: string): Owner | null {
  // Older versions record no owner.
  return readState(pathOf(directory), ownerShape);
}

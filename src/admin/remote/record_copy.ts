/** Records the files of `config push --copy` as a revision, on the sender and on each receiver. */
import type { Config } from "../../config/types.ts";
import { RevisionStore } from "../../revisions/store.ts";
import { WITNESS_INSTANCES } from "../witness_instances.ts";

/** The lowest number that this machine can give to a new revision. */
export function nextRevision({ paths }: Config): Promise<number> {
  return new RevisionStore(paths.state).nextNumber().catch(() => 1);
}

/** Does nothing without an author, or on a machine whose agent has never recorded a revision. */
export async function recordCopy(
  config: Config,
  node: string | undefined,
  { author, number }: { readonly author?: string | undefined; readonly number?: number },
): Promise<void> {
  // The agent of an instance sees other directories than this process does.
  if (!node || !author || config.file.startsWith(`${WITNESS_INSTANCES}/`)) return;
  try {
    const store = new RevisionStore(config.paths.state);
    const [latest] = await store.list();
    if (latest === undefined) return;
    const text = await Deno.readTextFile(config.file);
    await store.received({ node, config, text }, { author }, number);
  } catch {
    // The copy has succeeded. The agent records the revision when it applies it, or reports why not.
  }
}

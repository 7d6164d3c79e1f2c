/** Decides whether the settings and the clocks can be trusted with deleting old copies. */
import { wrongClocks } from "./health/clock_problems.ts";
import type { StatusDocument } from "./types.ts";

/** Whether a configuration was pushed, or was installed on the nodes as in a new cluster. */
export function isClusterConfig({ config, node, nodes }: StatusDocument, hash: string): boolean {
  if (config?.pushed === hash) return true;
  const known = nodes.flatMap((each) => (each.name === node ? config?.running : each.config) ?? []);
  return known.length > nodes.length / 2 && known.every((each) => each === hash);
}

/** Why no backup may expire under the configuration with this hash, or null. */
export function againstExpiry(document: StatusDocument, hash: string): string | null {
  if (!isClusterConfig(document, hash)) {
    return `the configuration on ${document.node} has not been pushed`;
  }
  return wrongClocks(document).length > 0 ? "the clocks of the nodes differ" : null;
}

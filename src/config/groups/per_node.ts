/** Reads a setting that can differ between the data nodes. */
import type { NodeSet } from "../sections/nodes.ts";
import { checkDataNode } from "../sections/volumes.ts";
import type { Reader } from "../syntax/schema.ts";

/** Either one value, or a table with a value for each node. */
export function perNode<T>(
  read: Reader<T>,
  nodes: NodeSet,
): Reader<T | Readonly<Record<string, T>>> {
  return (value, problems) => {
    if (value.kind !== "table") return read(value, problems);
    const named = [...value.entries].flatMap(([node, entry]) => {
      const own = read(entry.value, problems);
      const isNode = checkDataNode(node, entry.at, "run a group", nodes, problems);
      return isNode && own !== undefined ? [[node, own] as const] : [];
    });
    // The order in the file has no effect, so it must not change the hash.
    return named.length < value.entries.size ? undefined : Object.fromEntries(named.sort());
  };
}

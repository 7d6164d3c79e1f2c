/** Reads the `interface` of an address or a route: either one name, or one name for each node. */
import type { NodeSet } from "../sections/nodes.ts";
import type { Problems } from "../syntax/problem.ts";
import { fail, type Field, type Reader, text } from "../syntax/schema.ts";
import type { IpResource, ResourceConfig } from "../types.ts";
import { perNode } from "./per_node.ts";

/** Reads either `"eth0"` or `{ node1 = "ens3", node2 = "eth0" }`. */
export function interfaces(nodes: NodeSet): Reader<NonNullable<IpResource["interface"]>> {
  return perNode(interfaceName, nodes);
}

/** Reports each candidate node that is missing from a resource's per-node table of interfaces. */
export function checkInterfaces(
  resources: Field<readonly ResourceConfig[]>,
  candidates: readonly string[],
  problems: Problems,
): void {
  for (const resource of resources.value) {
    if (!("interface" in resource) || typeof resource.interface !== "object") continue;
    for (const node of candidates) {
      if (Object.hasOwn(resource.interface, node)) continue;
      problems.error(
        resources.at,
        `${resource.id} has no interface on ${node}, which can run the group; add "${node}" = "eth0"`,
      );
    }
  }
}

/**
 * Applies the kernel's rules: IFNAMSIZ is 16 including the NUL, and dev_valid_name() rejects these
 * characters.
 */
const interfaceName: Reader<string> = (value, problems) => {
  const name = text(value, problems);
  if (name === undefined) return undefined;
  if (/^[^\s/:]{1,15}$/.test(name) && name !== "." && name !== "..") return name;
  return fail(
    value,
    `${JSON.stringify(name)} is not a valid interface name; "ip link" lists the interfaces`,
    problems,
  );
};

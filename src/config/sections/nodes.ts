/**
 * Reads `[nodes.NAME]`: the data nodes and witnesses, their heartbeat links and their fence
 * commands.
 *
 * @module
 */

import type { Claims } from "../values/claims.ts";
import { fenceMethods } from "./fence.ts";
import { link, LinkPlan } from "./links.ts";
import { isNodeName } from "../values/names.ts";
import type { Place, Problems } from "../syntax/problem.ts";
import { bytesPerSecond } from "./resync.ts";
import { array, boolean, fail, placed, readTable } from "../syntax/schema.ts";
import type { TomlTable, TomlValue } from "../syntax/toml.ts";
import { type GroupConfig, MAX_NODES, type NodeConfig, type QuorumMode } from "../types.ts";

/** With fewer voters, a majority cannot survive the loss of one voter. */
export const MIN_VOTERS = 3;

/** The nodes that later sections may refer to, including those with errors. */
export interface NodeSet {
  /** All declared nodes by name, in file order. */
  readonly declared: ReadonlyMap<string, { readonly witness: boolean }>;
  /** Where each node's `fence` is written, even if it has errors. */
  readonly fences: ReadonlyMap<string, Place>;
  /** The nodes without errors. */
  readonly nodes: readonly NodeConfig[];
}

/** Reads all nodes and checks them against each other. */
export function readNodes(
  table: TomlTable,
  claims: Claims,
  problems: Problems,
  quorum: QuorumMode | undefined,
): NodeSet {
  const declared = new Map<string, { witness: boolean }>();
  const fences = new Map<string, Place>();
  const nodes: NodeConfig[] = [];
  const linked = new LinkPlan(claims, problems);
  for (const [name, entry] of table.entries) {
    const dotted = dottedName(name, entry.value);
    if (dotted !== undefined) {
      declared.set(dotted, { witness: false });
      problems.error(entry.at, `a name with dots needs quotes; write [nodes."${dotted}"]`);
      continue;
    }
    if (checkNodeName(name, entry.at, problems)) {
      claims.claim(`host name ${name.toLowerCase()}`, entry.at, problems);
    }
    declared.set(name, { witness: false });
    if (entry.value.kind !== "table") {
      fail(
        entry.value,
        `a node must be a table; write [nodes.${name}] with its links below it`,
        problems,
      );
      continue;
    }
    const written = entry.value.entries.get("links")?.value;
    const fenceAt = entry.value.entries.get("fence")?.value.at;
    if (fenceAt !== undefined) fences.set(name, fenceAt);
    readTable(entry.value, problems, (reader) => {
      const witness = reader.optional("witness", boolean)?.value ?? false;
      declared.set(name, { witness });
      const example = `["udp://192.0.2.1:6940"]`;
      const links = reader.required("links", array(placed(link), 1, "links"), example)?.value;
      const fence = reader.optional("fence", fenceMethods);
      if (quorum === "fencing" && !fenceAt && !witness) requireFence(name, entry.at, problems);
      const resyncMax = reader.optional("resync_max", bytesPerSecond)?.value ?? null;
      if (links === undefined) return;
      linked.add(links, witness);
      if (written?.kind === "array" && written.items.length === 1 && !witness) {
        problems.warning(
          entry.at,
          "with only one link, a cable failure cannot be distinguished from a node failure; " +
            "add a link on a second network",
        );
      }
      const plain = links.map(({ value }) => value);
      nodes.push({ name, witness, links: plain, fence: fence?.value ?? [], resyncMax });
    });
  }
  linked.checkCables();
  // The required number of nodes depends on the quorum mode. An invalid mode has already been
  // reported.
  if (quorum !== undefined) checkCount(declared, table.at, problems, quorum);
  return { declared, fences, nodes };
}

/**
 * Reconstructs an unquoted name such as `[nodes.db01.example.net]`, which TOML parses as nested
 * tables.
 */
function dottedName(name: string, value: TomlValue): string | undefined {
  if (value.kind !== "table" || value.entries.has("links")) return undefined;
  for (const [key, { value: inner }] of value.entries) {
    if (key === "fence" || inner.kind !== "table") continue;
    return inner.entries.has("links") || inner.entries.has("witness")
      ? `${name}.${key}`
      : dottedName(`${name}.${key}`, inner);
  }
  return undefined;
}

/** Warns of fence methods that the cluster would never use. */
export function checkFenceUse(
  { fences }: NodeSet,
  quorum: QuorumMode,
  groups: readonly GroupConfig[],
  problems: Problems,
): void {
  if (quorum === "fencing" || groups.some(({ requiresFence }) => requiresFence)) return;
  const fix = quorum === "majority" ? ", or set requires_fence = true in a group" : "";
  for (const at of fences.values()) {
    problems.warning(
      at,
      `with quorum = "${quorum}", only "bascule fence" uses this key; remove it${fix}`,
    );
  }
}

function requireFence(name: string, at: Place, problems: Problems): void {
  problems.error(
    { ...at, key: `nodes.${name}.fence` },
    'this key is missing, and with quorum = "fencing" the other node must be able to fence ' +
      `${name}; add fence = { agent = "ipmilan", parameters = { … } }, or fence = { command = ` +
      `["/usr/local/sbin/power", "off"] } with a command that exits with status 0 only when ` +
      `${name} is confirmed to be powered off or power-cycled`,
  );
}

/**
 * Checks that there are exactly two data nodes and no witness, as the modes fencing and survivor
 * require.
 */
function checkPair(
  declared: ReadonlyMap<string, { readonly witness: boolean }>,
  at: Place,
  problems: Problems,
  quorum: "fencing" | "survivor",
): void {
  const witnesses = [...declared].filter(([, { witness }]) => witness).map(([name]) => name);
  if (declared.size === 2 && witnesses.length === 0) return;
  const found = witnesses.length > 0
    ? `${witnesses.join(", ")} is a witness`
    : `there ${declared.size === 1 ? "is 1 node" : `are ${declared.size} nodes`}`;
  const fix = declared.size > 2
    ? '; write quorum = "majority", which is safer, or remove'
    : "; configure";
  problems.error(
    at,
    `quorum = "${quorum}" requires exactly two data nodes, but ${found}${fix} ` +
      (declared.size > 2 ? "all but two nodes" : "two nodes without witness = true"),
  );
}

function checkNodeName(name: string, at: Place, problems: Problems): boolean {
  if (isNodeName(name)) return true;
  problems.error(
    at,
    `${JSON.stringify(name)} is not a valid host name; use letters, digits and hyphens, with ` +
      "at most 63 characters between dots",
  );
  return false;
}

function checkCount(
  declared: ReadonlyMap<string, { readonly witness: boolean }>,
  at: Place,
  problems: Problems,
  quorum: QuorumMode,
): void {
  const count = declared.size;
  if (quorum !== "majority") return checkPair(declared, at, problems, quorum);
  if (count > MAX_NODES) {
    problems.error(at, `${count} nodes are too many; a cluster has at most ${MAX_NODES}`);
  }
  if (count < 2) {
    problems.omission(
      at,
      `a cluster needs at least 2 nodes and a witness; add [nodes.NAME] tables`,
    );
  } else if (count < MIN_VOTERS) {
    problems.omission(
      at,
      `quorum = "majority" requires at least ${MIN_VOTERS} voters, but there are only ` +
        `${count} nodes; add a third node with witness = true`,
    );
  }
  if (count > 0 && [...declared.values()].every((node) => node.witness)) {
    problems.error(
      at,
      "every node is a witness, so no node can run a group; remove witness = " +
        "true from the data nodes",
    );
  }
}

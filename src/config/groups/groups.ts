/**
 * Reads `[groups.NAME]`: which resources run together, in which order, and on which nodes.
 *
 * @module
 */

import type { Claims } from "../values/claims.ts";
import { applyConstraints, readConstraints, type WrittenConstraint } from "./group_constraints.ts";
import { checkInterfaces } from "./interfaces.ts";
import { checkPlainName } from "../values/names.ts";
import type { NodeSet } from "../sections/nodes.ts";
import type { Place, Problems } from "../syntax/problem.ts";
import { resource } from "./resources.ts";
import { pingTargets } from "../values/ping.ts";
import {
  array,
  boolean,
  choice,
  type Field,
  placed,
  readTable,
  table,
  type TableReader,
  text,
} from "../syntax/schema.ts";
import type { TomlEntry, TomlTable } from "../syntax/toml.ts";
import type { GroupConfig, QuorumMode, ResourceConfig } from "../types.ts";
import { checkDataNode, type VolumeSet } from "../sections/volumes.ts";
import { checkConstraint, checkEverywhere, withInstances } from "./everywhere.ts";
import { type CheckSet, readGroupChecks } from "./checks.ts";
import { DEFAULT_FAILURE_TIMEOUT, failback, failureTimeout } from "../values/failback.ts";
import { withPrimaryGroups } from "./primary_groups.ts";
import { checkMigration, checkStateVolumes } from "./vm_resource.ts";
import { checkComposeFiles } from "./compose_resource.ts";
import { readComparison } from "./compare.ts";
import { readEndpoints } from "./endpoint.ts";
import { checkHealthAddresses } from "./health.ts";
import { withZonedIds } from "./link_local.ts";
import type { ProviderSet } from "../sections/providers.ts";
import { checkProvided } from "./provided_addresses.ts";
import { checkStorageOrder } from "./storage_order.ts";
import { withSharedRoutes } from "./route_resource.ts";
import { readRehearsal } from "./rehearsal.ts";

/** The other parts of the configuration, against which groups are validated. */
export interface GroupContext {
  readonly nodes: NodeSet;
  readonly volumes: VolumeSet;
  readonly checks: CheckSet;
  readonly providers: ProviderSet;
  readonly claims: Claims;
  readonly problems: Problems;
  /** The default ping targets, for groups that specify none. */
  readonly ping: readonly string[];
  /** Whether `[cluster]` has a `watchdog` key, even an invalid one. */
  readonly hasWatchdog: boolean;
  /** Undefined: `[cluster]` has errors. */
  readonly quorum: QuorumMode | undefined;
}

/** Reads all groups and checks them against nodes, volumes and each other. */
export function readGroups(groups: TomlTable | undefined, context: GroupContext): GroupConfig[] {
  const good: GroupConfig[] = [];
  const constraints: WrittenConstraint[] = [];
  const everywhere = new Set<string>();
  for (const [name, entry] of groups?.entries ?? []) {
    const group = readGroup(name, entry, context, constraints, everywhere);
    if (group === undefined) continue;
    good.push(group);
    checkPingTargets(group, entry, context);
  }
  for (const [name, { at }] of context.volumes.declared) {
    if (context.claims.owner(`volume ${name}`) === undefined) {
      context.problems.warning(
        at,
        `no group contains this volume, so it is never served; add "volume:${name}" to a group`,
      );
    }
  }
  const allowed = constraints.filter((constraint) =>
    checkConstraint(constraint, everywhere, context.problems)
  );
  const constrained = applyConstraints(
    good,
    [...groups?.entries.keys() ?? []],
    allowed,
    context.problems,
  );
  return withPrimaryGroups(
    withInstances(withSharedRoutes(withZonedIds(constrained)), everywhere),
    (volume) => context.volumes.declared.get(volume)!.shared!,
  );
}

function checkPingTargets(group: GroupConfig, { at }: TomlEntry, { problems }: GroupContext): void {
  for (const each of group.resources) {
    if (each.kind !== "ip" || !group.ping.includes(each.address)) continue;
    problems.warning(
      at,
      `the ping target ${each.address} is this group's own virtual IP address, which its active ` +
        "node reaches even without a network; ping the gateway instead",
    );
  }
}

function readGroup(
  name: string,
  entry: TomlEntry,
  context: GroupContext,
  constraints: WrittenConstraint[],
  everywhere: Set<string>,
): GroupConfig | undefined {
  const { problems } = context;
  checkPlainName(name, entry.at, problems);
  const body = table(entry.value, problems);
  if (body === undefined) return undefined;
  return readTable(body, problems, (reader) => {
    const prefer = reader.optional("prefer", array(placed(text), 0, "node names"))?.value ?? [];
    const back = reader.optional("failback", failback);
    const forget = reader.optional("failure_timeout", failureTimeout);
    const ping = reader.optional("ping", pingTargets);
    constraints.push(...readConstraints(name, reader));
    const reactions = readReactions(reader, context);
    const one = resource({
      group: name,
      volumes: context.volumes.declared,
      nodes: context.nodes,
      providers: context.providers,
      claims: context.claims,
      problems,
      before: [],
      mounted: [],
    });
    const resources = reader.required("resources", array(one, 1, "resources"), `["volume:data"]`);
    const served = readEndpoints(reader, resources?.value ?? []);
    const comparison = readComparison(reader, resources?.value ?? []);
    const rehearsal = readRehearsal(reader, resources?.value, context.volumes.volumes);
    const able = findCandidates(resources?.value ?? [], context);
    if (resources !== undefined && able.length === 0) noCandidate(resources, context);
    const nodes = reader.optional("nodes", array(placed(text), 1, "node names"));
    const candidates = nodes ? restrict(able, nodes, resources?.value ?? [], context) : able;
    if (reader.optional("everywhere", boolean)?.value) everywhere.add(name);
    const checks = readGroupChecks(reader, candidates, context.checks, problems);
    const fence = reader.optional("requires_fence", boolean);
    if (fence?.value) checkFences(fence, candidates, context);
    checkNodeList(prefer, resources === undefined ? undefined : able, context);
    checkPreferred(prefer, able, candidates, problems);
    const origin = readOrigin(reader, resources && candidates, problems);
    if (resources === undefined) return undefined;
    checkResources(resources, candidates, context);
    const group: GroupConfig = {
      name,
      prefer: prefer.map((field) => field.value),
      failback: back?.value ?? "never",
      failureTimeout: forget?.value ?? DEFAULT_FAILURE_TIMEOUT,
      ...reactions,
      ...comparison,
      ...(fence?.value && { requiresFence: true as const }),
      ping: ping?.value ?? context.ping,
      resources: resources.value,
      candidates,
      ...served,
      ...rehearsal,
      ...origin,
      ...(checks.length > 0 && { checks }),
    };
    if (everywhere.has(name)) checkEverywhere(group, resources, reader, problems);
    return group;
  });
}

function checkResources(
  resources: Field<readonly ResourceConfig[]>,
  candidates: readonly string[],
  context: GroupContext,
): void {
  const { problems } = context;
  checkInterfaces(resources, candidates, problems);
  checkProvided(resources, candidates, context);
  checkMigration(resources, context.quorum, problems);
  checkStateVolumes(resources, context.volumes.volumes, problems);
  checkComposeFiles(resources, problems);
  checkStorageOrder(resources, problems);
  checkHealthAddresses(resources, problems);
}

function checkPreferred(
  prefer: readonly Field<string>[],
  able: readonly string[],
  candidates: readonly string[],
  problems: Problems,
): void {
  for (const { value, at } of prefer) {
    if (!able.includes(value) || candidates.includes(value)) continue;
    problems.error(
      at,
      `${value} is not listed in nodes; add it to nodes, or remove it from prefer`,
    );
  }
}

function readOrigin(
  reader: TableReader,
  candidates: readonly string[] | undefined,
  problems: Problems,
): Pick<GroupConfig, "origin"> {
  const origin = reader.optional("origin", text);
  if (origin === undefined) return {};
  if (candidates?.length && !candidates.includes(origin.value)) {
    problems.error(
      origin.at,
      `${origin.value} cannot run this group; name the one of ${candidates.join(", ")} that ` +
        "runs the services now, or remove origin if the cluster already has them",
    );
  }
  return { origin: origin.value };
}

/** Defaults are left out, because they would change the hash of existing files. */
function readReactions(
  reader: TableReader,
  { hasWatchdog, problems }: GroupContext,
): Pick<GroupConfig, "onStopFailure" | "onNetworkLoss"> {
  const stopFailure = reader.optional("on_stop_failure", choice(["block", "self-fence"]));
  if (stopFailure?.value === "self-fence" && !hasWatchdog) {
    const fix = 'add watchdog = "/dev/watchdog0" to [cluster]';
    problems.error(stopFailure.at, `self-fencing requires a watchdog to reset the node; ${fix}`);
  }
  const loss = reader.optional("on_network_loss", choice(["move", "report", "ignore"]))?.value;
  return {
    ...(stopFailure?.value === "self-fence" && { onStopFailure: stopFailure.value }),
    ...(loss !== undefined && loss !== "move" && { onNetworkLoss: loss }),
  };
}

function checkFences(
  { at }: Field<boolean>,
  candidates: readonly string[],
  { quorum, nodes, problems }: GroupContext,
): void {
  if (quorum !== undefined && quorum !== "majority") {
    return problems.error(at, `this key applies only to quorum = "majority"; remove it`);
  }
  for (const node of candidates.filter((name) => !nodes.fences.has(name))) {
    problems.error(
      at,
      `${node} can run the group but cannot be fenced; add fence to [nodes.${node}]`,
    );
  }
}

/** Returns the data nodes that have a replica of every volume of the group, in file order. */
function findCandidates(resources: readonly ResourceConfig[], context: GroupContext): string[] {
  const { nodes, volumes } = context;
  const replicas = resources
    .filter((item) => item.kind === "volume")
    .map((item) => volumes.declared.get(item.volume)?.replicaNodes ?? []);
  return [...nodes.declared]
    .filter(([name, node]) => !node.witness && replicas.every((set) => set.includes(name)))
    .map(([name]) => name);
}

/**
 * Reports that no node can run the group, unless the cause has its own error: a volume without
 * replicas, or a cluster without data nodes.
 */
function noCandidate(resources: Field<readonly ResourceConfig[]>, context: GroupContext): void {
  const names = resources.value.flatMap((item) => item.kind === "volume" ? [item.volume] : []);
  const replicas = names.map((name) => context.volumes.declared.get(name)?.replicaNodes ?? []);
  if (names.length === 0 || replicas.some((nodes) => nodes.length === 0)) return;
  context.problems.error(
    resources.at,
    `no node has a replica of all of ${names.join(", ")}; put replicas of these volumes on the ` +
      "same node, or split the group",
  );
}

/** The nodes among `able` that the key `nodes` lists, in file order. */
function restrict(
  able: readonly string[],
  nodes: Field<readonly Field<string>[]>,
  resources: readonly ResourceConfig[],
  context: GroupContext,
): string[] {
  checkNodeList(nodes.value, able, context);
  const listed = able.filter((node) => nodes.value.some(({ value }) => value === node));
  const omitted = able.find((node) => !listed.includes(node));
  if (omitted !== undefined && resources.some(({ kind }) => kind === "volume")) {
    context.problems.error(
      nodes.at,
      `${omitted} stores the group's volumes and may be the only node with the newest data after ` +
        "a failure, so it must be able to run the group; add it to nodes, and use prefer instead",
    );
  }
  return listed;
}

function checkNodeList(
  listed: readonly Field<string>[],
  candidates: readonly string[] | undefined,
  context: GroupContext,
): void {
  const seen = new Map<string, Place>();
  for (const { value, at } of listed) {
    if (!checkDataNode(value, at, "run a group", context.nodes, context.problems)) continue;
    const before = seen.get(value);
    if (before !== undefined) {
      context.problems.error(at, `${value} is already listed in ${before.key}; remove one`);
    }
    seen.set(value, at);
    if (candidates !== undefined && candidates.length > 0 && !candidates.includes(value)) {
      context.problems.error(
        at,
        `${value} does not have a replica of every volume of the group; the nodes that can run ` +
          "the group are " +
          candidates.join(", "),
      );
    }
  }
}

/** Validates the groups that have `everywhere = true`, and replaces each with its instances. */
import type { Problems } from "../syntax/problem.ts";
import type { Field, TableReader } from "../syntax/schema.ts";
import { instanceName } from "../constraints/instances.ts";
import { KIND_TRAITS } from "../constraints/kind_traits.ts";
import type { GroupConfig, ResourceConfig } from "../types.ts";
import type { WrittenConstraint } from "./group_constraints.ts";
import { isBind } from "./bind_mounts.ts";
import { attachedVolumes } from "../constraints/shared.ts";

/** The name of an instance is part of file names, which have at most 255 bytes. */
const MAX_NAME_LENGTH = 128;
const NEVER_MOVES = "a group with everywhere = true never moves";

/** Reports the keys and resources that a group cannot have if it runs on several nodes at once. */
export function checkEverywhere(
  { name, candidates, checks = [] }: GroupConfig,
  { value: resources, at }: Field<readonly ResourceConfig[]>,
  reader: TableReader,
  problems: Problems,
): void {
  for (const key of ["prefer", "failback", "ping", "requires_fence", "origin"]) {
    reader.refused(key, `${NEVER_MOVES}; remove this key`);
  }
  reader.refused(
    "rehearsal",
    "a group with everywhere = true has no passive node; remove this key",
  );
  reader.refused("endpoint", "a group with everywhere = true has no address; remove this key");
  if (checks.some(({ weight }) => weight)) {
    reader.refused("checks", `${NEVER_MOVES}, so a weight has no effect; remove the weight`);
  }
  const shared = attachedVolumes({ resources });
  for (const { id, kind } of resources.filter((each) => isExclusive(each, shared))) {
    problems.error(
      at,
      `${id} must not be active on several nodes at once; move it to a group without ` +
        `everywhere = true${kind === "volume" ? ", or set shared = true on the volume" : ""}`,
    );
  }
  for (const { id } of resources.filter((each) => mountsByAgent(each, shared))) {
    problems.error(
      at,
      `${id} would mount a shared volume on several nodes without cluster locks; use a resource ` +
        'with kind = "mount" and type = "ocfs2" or "gfs2" instead',
    );
  }
  const long = candidates.find((node) => instanceName(name, node).length > MAX_NAME_LENGTH);
  if (long === undefined) return;
  reader.refused(
    "everywhere",
    `the name ${instanceName(name, long)} has more than ${MAX_NAME_LENGTH} characters; shorten it`,
  );
}

function isExclusive(resource: ResourceConfig, shared: readonly string[]): boolean {
  if (resource.kind !== "mount") return KIND_TRAITS[resource.kind].exclusive;
  return !isBind(resource) && !shared.includes(resource.volume ?? "");
}

/** Whether this is the resource agent Filesystem on the device of one of these volumes. */
function mountsByAgent(resource: ResourceConfig, shared: readonly string[]): boolean {
  if (resource.kind !== "ocf" || resource.agent !== "Filesystem") return false;
  const { device = "" } = resource.parameters;
  return shared.some((volume) =>
    device.endsWith(`/${volume}.dev`) || device.startsWith("/dev/nbd")
  );
}

/** Whether a constraint is allowed. Reports a colocation that involves one of these groups. */
export function checkConstraint(
  { group, key, value, at }: WrittenConstraint,
  everywhere: ReadonlySet<string>,
  problems: Problems,
): boolean {
  const spread = [group, value].find((name) => everywhere.has(name));
  if (key === "after" || spread === undefined) return true;
  problems.error(
    at,
    `${spread} has everywhere = true, so it cannot be part of a colocation constraint; use ` +
      `a check with instance = "${spread}", or the key nodes`,
  );
  return false;
}

/** Replaces the groups named in `everywhere` with their instances, also in every `after`. */
export function withInstances(
  groups: readonly GroupConfig[],
  everywhere: ReadonlySet<string>,
): GroupConfig[] {
  const nodesOf = new Map(groups.map(({ name, candidates }) => [name, candidates]));
  return groups.flatMap((group): GroupConfig[] =>
    !everywhere.has(group.name) ? [group] : group.candidates.map((node) => (
      { ...group, name: instanceName(group.name, node), candidates: [node], prefer: [], ping: [] }
    ))
  ).map(({ after: written = [], ...group }) => {
    const after = written.flatMap((name) =>
      !everywhere.has(name) ? [name] : nodesOf.get(name)!
        .filter((node) => group.candidates.includes(node)).map((node) => instanceName(name, node))
    );
    return after.length === 0 ? group : { ...group, after };
  });
}

/** Decides which resources of a group can run in the sandbox of a rehearsal. */
import { endpointsOf } from "../endpoint_types.ts";
import type { GroupConfig, ResourceConfig, VolumeConfig } from "../types.ts";
import { KIND_TRAITS, mountPointOf, providesStorage, runsPrograms } from "./kind_traits.ts";

/** The data on which a group is rehearsed. */
export type RehearsalSource = "snapshot" | "backup";

/** A resource, a health check or the endpoint that a rehearsal does not test. */
export interface Omission {
  readonly id: string;
  readonly reason: string;
}

/** What a rehearsal does. */
export interface RehearsalPlan extends Pick<GroupConfig, "endpoint"> {
  /** The resources to start, in order. A mount with a `volume` shows the copy of that volume. */
  readonly steps: readonly { readonly resource: ResourceConfig; readonly volume?: string }[];
  readonly volumes: readonly string[];
  readonly omitted: readonly Omission[];
}

/** Well-known units, scripts and programs that need the kernel, a device or another machine. */
const OUTSIDE = new RegExp(
  "^(nfs(server|notify)?|exportfs|iscsi\\w*|nvmet|target|rtslib|lvm|(systemd-)?crypt(setup|disks)?|" +
    "raid1|mdraid|zfs|drbd\\w*|docker|podman|containerd|lxc|libvirtd|virtualdomain|xen|qemu|" +
    "openvpn|nbdfuse|nbd-client|losetup|aws\\w*|gcp|azure|mailto)($|[-@.])",
  "i",
);

/** `providers` are the resources of other groups that always start first on the same node. */
export function planRehearsal(
  group: Pick<GroupConfig, "resources" | "rehearsal" | "endpoint">,
  providers: readonly ResourceConfig[] = [],
): RehearsalPlan {
  const { resources, rehearsal: { skip = [], mounts = {} } = {} } = group;
  const volumeOf = (each: ResourceConfig) =>
    each.kind === "mount" && each.volume || mounts[mountPointOf(each) ?? ""];
  const mounted = resources.map(volumeOf);
  const [steps, omitted]: [RehearsalPlan["steps"][number][], Omission[]] = [[], []];
  let missing: string | undefined;
  for (const resource of [...providers, ...resources]) {
    const [{ id, kind }, volume] = [resource, volumeOf(resource)];
    if (resource.kind === "volume" && mounted.includes(resource.volume)) {
      const reason = "the sandbox has a snapshot in place of the volume";
      if (resource.healthCheck) omitted.push({ id: `health of ${id}`, reason });
      continue;
    }
    const isNetwork = KIND_TRAITS[kind].provides === "network";
    const reason = skip.includes(id)
      ? "it is listed in skip"
      : missing !== undefined && !isNetwork
      ? `it starts after ${missing}`
      : volume === undefined && whyNotIsolated(resource);
    if (reason) {
      omitted.push({ id, reason });
      if (!isNetwork && !skip.includes(id)) missing ??= id;
    } else if (resource.kind === "ip") {
      const { provider, mac: _, ...local } = resource;
      if (provider) omitted.push({ id, reason: "its provider is outside the sandbox" });
      steps.push({ resource: { ...local, probe: false } });
    } else steps.push({ resource, ...(volume && { volume }) });
  }
  const volumes = [...new Set(steps.flatMap((it) => it.volume ?? []))];
  return withTests({ steps, omitted, volumes }, group);
}

/** Adds the endpoint to the plan, and leaves out the tests that could fail only because of the sandbox. */
function withTests(
  plan: RehearsalPlan,
  { resources, endpoint }: Pick<GroupConfig, "resources" | "endpoint">,
): RehearsalPlan {
  const omitted = [...plan.omitted];
  const absent = resources.find((it) => runsPrograms(it) && omitted.some(({ id }) => id === it.id));
  const isInside = (address: string | undefined) =>
    address === undefined || /^(127\.|::1$)/.test(address) ||
    plan.steps.some(({ resource: it }) => it.kind === "ip" && it.address === address);
  const canTest = (id: string, addresses: readonly (string | undefined)[]) => {
    if (!absent && addresses.every(isInside)) return true;
    const reason = absent ? `it may need ${absent.id}` : "its address is outside the sandbox";
    omitted.push({ id, reason });
    return false;
  };
  const steps = plan.steps.map((step) => {
    const { healthCheck: test, ...resource } = step.resource;
    const addresses = test && "url" in test ? [test.address] : [];
    return !test || canTest(`health of ${resource.id}`, addresses) ? step : { ...step, resource };
  });
  const addresses = endpointsOf(endpoint).map(({ address }) => address);
  return {
    ...plan,
    steps,
    omitted,
    ...(endpoint && canTest("endpoint", addresses) && { endpoint }),
  };
}

function whyNotIsolated(resource: ResourceConfig): string | null {
  if (resource.kind === "mount" && /(^|,)r?bind(,|$)/.test(resource.options ?? "")) return null;
  if (mountPointOf(resource) !== undefined) return "its device is not known to be a volume";
  const named = (path = "") =>
    OUTSIDE.test(path.split("/").at(-1)!) ? "it needs the kernel, a device or the network" : null;
  switch (resource.kind) {
    case "volume":
      return "it belongs to another group, or the group does not mount it directly";
    case "attachment":
      return "it is a shared volume";
    case "external":
      return "its provider is outside the sandbox";
    case "container":
    case "compose":
      return "containers cannot run in the sandbox";
    case "vm":
      return "virtual machines cannot run in the sandbox";
    case "systemd":
      return named(resource.unit);
    case "ocf":
      return named(resource.agent);
    case "lsb":
    case "heartbeat":
      return named(resource.script);
    case "process":
      return named(resource.command[0]);
    case "command":
      return named(resource.start[0]);
    case "mount":
    case "ip":
    case "route":
      return null;
  }
}

/** Returns why the configuration rules out this rehearsal, or null. */
export function whyNoRehearsal(
  plan: RehearsalPlan,
  source: RehearsalSource,
  volumes: readonly VolumeConfig[],
): string | null {
  if (!plan.steps.some(({ resource }) => runsPrograms(resource) && !providesStorage(resource))) {
    const reasons = plan.omitted.map(({ id, reason }) => `${id}: ${reason}`).join("; ");
    return `it has no service that can be isolated${reasons && ` (${reasons})`}`;
  }
  if (source === "backup" && plan.volumes.length === 0) return "it mounts no volume";
  for (const { name, snapshots, backup } of volumes) {
    if (!plan.volumes.includes(name)) continue;
    if (!snapshots) return `volume ${name} has no snapshot store; add store to its replicas`;
    if (source === "backup" && !backup) return `there is no table [volumes.${name}.backup]`;
  }
  return null;
}

/** The properties of each kind of resource on which code outside its implementation depends. */
import type { ResourceConfig } from "../resource_types.ts";

type Kind = ResourceConfig["kind"];

interface KindTraits {
  /** What the resource provides to its group. */
  readonly provides: "volume" | "mount" | "network" | "guest" | "service";
  /** Whether only one node may have it at a time. Bind mounts and mounts of shared volumes are exempt. */
  readonly exclusive: boolean;
}

/** A new kind of resource does not compile until it has an entry here. */
export const KIND_TRAITS: Readonly<Record<Kind, KindTraits>> = {
  volume: { provides: "volume", exclusive: true },
  attachment: { provides: "volume", exclusive: false },
  mount: { provides: "mount", exclusive: true },
  ip: { provides: "network", exclusive: true },
  external: { provides: "network", exclusive: true },
  route: { provides: "network", exclusive: false },
  vm: { provides: "guest", exclusive: true },
  process: { provides: "service", exclusive: false },
  command: { provides: "service", exclusive: false },
  systemd: { provides: "service", exclusive: false },
  lsb: { provides: "service", exclusive: false },
  heartbeat: { provides: "service", exclusive: false },
  ocf: { provides: "service", exclusive: false },
  container: { provides: "service", exclusive: false },
  compose: { provides: "service", exclusive: false },
};

/** Whether resources of this kind provide a volume's export and device, which the agent serves. */
export function providesVolume(kind: Kind): boolean {
  return KIND_TRAITS[kind].provides === "volume";
}

/** Whether a resource starts processes, which the guard must freeze and kill. */
export function runsPrograms({ kind }: Pick<ResourceConfig, "kind">): boolean {
  const { provides } = KIND_TRAITS[kind];
  return provides === "service" || provides === "guest";
}

/** Whether a resource is known to provide a device or files to the resources after it. */
export function providesStorage(resource: ResourceConfig): boolean {
  if (resource.kind === "systemd") return resource.unit.endsWith(".mount");
  if (resource.kind === "ocf") return resource.agent === "Filesystem";
  if (resource.kind === "heartbeat") return resource.script === "Filesystem";
  return resource.kind === "mount" || providesVolume(resource.kind);
}

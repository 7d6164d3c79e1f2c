/** Digests by which nodes with different configuration files recognize the same resource. */
import { createHash } from "node:crypto";
import { providesVolume } from "../config/constraints/kind_traits.ts";
import type { Config, ResourceConfig } from "../config/types.ts";
import type { Layout } from "./config_hints.ts";

/** Caches the layout of each configuration, which is immutable, because every grant needs it. */
const LAYOUTS = new WeakMap<Config, Layout>();

/** The resources of each group of a configuration. */
export function layoutOf(config: Config): Layout {
  let layout = LAYOUTS.get(config);
  if (layout === undefined) {
    const groups = config.groups.map(({ name, resources }) => [name, resources.flatMap(digestsOf)]);
    LAYOUTS.set(config, layout = Object.fromEntries(groups) as Layout);
  }
  return layout;
}

/** The digests of all resources except volumes, which the records of their groups protect. */
export function serviceDigests(resources: readonly ResourceConfig[]): string[] {
  return resources.filter(({ kind }) => !providesVolume(kind)).flatMap(digestsOf);
}

/**
 * A link-local address also gets a digest without its interface, because a configuration that uses
 * the address only once identifies it that way.
 */
function digestsOf(resource: ResourceConfig): string[] {
  if (resource.kind !== "ip" || !resource.id.includes("%")) return [digestOf(resource)];
  return [resource, { ...resource, id: `ip:${resource.address}` }].map(digestOf);
}

/**
 * Returns the digest of a resource. It must not change, because other releases compare it with
 * their own.
 */
export function digestOf(resource: ResourceConfig): string {
  return createHash("sha256").update(identityOf(resource)).digest("hex").slice(0, 8);
}

/**
 * Returns the string that identifies a resource across configurations. It omits the prefix length
 * of an address and the resource kind of a service.
 */
export function identityOf({ kind, id }: ResourceConfig): string {
  const name = id.slice(id.indexOf(":") + 1);
  if (kind === "ip" || kind === "external") return `ip:${name.split("/")[0]}`;
  return kind === "mount" || providesVolume(kind) ? id : `service:${name}`;
}

/** Finds the resources that must stop for the retry of a group, although they have not failed. */
import { isInstance } from "../../config/constraints/instances.ts";
import { providesStorage } from "../../config/constraints/kind_traits.ts";
import type { GroupConfig } from "../../config/types.ts";
import { isHeld } from "../mount/mount_hold.ts";
import type { GroupContext } from "./group_ports.ts";

/**
 * Returns the index of the first such resource, or Infinity. `volume fsck` and `volume format` wait
 * until their volume is unmounted. An instance keeps only its storage, because its routes and other
 * services would attract clients that the instances on other nodes could serve.
 */
export function firstToRetry(
  { name, resources }: GroupConfig,
  { runtimeDir }: GroupContext,
): number {
  const held = resources.findIndex((each) =>
    each.kind === "mount" && each.volume !== undefined && runtimeDir !== undefined &&
    isHeld(runtimeDir, each.volume)
  );
  if (held >= 0) return held;
  return isInstance(name) ? resources.findLastIndex(providesStorage) + 1 : Infinity;
}

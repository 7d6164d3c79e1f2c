/** Runs the rows of the table of host checks for single resources, and returns their messages. */
import type { ResourceConfig } from "../../src/config/types.ts";
import { runChecks, textsOf } from "../../src/resource/host/host_check.ts";
import { testPrerequisites } from "../../src/resource/host/prerequisites.ts";
import { resourceChecks, type Surroundings } from "../../src/resource/host/resource_checks.ts";

/** What `bascule check` reports about a resource. */
export async function findingsOf(
  resource: ResourceConfig,
  before: readonly ResourceConfig[] = [],
  node = "",
  config?: Surroundings["config"],
): Promise<string[]> {
  const known = { config, about: () => "", isInBackground: true };
  const results = runChecks(resourceChecks(resource, before, node, known), "command");
  return textsOf(await Array.fromAsync(results), "fault", "unknown");
}

/** Why a start of the resources would be refused, or null. */
export async function missingPrerequisite(
  ...[resources, node, known]: Parameters<typeof testPrerequisites>
): Promise<string | null> {
  return (await testPrerequisites(resources, node, { isInBackground: true, ...known }))?.text ??
    null;
}

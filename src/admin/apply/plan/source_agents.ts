/** Keeps `IPsrcaddr` out of clusters that do not have it yet. */
import { isSourceAgent, SOURCE_AGENT_HAZARD } from "../../../config/groups/ocf_resource.ts";
import type { Config } from "../../../config/types.ts";
import { formerTargets, isRecovery } from "./review.ts";
import type { Situation } from "./situation.ts";

/** One sentence for each new use. */
export function newSourceAgents(situation: Situation): string[] {
  const used = sourceAgentsOf(situation.config);
  if (used.length === 0 || isRecovery(situation)) return [];
  const known = formerTargets(situation)?.flatMap(({ config }) => sourceAgentsOf(config)) ?? used;
  return used.filter((id) => !known.includes(id))
    .map((id) => `${id} cannot be added. ${SOURCE_AGENT_HAZARD}`);
}

function sourceAgentsOf({ groups }: Config): string[] {
  return groups.flatMap(({ resources }) => resources.filter(isSourceAgent).map(({ id }) => id));
}

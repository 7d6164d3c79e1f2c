/** Keeps `IPsrcaddr` out of clusters that do not have it yet. */
import { isSourceAgent, SOURCE_AGENT_HAZARD } from "../../../config/groups/ocf_resource.ts";
import { parseConfig } from "../../../config/parse.ts";
import type { Config } from "../../../config/types.ts";
import { isReturn } from "./preparation.ts";
import type { Situation } from "./situation.ts";

/** One sentence for each new use. A return or a restore repairs a cluster, and is never refused. */
export function newSourceAgents(situation: Situation): string[] {
  const { config, choices, isWayBack } = situation;
  const used = sourceAgentsOf(config);
  if (used.length === 0 || choices.restore || isWayBack || isReturn(situation)) return [];
  const former = formerConfigs(situation);
  // A stopped cluster that was set up by hand has no record of its configuration.
  if (former.length === 0 && situation.hosts.some((it) => it.hasVoted && !it.wasUndone)) return [];
  const known = former.flatMap(sourceAgentsOf);
  return used.filter((id) => !known.includes(id))
    .map((id) => `${id} cannot be added. ${SOURCE_AGENT_HAZARD}`);
}

function sourceAgentsOf({ groups }: Config): string[] {
  return groups.flatMap(({ resources }) => resources.filter(isSourceAgent).map(({ id }) => id));
}

/** A resource that moves to another group is missing from the stage in between. */
function formerConfigs({ config, running, beforeStages, revisions }: Situation): Config[] {
  const text = revisions.find(({ isApplied }) => isApplied)?.text;
  const latest = running ?? (text && parseConfig(text, config.file, config.paths).config);
  return [latest, beforeStages?.config].flatMap((each) => each || []);
}

/**
 * Every rule of the event log with its explanation, as `bascule explain` and the manual show
 * it. An event can be logged only under one of these rules.
 *
 * @module
 */
import { AGENT_RULES, GUARD_RULES, WATCHDOG_RULES } from "./agent_rules.ts";
import type { Explanation } from "./explanation.ts";
import { DECISION_RULES, LIFECYCLE_RULES, RESOURCE_RULES } from "./group_rules.ts";
import { LINK_RULES, VOTER_RULES } from "./node_rules.ts";
import { POWER_RULES } from "./power_rules.ts";
import { SNAPSHOT_RULES } from "./snapshot_rules.ts";
import { CLIENT_RULES, DISK_RULES, REPLICA_RULES } from "./volume_rules.ts";
import { ATTACHMENT_RULES } from "./attachment_rules.ts";

/** The rules by subject, in the order of the manual. */
export const CHAPTERS = {
  "Decisions about groups": DECISION_RULES,
  "Groups on a node": LIFECYCLE_RULES,
  "Resources": RESOURCE_RULES,
  "Nodes and links": LINK_RULES,
  "Voters and configuration": VOTER_RULES,
  "Replicas": REPLICA_RULES,
  "Disks": DISK_RULES,
  "Snapshots and backups": SNAPSHOT_RULES,
  "Clients of volumes": CLIENT_RULES,
  "Shared volumes": ATTACHMENT_RULES,
  "Agents": AGENT_RULES,
  "Guards": GUARD_RULES,
  "Watchdogs": WATCHDOG_RULES,
  "Power": POWER_RULES,
} as const;

type Chapter = typeof CHAPTERS[keyof typeof CHAPTERS];

/** The name of a rule. */
export type Rule = Chapter extends infer Each ? Each extends unknown ? keyof Each & string : never
  : never;

/** The explanation of every event rule, keyed by the name of the rule. */
export const RULES: ReadonlyMap<string, Explanation> = new Map(
  Object.values(CHAPTERS).flatMap((chapter) => Object.entries<Explanation>(chapter)),
);

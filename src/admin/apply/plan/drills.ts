/** Plans the drills with which a run tests the groups that it creates, and decides whether they may begin. */
import { listed } from "../../../base/format.ts";
import { constraintsOf } from "../../../config/constraints/constraints.ts";
import { isInstance } from "../../../config/constraints/instances.ts";
import { isPrimaryGroup } from "../../../config/constraints/shared.ts";
import type { Config, GroupConfig } from "../../../config/types.ts";
import { hasTrait } from "../../../explanations/problem_codes.ts";
import { MISSING } from "../../../resource/comparison/inventory.ts";
import { subjectsOf } from "../../../resource/comparison/subjects.ts";
import { isSoftware } from "../../../status/comparison/types.ts";
import { evidenceDigest } from "../../../status/evidence/records.ts";
import { drillBlockers } from "../../../status/health/drill_checks.ts";
import { partialTestOf } from "../../../status/health/evidence_lines.ts";
import { reportedHealth } from "../../../status/health/health.ts";
import type { GroupStatus, StatusDocument } from "../../../status/types.ts";
import { awaitsReference } from "../../drill/confirmation.ts";
import type { DrillStep, Outlook, Plan } from "../steps.ts";
import { withDependentUnits } from "./interruptions.ts";
import { type Situation, step } from "./situation.ts";

/** Why a drill cannot begin now. */
export interface Hindrance {
  readonly reason: string;
  /** Set if waiting would not help. */
  readonly isFinal?: true;
}

/** The groups that this run creates, or that an unfinished run has created. */
export function createdGroups({ config, hosts, statuses }: Situation, isSetUp: boolean): string[] {
  const isNew = (name: string) =>
    statuses.length === 0
      ? isSetUp
      : statuses.every(({ groups }) => groups.every((each) => each.name !== name));
  // A node that was lost during a run keeps its record, although the others have finished.
  const isUnfinished = (name: string) => hosts.every((it) => it.pending?.created?.includes(name));
  return config.groups.map(({ name }) => name).filter((name) => isNew(name) || isUnfinished(name));
}

/** Adds the drills to a plan, and the evidence about each failover to its outlook. */
export function withDrills(situation: Situation, plan: Plan): Plan {
  const { config, choices } = situation;
  const isWanted = choices.drills && choices.provenance?.undoes === undefined;
  const created = isWanted ? createdGroups(situation, plan.pending.isSetUp === true) : [];
  const notes = [...plan.notes];
  const drills: DrillStep[] = [];
  for (const { group: name, failsOverTo } of plan.outlook) {
    if (!created.includes(name) || failsOverTo === null) continue;
    // The move of a shared volume's Primary pauses the groups that attach it.
    if (isInstance(name) || isPrimaryGroup(name)) continue;
    const others = affectedGroups(config, name);
    if (others.length > 0) {
      notes.push(`Group ${name} gets no drill, because that would interrupt ${listed(others)}`);
      continue;
    }
    const resources = groupOf(config, name)!.resources.map(({ id }) => id);
    const work = { action: "drill", group: name } as const;
    const drill = step(choices.self, work, [{ group: name, resources }]);
    drills.push({ ...withDependentUnits(situation, drill), ...work });
  }
  const outlook = plan.outlook.map((each) => withEvidence(situation, each));
  return { ...plan, notes, outlook, ...(drills.length > 0 && { drills }) };
}

function groupOf(config: Config | undefined, name: string): GroupConfig | undefined {
  return config?.groups.find((each) => each.name === name);
}

/** The groups that are placed together with a group, or that depend on it. */
function affectedGroups({ groups }: Config, name: string): string[] {
  const { placed } = constraintsOf(groups, name);
  return groups.filter((each) => placed.includes(each.name) || each.after?.includes(name))
    .map((each) => each.name).filter((each) => each !== name);
}

function withEvidence(situation: Situation, outlook: Outlook): Outlook {
  const { config, running, status } = situation;
  const { group, failsOverTo } = outlook;
  if (failsOverTo === null) return outlook;
  const before = groupOf(running, group);
  const after = groupOf(config, group)!;
  const isKept = before !== undefined && evidenceDigest(before) === evidenceDigest(after);
  const known = statusAbout(situation, failsOverTo)?.groups.find(({ name }) => name === group);
  const { at, mismatch } = known?.evidence?.find(({ node }) => node === failsOverTo) ?? {};
  if (!isKept || at === undefined || mismatch !== undefined) return { ...outlook, untested: true };
  const onlyTested = partialTestOf(known!, failsOverTo);
  const { doubt } = reportedHealth(status!).failover.find((each) => each.group === group) ?? {};
  return {
    ...outlook,
    ...(doubt && { doubt }),
    servedAt: at,
    ...(after.endpoint === undefined && { onlyStarted: true }),
    ...(onlyTested && { onlyTested }),
  };
}

/**
 * The status that has the evidence of the present machine of a node. The other agents keep the evidence
 * of a machine that has been replaced, until the agent of its successor has started.
 */
function statusAbout(situation: Situation, node: string): StatusDocument | undefined {
  const host = situation.host(node);
  return host?.status ?? (host?.hasVoted ? situation.status : undefined);
}

/** Returns null if the drill of a new group may begin. */
export function hindranceOf(
  config: Config,
  status: StatusDocument,
  name: string,
): Hindrance | null {
  const group = status.groups.find((each) => each.name === name);
  if (group === undefined) return { reason: `${status.node} does not know the group` };
  const lasting = differentVersion(status, name) ?? doubtAboutData(status, group);
  if (lasting !== undefined) return { reason: lasting, isFinal: true };
  const { candidates } = groupOf(config, name)!;
  const { evidence = [] } = group;
  const [blocker] = drillBlockers(status, group);
  if (blocker !== undefined) return { reason: blocker };
  const silent = candidates.find((node) => evidence.every((each) => each.node !== node));
  if (silent !== undefined) {
    return { reason: `${silent} has not reported the tests of its services` };
  }
  if (awaitsReference(group)) {
    return { reason: `no other node has got an answer from its endpoint on ${group.owner}` };
  }
  if (subjectsOf(config).every((each) => each.group !== name)) return null;
  const { nodes = [], gaps = [] } = status.comparison?.find((each) => each.group === name) ?? {};
  const reason = "the versions of its services have not been compared";
  if (gaps.length > 0) return { reason: `${reason}: ${gaps[0]!.reason}`, isFinal: true };
  return candidates.every((node) => nodes.includes(node)) ? null : { reason };
}

/** A newer version may convert the data, after which the older one could no longer read them. */
function differentVersion({ comparison = [] }: StatusDocument, name: string): string | undefined {
  const found = comparison.find(({ group }) => group === name)?.differences.find((each) => {
    const versions = each.sides.map(({ value }) => value).filter((value) => value !== MISSING);
    return isSoftware(each) && new Set(versions).size > 1;
  });
  return found && `the nodes have different versions of ${found.name}`;
}

function doubtAboutData(status: StatusDocument, group: GroupStatus): string | undefined {
  const found = reportedHealth(status).problems.find(({ code, subject: { kind, name } }) =>
    hasTrait(code, "data-doubt") &&
    (kind === "volume"
      ? group.resources.some(({ id }) => id === `volume:${name}` || id === `attachment:${name}`)
      : name === group.name)
  );
  return found && `its data are in doubt. ${found.summary.replace(/\.$/, "")}`;
}

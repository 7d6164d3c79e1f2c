/** Applies a configuration to the groups of a status document, for the forecast of a push. */
import { constraintsOf } from "../../config/constraints/constraints.ts";
import type { Config, GroupConfig } from "../../config/types.ts";
import type { CandidateStatus, GroupStatus, StatusDocument } from "../types.ts";

/** The objections that the new configuration may remove. They are determined again. */
const CONFIGURED = ["replica", "check-failed", "check-pending", "constraint", "old-file"];

/** Returns the groups of the configuration, on the nodes that run them now. */
export function pushedGroups(document: StatusDocument, { groups }: Config): GroupStatus[] {
  return groups.map((group) => {
    const { name } = group;
    const { ties: _ties, ...present }: GroupStatus = document.groups.find((it) =>
      it.name === name
    ) ??
      { name, owner: null, state: "stopped", resources: [] };
    const { placed, partners, rivals } = constraintsOf(groups, name);
    const mustLeave = present.owner !== null && !group.candidates.includes(present.owner);
    return {
      ...present,
      ...(mustLeave && present.state === "running" && { state: "stopping" }),
      ...(placed.length > 1 && { ties: { placed, partners, rivals } }),
      // A push waits for the volumes that it adds, so only the present ones can be in the way.
      resources: present.resources.filter(({ id }) => group.resources.some((it) => it.id === id)),
      candidates: group.candidates.map((node) => candidateOf(document, group, present, node)),
    };
  });
}

function candidateOf(
  { nodes }: StatusDocument,
  group: GroupConfig,
  { candidates = [] }: GroupStatus,
  node: string,
): CandidateStatus {
  const present = candidates.find((each) => each.node === node);
  if (present?.objection && !CONFIGURED.includes(present.objection.code)) return present;
  const of = group.ping.length;
  const able = { node, against: null, reaches: present?.of === of ? present.reaches : null, of };
  const { state, unfit, checks = {} } = nodes.find(({ name }) => name === node) ?? {};
  if (state === "standby") {
    return { ...able, against: "is in standby mode", objection: { code: "standby" } };
  }
  if (unfit) {
    return { ...able, against: `cannot run any group (${unfit})`, objection: { code: "unfit" } };
  }
  const { name: check } =
    group.checks?.find(({ name, weight }) => weight === undefined && checks[name] === false) ?? {};
  return check === undefined ? able : {
    ...able,
    against: `fails the required check ${check}`,
    objection: { code: "check-failed", check },
  };
}

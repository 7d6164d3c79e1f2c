/** The problems of virtual machines whose state would not survive a restart or a failover. */
import type { Problem } from "../health_types.ts";
import type { GroupStatus } from "../types.ts";
import { manual, problem, remedy } from "./problem.ts";
import type { Report, Survey } from "./survey.ts";

/** The report of the state that a failover would leave behind, if the group has another node. */
export function leftBehind(survey: Survey, { name, candidates }: GroupStatus): Report | undefined {
  return candidates?.length === 1 ? undefined : survey.reports("guest-state-local", name)[0];
}

/** Returns the problems of a group's virtual machines. */
export function guestProblems(survey: Survey, group: GroupStatus): Problem[] {
  const local = leftBehind(survey, group);
  return [
    ...survey.reports("guest-data-at-risk", group.name).map(atRisk),
    ...(local === undefined ? [] : [unreplicated(local)]),
  ];
}

function atRisk({ name, node, detail, cause, values: [id] = [] }: Report): Problem {
  const ofDisks = [
    remedy(
      "After an external libvirt snapshot, merge the overlay, which suspends the guest briefly",
      manual(node, 'Run "virsh blockcommit DOMAIN DISK --active --wait"'),
      // QEMU 7.2 fails an assertion if a write of the guest is in flight during the pivot.
      manual(
        node,
        'Run "virsh suspend DOMAIN; virsh blockjob DOMAIN DISK --pivot; virsh resume DOMAIN"',
      ),
    ),
    remedy(
      "After another change with virsh, make it last",
      manual(node, 'Make the same change in the XML file, and run "bascule apply"'),
    ),
    remedy("If the XML file is right, apply it", manual(node, `Run "bascule restart ${name}"`)),
  ];
  const ofBlankState = [
    remedy("Boot the guest with its original state", manual(node, `Run "bascule restart ${name}"`)),
    remedy(
      "If the guest now depends on the new state, keep that state",
      manual(node, "Remove guests/DOMAIN/firmware.json from the agent's state directory"),
    ),
  ];
  return problem("guest-data-at-risk", "group", name, {
    at: `${node}:${id}`,
    summary: `Data of group ${name} is at risk on ${node}`,
    details: [detail],
    consequence: "After a restart or a failover, the guest may not find what it has written",
    remedies: cause === "guest-disks-differ"
      ? ofDisks
      : cause === "firmware-blank"
      ? ofBlankState
      : [
        remedy("Let the agent save the state", manual(node, "Repair the storage that has failed")),
      ],
  });
}

function unreplicated({ name, node, detail }: Report): Problem {
  return problem("guest-state-local", "group", name, {
    summary: `Only ${node} has ${detail}`,
    consequence: "On another node, the guest may fail to boot or to unlock its disks",
    remedies: [
      remedy("Replicate the state", manual(node, 'Follow the advice of "bascule check --host"')),
    ],
  });
}

/** The problems of the attachments of a shared volume. */
import type { Problem } from "../health_types.ts";
import type { VolumeStatus } from "../types.ts";
import { manual, problem, remedy } from "./problem.ts";
import { attachingGroups, type Survey } from "./survey.ts";

/** Returns nothing while the volume has no Primary, because the Primary's group reports that. */
export function attachmentProblems(survey: Survey, volume: VolumeStatus): Problem[] {
  const { name } = volume;
  const primary = volume.shared && survey.groupOf(volume);
  if (primary === undefined || !survey.isActive(primary)) return [];
  const users = attachingGroups(survey.document, primary).filter((group) => survey.isActive(group));
  const blocked = survey.reports("primary-blocked", name).find(({ node }) =>
    node === primary.owner
  );
  if (blocked) return [blockedPrimary(name, blocked.node, users.map((group) => group.name))];
  const repair = (node: string) => [remedy(
    "Restore the connection",
    manual(
      node,
      `Check the agent, and the route and the firewall to the replication address of ${primary.owner}`,
    ),
  )];
  const awaited = survey.reports("attachment-unresponsive", name)
    .filter(({ node }) => node === primary.owner).flatMap(({ values = [] }) => values);
  const disconnected = survey.reports("attachment-disconnected", name)
    .filter(({ node }) => !awaited.includes(node) && users.some(({ owner }) => owner === node));
  return [
    ...awaited.map((node) =>
      problem("attachment-unresponsive", "volume", name, {
        at: node,
        summary: `The attachment of volume ${name} on ${node} is not responding`,
        consequence: `I/O waits on all nodes until ${node} responds or is evicted`,
        remedies: repair(node),
        stops: users.map((group) => group.name),
      })
    ),
    ...disconnected.map(({ node }) =>
      problem("attachment-disconnected", "volume", name, {
        at: node,
        summary: `Volume ${name} on ${node} is not attached to its Primary on ${primary.owner}`,
        consequence: `I/O on ${node} waits, and fails after attach_timeout`,
        remedies: repair(node),
        stops: users.filter(({ owner }) => owner === node).map((group) => group.name),
      })
    ),
  ];
}

function blockedPrimary(volume: string, node: string, stops: readonly string[]): Problem {
  return problem("primary-blocked", "volume", volume, {
    at: node,
    summary: `The I/O thread of volume ${volume} on ${node} is blocked, probably by a hung disk`,
    consequence: "I/O waits on all nodes. If the other replica is up to date, the Primary fails " +
      "over after disk_timeout",
    remedies: [
      remedy("Repair the storage", manual(node, 'Check the disk and the output of "dmesg"')),
    ],
    stops,
  });
}

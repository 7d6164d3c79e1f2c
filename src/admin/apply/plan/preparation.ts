/** Plans the steps that give a node the services of a new group, or a new machine those of all its groups. */
import { dirname, join } from "node:path";
import { listed } from "../../../base/format.ts";
import { writtenName } from "../../../config/constraints/instances.ts";
import type { Config } from "../../../config/types.ts";
import { subjectsOf } from "../../../resource/comparison/subjects.ts";
import type { PreparationFacts, PreparationWork } from "../blueprint.ts";
import { abridged, describeRenumberings, exceptionAdvice, placeOf } from "../preparation_text.ts";
import type { Step } from "../steps.ts";
import { arrivingGroups, modelsOf, newMachinesByGroup } from "./models.ts";
import { type Situation, step } from "./situation.ts";

/** Without these units, a node can become unreachable. */
const VITAL = /^(sshd?|dbus(-broker)?|systemd-networkd|NetworkManager|network(ing)?|wicked\w*)[.@]/;

/** A return must not wait for a preparation, or bring back what was deleted on the other nodes. */
export function isReturn({ choices: { provenance } }: Situation): boolean {
  return (provenance?.undoes ?? provenance?.returnsTo) !== undefined;
}

/** Whether a step does something that only `--renumber` or `--overwrite` permits. */
export function needsPermission(work: Step): boolean {
  return work.action === "renumber-accounts" ||
    work.action === "copy-service-files" && work.overwrites.length > 0;
}

/** Where a node keeps the files that a copy has replaced or set aside. */
export function replacedFolder({ file }: Config): string {
  return join(dirname(file), "replaced");
}

/** Accounts precede the packages, whose scripts would otherwise choose the ids. */
export function preparationSteps(situation: Situation): Step[] {
  const { config, hosts, skipped, status, obstacles, notes } = situation;
  if (isReturn(situation)) return [];
  const arriving = arrivingGroups(config, hosts);
  for (const { name, origin } of config.groups.filter((it) => !arriving.includes(it))) {
    if (!origin || !status || status.groups.some((it) => it.name === name)) continue;
    notes.push(
      `the cluster has had the services of group ${name} before, so no accounts, packages or ` +
        `configuration files are copied from ${origin}`,
    );
  }
  for (const { name, origin, candidates } of arriving) {
    for (const node of candidates.filter((each) => skipped.includes(each))) {
      obstacles.push(
        `${node} cannot be skipped, because the services of the new group ${name} must be ` +
          `compared between ${origin} and the other nodes. Add the group when ${node} is back`,
      );
    }
  }
  reportStoppedGroups(situation);
  return hosts.flatMap(({ node, preparation: facts }) => {
    if (facts === undefined) return [];
    obstacles.push(...facts.obstacles, ...renumberingObstacles(situation, node, facts));
    notes.push(...facts.notes);
    const work = preparationWork(facts);
    if (work.length > 0) {
      notes.push(
        `${node} keeps its new accounts, packages and files even if the run is undone. Files ` +
          `that are replaced, or that ${listed(facts.origins)} does not have, are moved to ` +
          replacedFolder(config),
      );
    }
    return work.map((each) => step(node, each));
  });
}

/** Only a running group shows what it needs. The host checks decide whether the run can go ahead. */
function reportStoppedGroups(situation: Situation): void {
  const { config, hosts, choices, obstacles, notes } = situation;
  const described = modelsOf(config, hosts).map(({ group }) => writtenName(group));
  const compared = subjectsOf(config).map(({ group }) => group);
  for (const [group, nodes] of newMachinesByGroup(config, hosts)) {
    if (described.includes(group) || !compared.includes(group)) continue;
    for (const { node, findings, preparation } of hosts.filter((it) => nodes.includes(it.node))) {
      if (preparation?.groups.includes(group)) continue;
      (findings.length > 0 && !choices.ignoreChecks ? obstacles : notes).push(
        `${node} does not get the accounts, packages and files of group ${group}, because no node ` +
          `runs that group. Start the group first, or install its services on ${node} yourself`,
      );
    }
  }
}

/** The steps of one node. Packages bring files, so the copy always follows an installation. */
export function preparationWork(facts: PreparationFacts): PreparationWork[] {
  const { renumberings, restarts, additions, packages, origins, changedLocally } = facts;
  const paths = [...facts.differing, ...facts.surplus];
  const places = [...new Set([...paths, ...facts.expected ?? []].map(placeOf))].sort();
  const trees = (facts.trees ?? []).map(({ path, bytes }) => ({ path, bytes }));
  const work: (PreparationWork | false)[] = [
    renumberings.length + restarts.length > 0 &&
    { action: "renumber-accounts", renumberings, restarts },
    Object.values(additions).flat().length > 0 && { action: "create-accounts", ...additions },
    packages !== null && { action: "install-packages", packages },
    (packages !== null || paths.length + trees.length > 0) &&
    {
      action: "copy-service-files",
      origins,
      places,
      overwrites: changedLocally,
      ...trees.length > 0 && { trees },
    },
  ];
  return work.filter((each) => each !== false);
}

/** The files that only `--overwrite` may replace. */
export function changedFileConflicts(situation: Situation): string[] {
  if (isReturn(situation)) return [];
  const { hosts, config } = situation;
  return hosts.flatMap(({ node, preparation }) =>
    !preparation?.changedLocally.length ? [] : [
      `${node} has its own version of ${abridged(preparation.changedLocally)}. To use the ` +
      `configuration of ${listed(preparation.origins)}, and move these files to ` +
      `${replacedFolder(config)}, add --overwrite. If a file differs on purpose, list it in the ` +
      `key compare_except of group ${listed(preparation.groups)}`,
    ]
  );
}

function renumberingObstacles(
  { choices, hosts, activeGroups }: Situation,
  node: string,
  { collisions, claimants, renumberings, restarts, origins }: PreparationFacts,
): string[] {
  if (renumberings.length === 0) return [];
  const problem = `On ${node}, the files from ${listed(origins)} would have the wrong owners: ` +
    collisions.join("; ");
  // The other nodes would meanwhile be given the ids that this node is giving up.
  if (hosts.some(({ preparation }) => preparation?.origins.includes(node))) {
    return [`${problem}. ${node} is the origin of another new group. Add one group at a time`];
  }
  const [change, vital] = [
    describeRenumberings(renumberings),
    restarts.filter((it) => VITAL.test(it)),
  ];
  if (vital.length > 0) {
    const commands = renumberings.flatMap(({ kind, name, from, to }) =>
      kind === "user"
        ? [`find / -xdev -uid ${from} -exec chown -h ${to} {} +`, `usermod -u ${to} ${name}`]
        : [`find / -xdev -gid ${from} -exec chgrp -h ${to} {} +`, `groupmod -g ${to} ${name}`]
    );
    return [
      `${problem}. Renumbering would stop ${listed(vital)}, without which ${node} may be ` +
      `unreachable. In the rescue mode of ${node}, run "${commands.join("; ")}", repeat find for ` +
      `its other local file systems, and restore the set-ID bits that this clears. ${
        exceptionAdvice(claimants)
      }`,
    ];
  }
  if (!choices.renumber) {
    return [
      `${problem}. To change ${change} on ${node}, add --renumber. ${exceptionAdvice(claimants)}`,
    ];
  }
  // A service may have looked up an id at its start, and a restarted unit may manage the network.
  if (activeGroups.every(({ owner }) => owner !== node)) return [];
  return [
    `--renumber could disturb the groups that run on ${node}. ` +
    `Move them to another node first, with "bascule move GROUP NODE"`,
  ];
}

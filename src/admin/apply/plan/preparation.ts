/** Plans the steps that make the other candidates of a new group like its origin. */
import { dirname, join } from "node:path";
import { listed } from "../../../base/format.ts";
import { parseConfig } from "../../../config/parse.ts";
import type { Config, GroupConfig } from "../../../config/types.ts";
import type { PreparationFacts, PreparationWork } from "../blueprint.ts";
import type { HostFacts } from "../facts.ts";
import { abridged, describeRenumberings } from "../preparation_text.ts";
import type { Step } from "../steps.ts";
import { type Situation, step } from "./situation.ts";

/**
 * The groups with an origin that the cluster has never had. Afterwards the origin is a node like any
 * other, and may be out of date, or a blank replacement.
 */
export function arrivingGroups(config: Config, hosts: readonly HostFacts[]): GroupConfig[] {
  const groups = config.groups.filter(({ origin }) => origin !== undefined);
  if (groups.length === 0) return [];
  const known = hosts.flatMap(({ status, texts, history }) =>
    status?.groups.map(({ name }) => name) ??
      texts.flatMap((text) => parseConfig(text, config.file, config.paths).config ?? [])
        .find(({ hash }) => hash === history[0])?.groups.map(({ name }) => name) ??
      []
  );
  return groups.filter(({ name }) => !known.includes(name));
}

/** Where a node keeps the files that a copy has replaced or set aside. */
export function replacedFolder({ file }: Config): string {
  return join(dirname(file), "replaced");
}

/** Accounts precede the packages, whose scripts would otherwise choose the ids. */
export function preparationSteps(situation: Situation): Step[] {
  const { config, hosts, skipped, obstacles, notes } = situation;
  for (const { name, origin, candidates } of arrivingGroups(config, hosts)) {
    for (const node of candidates.filter((each) => skipped.includes(each))) {
      obstacles.push(
        `${node} cannot be skipped, because the services of the new group ${name} must be ` +
          `compared between ${origin} and the other nodes. Add the group when ${node} is back`,
      );
    }
  }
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

/** The steps of one node. Packages bring files, so the copy always follows an installation. */
export function preparationWork(facts: PreparationFacts): PreparationWork[] {
  const { renumberings, restarts, additions, packages, origins, changedLocally } = facts;
  const paths = [...facts.differing, ...facts.surplus];
  const places = [...new Set(paths.map(placeOf))].sort();
  const work: (PreparationWork | false)[] = [
    renumberings.length > 0 && { action: "renumber-accounts", renumberings, restarts },
    Object.values(additions).flat().length > 0 && { action: "create-accounts", ...additions },
    packages !== null && { action: "install-packages", packages },
    (packages !== null || paths.length > 0) &&
    { action: "copy-service-files", origins, places, overwrites: changedLocally },
  ];
  return work.filter((each) => each !== false);
}

/** A directory such as /etc/postfix stands for its files, unless many services share it. */
function placeOf(path: string): string {
  return /^\/etc\/(?!(systemd|default|sysconfig|pam\.d|ssl|pki|security)\/)[^/]+/.exec(path)?.[0] ??
    path;
}

/** The files that only `--overwrite` may replace. */
export function changedFileConflicts({ hosts, config }: Situation): string[] {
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
  { collisions, renumberings, origins }: PreparationFacts,
): string[] {
  if (renumberings.length === 0) return [];
  const problem = `On ${node}, the files from ${listed(origins)} would have the wrong owners: ` +
    collisions.join("; ");
  // The other nodes would meanwhile be given the ids that this node is giving up.
  if (hosts.some(({ preparation }) => preparation?.origins.includes(node))) {
    return [`${problem}. ${node} is the origin of another new group. Add one group at a time`];
  }
  if (!choices.renumber) {
    return [
      `${problem}. To change ${describeRenumberings(renumberings)} on ${node}, add --renumber`,
    ];
  }
  // A service may have looked up an id at its start, and a restarted unit may manage the network.
  if (activeGroups.every(({ owner }) => owner !== node)) return [];
  return [
    `--renumber could disturb the groups that run on ${node}. ` +
    `Move them to another node first, with "bascule move GROUP NODE"`,
  ];
}

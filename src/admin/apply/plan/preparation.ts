/** Plans the steps that make the other candidates of a new group like its origin. */
import { dirname, join } from "node:path";
import { listed } from "../../../base/format.ts";
import { parseConfig } from "../../../config/parse.ts";
import type { Config, GroupConfig } from "../../../config/types.ts";
import type { PreparationFacts, PreparationWork } from "../blueprint.ts";
import type { HostFacts } from "../facts.ts";
import { abridged, describeRenumberings, exceptionAdvice, placeOf } from "../preparation_text.ts";
import type { Step } from "../steps.ts";
import { type Situation, step } from "./situation.ts";

/** Without these units, a node can become unreachable. */
const VITAL = /^(sshd?|dbus(-broker)?|systemd-networkd|NetworkManager|network(ing)?|wicked\w*)[.@]/;

/**
 * The groups with an origin that the cluster has never had, not even under another name. Afterwards the
 * origin is a node like any other, and may be out of date, or a blank replacement.
 */
export function arrivingGroups(config: Config, hosts: readonly HostFacts[]): GroupConfig[] {
  const groups = config.groups.filter(({ origin }) => origin !== undefined);
  if (groups.length === 0) return [];
  const known = new Set(hosts.flatMap((host) => [
    ...host.status?.groups.map(({ name }) => `group:${name}`) ?? [],
    ...formerConfigs(config, host).flatMap(({ groups }) => groups.flatMap(marksOf)),
  ]));
  return groups.filter((group) => !marksOf(group).some((mark) => known.has(mark)));
}

function marksOf({ name, resources }: GroupConfig): string[] {
  const parts = resources.flatMap((it) => {
    if (it.kind === "systemd") return `unit:${it.unit}`;
    if (it.kind === "lsb") return `script:${it.script}`;
    return it.kind === "volume" ? `volume:${it.volume}` : [];
  });
  return [`group:${name}`, ...parts];
}

/** An attempt that was undone does not count, because its services have returned to the origin. */
function formerConfigs({ file, paths }: Config, host: HostFacts): Config[] {
  const { status, texts, history, revisions } = host;
  const parse = (text: string) => parseConfig(text, file, paths).config ?? [];
  // The undo of a setup stops the agents, and records no revision.
  const lasting = revisions.filter(({ number, isApplied, isCompleted }) =>
    isCompleted ||
    isApplied && status !== null && !revisions.some(({ undoes }) => undoes === number)
  );
  return [
    ...[...new Set(lasting.map(({ text }) => text))].flatMap(parse),
    ...texts.flatMap(parse)
      .filter(({ hash }) => hash === status?.config?.running || history.includes(hash)),
  ];
}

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

/** The part of a session that prepares its node for the services of other nodes. */
import { shellLine } from "../../../../base/quote.ts";
import { statePath } from "../../../../base/state_entries.ts";
import { readStateStrictly } from "../../../../os/disk/read_state.ts";
import type { Profile } from "../../../../resource/profile/profile_types.ts";
import { withTimeout } from "../../../../os/process/timers.ts";
import {
  type Copied,
  copiedPlace,
  type CopiedRecord,
  unionOf,
} from "../../../../resource/comparison/copied.ts";
import { isLocalFile } from "../../../../resource/comparison/exclusions.ts";
import { type Query, queryWith } from "../../../../resource/comparison/packages.ts";
import { mountsOf } from "../../../../resource/comparison/subjects.ts";
import { writtenName } from "../../../../config/constraints/instances.ts";
import type { Config } from "../../../../config/types.ts";
import type {
  AccountAdditions,
  Blueprint,
  PreparationFacts,
  PreparationWork,
  WantedAccounts,
  WantedGroup,
} from "../../blueprint.ts";
import { accountCommands, ownershipObstacles, planAccounts } from "../../plan/accounts.ts";
import { exceptionAdvice } from "../../preparation_text.ts";
import { PROGRAM } from "../../requests.ts";
import { recall, remember } from "../memory.ts";
import { presentAccounts } from "./account_tables.ts";
import { createAccounts, renumberAccounts, usersOfIds } from "./account_work.ts";
import { copyFiles, displacementObstacles, type FileFacts, inspectFiles } from "./file_work.ts";
import { hasProgram } from "./installers.ts";
import { openDatabase } from "./package_database.ts";
import { inspectPackages, installPackages, missingPackages, type Site } from "./package_work.ts";
import { isInTrees, spaceObstacles, toolObstacles } from "./program_trees.ts";
import { recallProgress, recordProgress } from "./progress.ts";
import { listFiles, remainderNotes, remainderOf, type Summary } from "./remainder.ts";

/** The run installs these in its own way. */
const OF_BASCULE = ["package:bascule", "/etc/systemd/system/bascule*", PROGRAM];
const QUERY_TIMEOUT_MS = 120_000;
/** The sender waits only for as long as it receives progress. */
const PROGRESS_INTERVAL_MS = 60_000;

/** Runs a program that only reads, with a time limit. */
export const query: Query = (...command) =>
  withTimeout(QUERY_TIMEOUT_MS, (signal) => queryWith(signal)(...command));

/** Of two descriptions of an account, the stricter one counts. */
function accountsOf(blueprints: readonly Blueprint[]): WantedAccounts {
  const merged = <T extends WantedGroup>(all: T[]) =>
    [...Map.groupBy(all, ({ name }) => name).values()].map((same): T =>
      Object.assign({}, ...same, same.find(({ isFixed }) => isFixed))
    );
  return {
    users: merged(blueprints.flatMap(({ users }) => users)),
    groups: merged(blueprints.flatMap(({ groups }) => groups)),
    usedIds: blueprints.flatMap(({ usedIds }) => usedIds),
  };
}

/** The profiles of the groups that this node may already run. */
function otherProfiles(
  { groups, paths }: Config,
  node: string,
  blueprints: readonly Blueprint[],
): Record<string, Profile> {
  const path = statePath(paths.state, "profiles.json");
  const stored = readStateStrictly(path, (it) => it as Record<string, Profile>) ?? {};
  return Object.fromEntries(
    Object.entries(stored).filter(([name]) =>
      groups.some((it) => it.name === name && it.candidates.includes(node)) &&
      !blueprints.some(({ group }) => group === name)
    ),
  );
}

/** Finds what this node lacks. It changes nothing. */
export async function inspectPreparation(
  config: Config,
  node: string,
  blueprints: readonly Blueprint[],
): Promise<PreparationFacts> {
  const [site, wanted] = [{ config, node, blueprints, query }, accountsOf(blueprints)];
  const { newUsers = [], stopped = [] } = recallProgress(config);
  const accounts = planAccounts(wanted, await presentAccounts(wanted, query, newUsers));
  const { renumberings, claimants } = accounts;
  const { restarts: running, obstacles: inUse } = await usersOfIds(renumberings);
  const restarts = [...new Set([...running, ...stopped])].sort();
  const commands = accountCommands(accounts.additions, wanted).map((it) => shellLine(...it));
  const lacksTools = commands.length > 0 && !await hasProgram("useradd");
  const { packages, obstacles, notes } = await inspectPackages(site);
  const files = await inspectFiles(site);
  const { differing, surplus, changedLocally, trees } = files;
  const remainders = await inspectRemainders(site, files);
  const unfit = blueprints.filter(({ architecture }) => architecture !== Deno.build.arch)
    .flatMap(({ programs }) => programs);
  const local = [
    ...accounts.obstacles,
    ...await displacementObstacles(files),
    ...await toolObstacles(trees),
    ...spaceObstacles(trees),
    ...inUse.map((text) => `${text}. ${exceptionAdvice(claimants)}`),
    ...renumberings.length > 0
      ? ownershipObstacles(renumberings, otherProfiles(config, node, blueprints))
      : [],
    ...lacksTools
      ? [
        `useradd is missing. Install the package shadow, or do the equivalent of "${
          commands.join("; ")
        }"`,
      ]
      : [],
    ...unfit.filter((path) => differing.includes(path) || isInTrees(path, trees)).map((path) =>
      `${path} must be built for ${Deno.build.arch}. Install it, and list it in the key compare_except`
    ),
  ];
  return {
    groups: blueprints.map(({ group }) => writtenName(group)),
    origins: [...new Set(blueprints.map(({ origin }) => origin))],
    ...{ ...accounts, differing, surplus, changedLocally, trees, restarts, packages },
    expected: remainders.flatMap(({ expected }) => expected),
    copied: blueprints.map((each) => copiedOf(config, each, files)),
    notes: [
      ...accounts.notes.map((text) => `${node}: ${text}`),
      ...notes,
      ...blueprints.flatMap(({ omissions = [] }) => omissions),
      ...remainders.flatMap(remainderNotes),
    ],
    obstacles: [
      ...blueprints.flatMap(({ obstacles }) => obstacles),
      ...local.map((text) => `${node}: ${text}`),
      ...obstacles,
    ],
  };
}

/** Compares this node with the whole of each origin. */
async function inspectRemainders(site: Site, { files, kept }: FileFacts): Promise<Summary[]> {
  const { config, blueprints } = site;
  const database = await openDatabase(query);
  const own = {
    files: await listFiles(mountsOf(config)),
    installed: (await database?.installed() ?? []).map(({ name }) => name),
    missing: (await missingPackages(site, database)).map(({ name }) => name),
  };
  const trees = blueprints.flatMap(({ machine }) => machine.trees);
  const handled = [...files.filter(({ base64, link }) => (base64 ?? link) !== undefined), ...trees]
    .map(({ path }) => path).filter((path) => !kept.includes(path))
    .concat(OF_BASCULE, config.groups.flatMap(({ compareExcept = [] }) => compareExcept));
  return [...Map.groupBy(blueprints, ({ origin }) => origin)].map(([origin, all]) => ({
    ...remainderOf(all[0]!.machine, own, handled),
    ...{ origin, node: site.node, groups: all.map(({ group }) => writtenName(group)) },
    isInstalling: own.missing.length > 0,
  }));
}

/** The plan could not know what the installation would create. */
async function reportRemainders(site: Site, say: (line: string) => void): Promise<void> {
  const additions = site.blueprints.flatMap(({ addition }) => addition ?? []);
  if (additions.length === 0) return;
  for (const problem of additions.flatMap(({ problems }) => problems)) say(`warning: ${problem}`);
  for (const summary of await inspectRemainders(site, await inspectFiles(site))) {
    for (const line of remainderNotes({ ...summary, packages: [] })) say(line);
  }
}

/** What the scan of the agents would not find, or would leave out as a file of one machine. */
function copiedOf(config: Config, blueprint: Blueprint, { kept }: FileFacts) {
  const { group, origin, files, present, packages, machine, addition } = blueprint;
  const { namedPackages = [] } = recallProgress(config);
  const { paths, except, trees } = unionOf(addition?.compared, {
    paths: files.map(({ path }) => path)
      .filter((path) => present.includes(path) && isLocalFile(path, []) && !path.endsWith(".db")),
    trees: machine.trees.map(({ path }) => path),
  });
  const copied = unionOf({
    paths: paths.filter((path) => !kept.includes(path)),
    except: except.filter((path) => !present.includes(path)),
    trees,
    packages: packages.map(({ name }) => name).filter((name) => namedPackages.includes(name)),
  });
  return { group, origin, copied };
}

/** Makes the agent of this node compare these things too, in addition to those of earlier runs. */
export function recordCopied(config: Config, group: string, copied: Copied): void {
  const record = { ...recall<CopiedRecord>(config, "copied") };
  const { services } = copiedPlace(config, config.groups.find(({ name }) => name === group)!);
  for (const id of services) record[id] = unionOf(record[id], copied);
  remember(config, "copied", record);
}

/** The record lets the next run give the new users their passwords and groups after an interruption. */
export async function addAccounts(
  { config, blueprints }: Site,
  additions: AccountAdditions,
): Promise<void> {
  const { newUsers = [] } = recallProgress(config);
  recordProgress(config, { newUsers: [...newUsers, ...additions.users.map(({ name }) => name)] });
  await createAccounts(additions, accountsOf(blueprints));
  recordProgress(config, { newUsers: undefined });
}

/** Carries out a step. */
export async function prepareNode(
  work: PreparationWork,
  { config, node }: { readonly config: Config; readonly node: string },
  blueprints: readonly Blueprint[],
  say: (line: string) => void,
): Promise<void> {
  const site = { config, node, blueprints, query };
  const timer = setInterval(() => say("the step is still running"), PROGRESS_INTERVAL_MS);
  try {
    switch (work.action) {
      case "renumber-accounts":
        recordProgress(config, { stopped: work.restarts });
        await renumberAccounts(work.renumberings, work.restarts, mountsOf(config));
        return recordProgress(config, { stopped: undefined });
      case "create-accounts":
        return await addAccounts(site, work);
      case "install-packages":
        return await installPackages(site, work.packages, say);
      case "copy-service-files":
        await copyFiles(site, work.overwrites, say);
        return await reportRemainders(site, say);
    }
  } finally {
    clearInterval(timer);
  }
}

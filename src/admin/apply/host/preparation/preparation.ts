/** The part of a session that prepares its node for the services of new groups. */
import { shellLine } from "../../../../base/quote.ts";
import { statePath } from "../../../../base/state_entries.ts";
import { readStateStrictly } from "../../../../os/disk/read_state.ts";
import type { Profile } from "../../../../resource/profile/profile_types.ts";
import { withTimeout } from "../../../../os/process/timers.ts";
import { type Query, queryWith } from "../../../../resource/comparison/packages.ts";
import { mountsOf } from "../../../../resource/comparison/subjects.ts";
import type { Config } from "../../../../config/types.ts";
import type {
  Blueprint,
  PreparationFacts,
  PreparationWork,
  WantedAccounts,
  WantedGroup,
} from "../../blueprint.ts";
import { accountCommands, ownershipObstacles, planAccounts } from "../../plan/accounts.ts";
import { exceptionAdvice } from "../../preparation_text.ts";
import { presentAccounts } from "./account_tables.ts";
import { createAccounts, renumberAccounts, usersOfIds } from "./account_work.ts";
import { copyFiles, displacementObstacles, inspectFiles } from "./file_work.ts";
import { hasProgram } from "./installers.ts";
import { inspectPackages, installPackages } from "./package_work.ts";
import { recallProgress, recordProgress } from "./progress.ts";

const QUERY_TIMEOUT_MS = 120_000;
/** The sender waits only for as long as it receives progress. */
const PROGRESS_INTERVAL_MS = 60_000;

const query: Query = (...command) =>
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
  const unfit = blueprints.filter(({ architecture }) => architecture !== Deno.build.arch)
    .flatMap(({ programs }) => programs);
  const local = [
    ...accounts.obstacles,
    ...await displacementObstacles(site),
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
    ...unfit.filter((path) => files.differing.includes(path)).map((path) =>
      `${path} must be built for ${Deno.build.arch}. Install it, and list it in the key compare_except`
    ),
  ];
  return {
    groups: blueprints.map(({ group }) => group),
    origins: [...new Set(blueprints.map(({ origin }) => origin))],
    ...{ ...accounts, ...files, restarts, packages },
    notes: [...accounts.notes.map((text) => `${node}: ${text}`), ...notes],
    obstacles: [
      ...blueprints.flatMap(({ obstacles }) => obstacles),
      ...local.map((text) => `${node}: ${text}`),
      ...obstacles,
    ],
  };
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
      case "create-accounts": {
        const { newUsers = [] } = recallProgress(config);
        recordProgress(config, { newUsers: [...newUsers, ...work.users.map(({ name }) => name)] });
        await createAccounts(work, accountsOf(blueprints));
        return recordProgress(config, { newUsers: undefined });
      }
      case "install-packages":
        return await installPackages(site, work.packages, say);
      case "copy-service-files":
        return await copyFiles(site, work.overwrites, say);
    }
  } finally {
    clearInterval(timer);
  }
}

/** The receiving end of `bascule config copy --group`. It installs no software, and deletes no account. */
import { isDeepStrictEqual } from "node:util";
import { CommandError } from "../../../../base/exit.ts";
import { listed } from "../../../../base/format.ts";
import { isWithin } from "../../../../os/disk/mount_table.ts";
import { mountsOf } from "../../../../resource/comparison/subjects.ts";
import type { ServiceFile } from "../../../remote/messages.ts";
import { compareWithLocal, exposureOf } from "../../../remote/service_files.ts";
import {
  type Change,
  type Drift,
  hasAdditions,
  passwordChanges,
  settingChanges,
} from "../../drift.ts";
import { planAccounts } from "../../plan/accounts.ts";
import { abridged, exceptionAdvice } from "../../preparation_text.ts";
import { runProgram, syncFileSystem } from "../programs.ts";
import { presentAccounts, rowsOf } from "./account_tables.ts";
import { createAccounts } from "./account_work.ts";
import { displacementObstacles, inspectFiles, mayWidenAccess, replaceFiles } from "./file_work.ts";
import { openDatabase } from "./package_database.ts";
import { missingPackages, type Site } from "./package_work.ts";
import { addAccounts } from "./preparation.ts";
import { recallProgress } from "./progress.ts";
import { leading } from "./remainder.ts";

/** Compares this node with the only blueprint of the site. It changes nothing. */
export async function inspectDrift(site: Site): Promise<Drift> {
  const { config, query } = site;
  const blueprint = site.blueprints[0]!;
  const { newUsers = [] } = recallProgress(config);
  const accounts = planAccounts(blueprint, await presentAccounts(blueprint, query, newUsers));
  const { files, differing, surplus, trees } = await inspectFiles(site);
  const changes: Change[] = [];
  for (const file of files) if (differing.includes(file.path)) changes.push(await changeOf(file));
  // A file that only this node has may have been created here, instead of being deleted on the origin.
  for (const name of surplus) changes.push({ action: "set-aside", name, mayBeNewer: true });
  const shadow = await rowsOf("shadow");
  const tables = { shadow, passwd: await rowsOf("passwd"), group: await rowsOf("group") };
  const isReplicated = (path: string) => mountsOf(config).some((mount) => isWithin(path, mount));
  changes.push(...passwordChanges(blueprint.users, shadow));
  changes.push(...settingChanges(blueprint, tables, isReplicated));
  const missing = await missingPackages(site, await openDatabase(query));
  const unfit = blueprint.architecture === Deno.build.arch
    ? []
    : blueprint.programs.filter((path) => differing.includes(path));
  return {
    additions: accounts.additions,
    changes,
    notes: [
      ...accounts.notes,
      ...missing.length > 0 ? [`you must install ${listed(leading(missing))} yourself`] : [],
      ...trees.map(({ path }) => `the program in ${path} differs, and you must update it yourself`),
    ],
    obstacles: [
      ...accounts.collisions.length === 0 ? [] : [
        `${accounts.collisions.join("; ")}. Change the IDs with usermod or groupmod, and correct ` +
        `the owners of the local files. ${exceptionAdvice(accounts.claimants)}`,
      ],
      ...accounts.obstacles,
      ...await displacementObstacles({ files, trees: [] }),
      ...files.filter(({ path }) => differing.some((each) => isWithin(each, path)))
        .flatMap((each) => exposureOf(each) ?? []),
      ...unfit.map((path) =>
        `${path} is built for ${blueprint.architecture}. List it in the key compare_except`
      ),
    ],
  };
}

async function changeOf(file: ServiceFile): Promise<Change> {
  const name = file.path;
  const result = await compareWithLocal(file);
  if (result === "missing") return { action: "create", name, mayBeNewer: false };
  const widensAccess = await mayWidenAccess(file);
  if (result !== "other-content") {
    return { action: "set-access", name, mayBeNewer: false, widensAccess };
  }
  const mayBeNewer = Number(Deno.lstatSync(name).mtime) > file.modified;
  return { action: "replace", name, mayBeNewer, widensAccess };
}

/** Carries out exactly what the administrator has seen. The accounts come first, because they own files. */
export async function removeDrift(
  site: Site,
  approved: Drift,
  say: (line: string) => void,
): Promise<void> {
  if (!isDeepStrictEqual(await inspectDrift(site), approved)) {
    throw new CommandError("its files or accounts have changed since they were compared");
  }
  const namesOf = (...actions: Change["action"][]) =>
    approved.changes.filter(({ action }) => actions.includes(action)).map(({ name }) => name);
  if (hasAdditions(approved)) {
    await addAccounts(site, approved.additions);
    say("made the additions to the accounts");
  }
  if (approved.changes.length === 0) return;
  const passwords = namesOf("set-password");
  const { files } = await inspectFiles(site);
  const differing = namesOf("create", "replace", "set-access");
  const commands = approved.changes.flatMap(({ command }) => command ? [command] : []);
  const saved = [
    ...passwords.length + commands.length > 0 ? ["/etc/shadow"] : [],
    ...commands.length > 0 ? ["/etc/passwd", "/etc/group"] : [],
  ];
  await replaceFiles(site, { files, differing, surplus: namesOf("set-aside") }, say, saved);
  if (passwords.length > 0) {
    await createAccounts(
      { users: [], groups: [], memberships: [], passwords },
      site.blueprints[0]!,
    );
    say(`replaced the password of ${abridged(passwords)}`);
  }
  if (commands.length === 0) return;
  for (const command of commands) await runProgram(...command);
  await syncFileSystem("/etc");
  say(`changed the account of ${abridged([...new Set(namesOf("run"))])}`);
}

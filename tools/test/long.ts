/**
 * Finds what only the full set runs: the long tests (`tests/long.ts`), and the further rounds of
 * shortened tests (`tests/size.ts`).
 *
 * @module
 */
import { existsSync } from "node:fs";
import { importsOf, ROOT } from "../source_tree.ts";

/** The reason in the name of a long test that is left out. */
export const LONG = "long";
/** The name of a long test begins with this text when it runs, so that a filter can select it. */
export const LONG_PREFIX = "[long] ";

/** The files that start real agents only in the full set, each with the reason why CI can omit it. */
export const ONLY_LONG: Readonly<Record<string, string>> = {
  "tests/admin/apply/hanging_check_test.ts":
    "It waits for three timeouts. tests/agent/readiness_test.ts has a check without an answer.",
  "tests/admin/apply/package_upgrade_test.ts":
    "tests/e2e/upgrade/upgrade_test.ts upgrades a cluster, and tests/platform runs the package's scripts.",
  "tests/admin/apply/preparation_test.ts":
    "It installs packages. tests/admin/apply/origin_cluster_test.ts applies a group with an origin.",
  "tests/admin/apply/random_edits_test.ts":
    "The fixed plan of the soak test kills and repeats one apply.",
  "tests/admin/apply/reports_test.ts":
    "These are further variants of the edits in tests/admin/apply.",
  "tests/admin/apply/witness_test.ts":
    "tests/admin/witness_account_test.ts and tests/status/agent_problems_test.ts have the rules.",
  "tests/e2e/backup/hung_store_test.ts":
    "It waits for the timeouts of systemd. tests/snapshot/layer_test.ts shows that no write is lost.",
  "tests/e2e/upgrade/unprotected_test.ts":
    "tests/config/review_test.ts has the rules, and tests/e2e/backup/backup_test.ts has a refusal.",
  "tests/e2e/services/sentinel_test.ts":
    "tests/e2e/services/patroni_test.ts follows the primary of a database.",
  "tests/e2e/network/imported_routes_test.ts":
    "tests/resource/ip_test.ts runs these routes in a kernel, and tests/import writes them.",
  "tests/e2e/network/slow_network_test.ts":
    "Each test waits for three trials. tests/dataplane/path_judge_test.ts simulates them.",
  "tests/services/installers_test.ts":
    "It installs dnf and zypper. tests/admin/apply/preparation_plan_test.ts reads their output.",
  "tests/e2e/operation/terminal_test.ts":
    "tests/e2e/operation/drill_test.ts interrupts a drill, and tests/cli/drill_run_test.ts closes its terminal.",
  "tests/services/manual_test.ts":
    "It follows some thirty procedures. tests/docs/procedures_test.ts checks that it fits the pages.",
  "tests/services/readme_test.ts":
    "It installs Redis. tests/admin/apply/origin_cluster_test.ts applies a group with an origin.",
  "tests/services/replacement_test.ts":
    "It installs Debian's services. tests/admin/apply/replacement_plan_test.ts has the rules.",
  "tests/services/packaged_test.ts":
    "It installs Debian's services. tests/admin/discovery/add_test.ts adds services of its own.",
};

const LONG_MODULE = "tests/long.ts";
const imports = new Map<string, string[]>();

/** The modules of `tests` that a file imports, directly or indirectly. */
function modulesOf(file: string): Set<string> {
  const found = new Set([file]);
  for (const path of found) {
    // This module imports size.ts, but shortens no test.
    if (path === LONG_MODULE) continue;
    if (!imports.has(path)) {
      const all = importsOf(path).map(({ to }) => to);
      imports.set(path, all.filter((to) => /^tests\/.*\.ts$/.test(to) && exists(to)));
    }
    for (const to of imports.get(path)!) found.add(to);
  }
  return found;
}

/** A test may contain the text of a program, whose imports are not files of the repository. */
function exists(path: string): boolean {
  return existsSync(`${ROOT}/${path}`);
}

/** Whether tests of this file run more seeds, rounds or steps in the full set. */
export function isShortened(file: string): boolean {
  return modulesOf(file).has("tests/size.ts");
}

/** Whether a file can have long tests, and uses the executable from which all real agents start. */
export function mayOmitAgents(file: string): boolean {
  return modulesOf(file).isSupersetOf(new Set([LONG_MODULE, "tests/executable.ts"]));
}

/** Whether the full set runs more of this file than the other sets do. */
export function hasLongPart(file: string): boolean {
  return isShortened(file) || modulesOf(file).has(LONG_MODULE);
}

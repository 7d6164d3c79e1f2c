/** Enables the live migration of the virtual machines whose groups permit it. */

import type { Draft } from "./draft.ts";

/** Must run when the groups, the shared volumes and the quorum mode are final. */
export function finishMigrations({ groups, cluster, notes }: Draft): void {
  for (const { name, resources, volumes } of groups) {
    if (resources.every(({ migrating }) => migrating === undefined)) continue;
    const toml = resources.at(-1)!.migrating;
    const isPossible = resources.length === volumes.size + 1 && cluster.quorum !== "survivor" &&
      [...volumes].every(({ shared }) => shared);
    if (toml !== undefined && isPossible) resources[volumes.size] = { toml };
    else {
      notes.failover.add(
        `a switchover of group ${name} reboots its virtual machines. For live migration, give each ` +
          "one a group that contains nothing else but its volumes, set shared = true for these " +
          'volumes and migrate = true for the virtual machine, and do not use quorum = "survivor"',
      );
    }
  }
}

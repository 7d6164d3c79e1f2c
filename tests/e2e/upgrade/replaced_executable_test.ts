/** An upgrade has replaced or removed the executable, and the agent has not been restarted. */
import assert from "node:assert/strict";
import { BackupRecordFile } from "../../../src/backup/schedule/backup_record.ts";
import { until } from "../../wait.ts";
import { LONG_DEADTIME, withCluster } from "../cluster.ts";
import { e2eTest } from "../network.ts";
import { addStores } from "../snapshots.ts";

/** The jobs have a low priority, and a finding needs two inspections. */
const PATIENCE = { timeout: 300_000, interval: 200 };

e2eTest(
  "scheduled jobs continue after the executable has been replaced",
  [],
  () =>
    withCluster({ sizeMiB: 8, deadtime: LONG_DEADTIME }, async (cluster) => {
      // Breaks when a job runs the installed file, or a path that the kernel marks as deleted.
      const { alpha, beta, witness, network: { directory } } = cluster;
      for (const name of ["backups", "remote"]) await Deno.mkdir(`${directory}/${name}`);
      addStores(
        cluster,
        ...["[volumes.data.backup]", `to = "${directory}/backups"`, 'every = "24h"'],
        ...["[volumes.data.offsite]", `to = "${directory}/remote"`, 'every = "24h"'],
      );
      await cluster.createVolumes();
      await Deno.copyFile(beta.executable, beta.executable = `${directory}/bascule`);
      beta.inspectionInterval = "6s";
      // No copy is possible until the other nodes have started.
      beta.start();
      await cluster.until("beta responds", async () => await beta.status() !== null);
      await Deno.writeTextFile(`${directory}/new`, "", { mode: 0o644 });
      await Deno.rename(`${directory}/new`, beta.executable);
      for (const node of [alpha, witness]) node.start();

      for (const kind of ["backup", "offsite"] as const) {
        const record = new BackupRecordFile(beta.state, kind, "data");
        await until(`beta has made the ${kind} copy`, async () => {
          assert.doesNotMatch(beta.log, /its process|deleted\)/);
          return (await record.read()).succeededAt;
        }, PATIENCE);
      }
      await Deno.stat(`${directory}/backups/data/backups/1`);
      await until("beta reports that its next start would fail", async () => {
        const { findings = [] } = (await beta.status())?.host ?? {};
        return findings.some(({ code, detail }) =>
          code === "agent-cannot-start" && detail.includes(beta.executable)
        );
      }, PATIENCE);
    }),
);

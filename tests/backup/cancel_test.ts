import assert from "node:assert/strict";
import { cancelLocally, type CancelParts } from "../../src/backup/schedule/backup_cancel.ts";
import { identityOf } from "../../src/os/process/process.ts";
import { test } from "./images.ts";

// Breaks when a snapshot of a cancelled `backup run --group` remains and fills its store.
test("a cancellation deletes the snapshots of all volumes of a manual run", async (root) => {
  await using child = new Deno.Command("sleep", { args: ["60"] }).spawn();
  const run = { ...identityOf(child.pid), volumes: ["data", "wal"], since: 0 };
  await Deno.symlink(JSON.stringify(run), `${root}/backup-run@${child.pid}`);
  const config = { paths: { runtime: root, state: root }, groups: [], volumes: [] };
  const orders: string[] = [];
  const parts = {
    node: "alpha",
    context: { config, agesOf: () => () => 0 },
    schedules: [],
    volumes: {
      report: () => ({ store: { snapshots: [{ kind: "backup", name: "backup-1", at: 1 }] } }),
      operate: (volume: string, { what }: { what: string }) => orders.push(`${what} ${volume}`),
    },
  };
  assert.equal(await cancelLocally(parts as unknown as CancelParts, "wal"), null);
  assert.equal((await child.status).signal, "SIGUSR2");
  assert.deepEqual(orders, ["delete data", "delete wal"]);
});

/**
 * Runs PostgreSQL on a volume as the service of a group, with clients that use the virtual IP
 * address. No committed row may be lost, however the group leaves its node.
 *
 * `BASCULE_TAKEOVERS` sets the number of failovers.
 */
import { withCluster } from "../cluster.ts";
import { checkRows, database, databaseNeeds, startDatabase, Writer } from "../database.ts";
import { SERVE_FILE } from "../mounts.ts";
import { e2eTest } from "../network.ts";
import type { Node } from "../node.ts";
import { sized } from "../../size.ts";

const FAILOVERS = Number(Deno.env.get("BASCULE_TAKEOVERS") ?? sized(2, 4));
const SHOW = Deno.env.has("BASCULE_TAKEOVERS");

/** The ways to make the group leave its node, each with the action that restores that node. */
const ENDS: readonly {
  readonly what: string;
  end(owner: Node): Promise<unknown>;
  restore(owner: Node): Promise<void>;
}[] = [
  { what: "power cut", end: (owner) => owner.powerCut(), restore: (owner) => owner.powerOn() },
  { what: "move", end: (owner) => owner.bascule("move", "web"), restore: () => Promise.resolve() },
];

e2eTest(
  `PostgreSQL on a volume loses no committed row in ${FAILOVERS} failovers`,
  await databaseNeeds(),
  () =>
    withCluster({ sizeMiB: 192, resources: [database(SERVE_FILE)] }, async (cluster) => {
      // Breaks when the FLUSH of a COMMIT is acknowledged before both replicas have stored the
      // preceding writes.
      await startDatabase(cluster);
      const writer = new Writer(cluster);
      try {
        let owner = cluster.alpha;
        for (let n = 0; n < FAILOVERS; n++) {
          const before = writer.committed.length;
          await cluster.until("rows are committed", () => writer.committed.length > before + 20);
          const { what, end, restore } = ENDS[n % ENDS.length]!;
          const began = performance.now();
          await end(owner);
          const next = cluster.other(owner);
          await cluster.waitForOwner(next);
          const seconds = ((performance.now() - began) / 1000).toFixed(1);
          await checkRows(cluster, [...writer.committed]);
          if (SHOW) {
            // deno-lint-ignore no-console -- a long run reports its progress
            console.log(`${n + 1}: ${what}, ${seconds} s, ${writer.committed.length} rows`);
          }
          await restore(owner);
          await cluster.waitInSync(next);
          owner = next;
        }
      } finally {
        await writer.stop();
      }
      await checkRows(cluster, writer.committed);
      await cluster.waitForSameData();
    }),
  FAILOVERS * 60_000,
);

/**
 * `deno task bench:shared` compares the requests of a shared volume, which are forwarded to the
 * Primary, with those of an ordinary volume. It runs real agents in network namespaces, and needs
 * root and fio.
 */
import { formatTable, printLine } from "../../src/cli/base/output.ts";
import { type Cluster, withCluster } from "../../tests/e2e/cluster.ts";
import { uri } from "../../tests/e2e/mounts.ts";
import { fill, measure, type Measurement, workloads } from "./fio.ts";
import { median } from "./table.ts";

const SIZE_MIB = 256;
const ROUNDS = 3;
const SECONDS = 2;

async function start(cluster: Cluster): Promise<void> {
  cluster.reconfigure(
    ['"8MiB"', `"${SIZE_MIB}MiB"\nshared = true\nprefer = ["alpha"]`],
    ['  "volume:both",\n', ""],
    ['"ip:10.88.0.10/24"\n]', ']\n[groups.users]\neverywhere = true\nresources = ["volume:both"]'],
  );
  await cluster.start();
  await cluster.until("both nodes are attached to the Primary on alpha", async () => {
    const { shared, upToDate } = (await cluster.alpha.status())?.volumes[1] ?? {};
    return shared?.primary === "alpha" && upToDate?.length === 2 &&
      shared.attachments.filter(({ state }) => state === "attached").length === 2;
  });
}

function cell(rounds: readonly Measurement[]): string {
  const middle = (key: keyof Measurement) => Math.round(median(rounds.map((each) => each[key])));
  return `${middle("iops")} IOPS, ${middle("p50")} µs`;
}

if (import.meta.main) {
  await withCluster({ sizeMiB: SIZE_MIB, second: "both" }, async (cluster) => {
    await start(cluster);
    const shared = [cluster.alpha, cluster.beta].map((node) =>
      uri(node).replaceAll("/data", "/both")
    );
    const targets = [uri(cluster.alpha), ...shared];
    for (const target of targets) await fill(target);
    const rows = [];
    for (const workload of workloads([1, 16])) {
      const results = targets.map((): Measurement[] => []);
      for (let round = 0; round < ROUNDS; round++) {
        for (const [index, target] of targets.entries()) {
          results[index]!.push(await measure(target, workload, SECONDS));
        }
      }
      rows.push([workload.name, ...results.map(cell)]);
    }
    const header = [
      "WORKLOAD",
      "NOT SHARED",
      "SHARED, ON THE PRIMARY",
      "SHARED, ON THE OTHER NODE",
    ];
    for (const line of formatTable(header, rows)) printLine(line);
  });
}

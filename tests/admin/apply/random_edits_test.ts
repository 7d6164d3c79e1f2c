/** Random edits of a real cluster. Each run is killed at a random step, and then repeated. */
import assert from "node:assert/strict";
import { SeededRandom } from "../../../src/sim/ground/seeded_random.ts";
import { long } from "../../long.ts";
import { type Administrator, FILE, interruptedBy, siteTest } from "./site.ts";

const NODES = ["node1", "node2", "witness"];

/** Each edit increases one of these numbers. */
const START = { first: 0, second: 0, other: 0, size: 0, wal: 0, keep: 0, extra: 0, timeout: 0 };
type Counts = typeof START;

function volume(name: string, port: number, size: number, keep = 0): string {
  const store = keep > 0 ? `, store = "/var/${name}.store"` : "";
  return [
    `[volumes.${name}]\nsize = "${size}MiB"`,
    ...keep > 0 ? [`snapshots = { size = "32MiB", every = "1h", keep = ${keep} }`] : [],
    ...[1, 2].map((n) =>
      `replicas.node${n} = { disk = "/var/${name}", address = "10.88.1.${n}:${port}"${store} }`
    ),
  ].join("\n");
}

/** A service that records each of its starts. */
function service(name: string, revision: number): string {
  const script = `echo process:${name} >>/var/starts; exec sleep ${revision + 1}d`;
  return `{ kind = "process", name = "${name}", command = ["/bin/sh", "-c", "${script}"] }`;
}

function tablesOf({ first, second, other, size, wal, keep, extra, timeout }: Counts): string {
  const between = wal % 2 ? '"volume:wal",' : "";
  return [
    volume("data", 7000, 8 + size, keep),
    wal % 2 ? volume("wal", 7001, 8) : "",
    `[groups.web]\nfailure_timeout = "${timeout + 7}m"`,
    `resources = ["volume:data", ${service("first", first)}, ${between} ${
      service("second", second)
    }]`,
    `[groups.other]\nprefer = ["node2"]\nresources = [${service("other", other)}]`,
    extra % 2 ? `${volume("extra", 7002, 8)}\n[groups.extra]\nresources = ["volume:extra"]` : "",
  ].join("\n");
}

async function write(admin: Administrator, host: string, counts: Counts): Promise<void> {
  await admin.edit("/^\\[volumes/,$d", host);
  await admin.sh(host, `cat >>${FILE} <<'END'\n${tablesOf(counts)}\nEND`);
}

async function takeStarts(admin: Administrator): Promise<string[]> {
  const take = (host: string) =>
    admin.sh(host, "touch /var/starts; cat /var/starts; rm /var/starts");
  return (await take("node1") + await take("node2")).split("\n").filter(Boolean).sort();
}

long(siteTest)(
  "interrupted random edits restart exactly the services in the plan",
  async (admin) => {
    const [random, counts] = [new SeededRandom(1), { ...START }];
    await admin.init();
    await write(admin, "node1", counts);
    await admin.apply("applied");
    await takeStarts(admin);
    const edits = [1, 2].flatMap(() => Object.keys(START) as (keyof Counts)[]);
    while (edits.length > 0) {
      const [edit, host, next] = [random.pick(edits), random.pick(NODES), random.pick(NODES)];
      edits.splice(edits.indexOf(edit), 1);
      counts[edit]++;
      await write(admin, host, counts);
      const plan = await admin.apply("pending", "--dry-run", host);
      const step = random.pick(plan.steps);
      const own = plan.steps.filter(({ stage }) => stage === step.stage);
      await admin.killAt(`${own.indexOf(step) + 1}/${own.length}]`, host);
      await write(admin, next, counts);
      await admin.sh(next, "bascule apply --yes --no-drill --timeout 45s");
      const announced = new Set(interruptedBy(plan).filter((id) => id.startsWith("process:")));
      assert.deepEqual(await takeStarts(admin), [...announced].sort(), `${edit} ${counts[edit]}`);
      await admin.apply("unchanged", "--dry-run", host);
    }
  },
);

/** Pushes that running agents apply, while a client keeps writing over one connection. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { NbdConnection } from "../../../src/nbd_client/nbd_connection.ts";
import { sleep } from "../../../src/os/process/timers.ts";
import { long, longIf } from "../../long.ts";
import { LAST_RELEASE, releasedExecutable } from "../../released/releases.ts";
import { type Cluster, LONG_DEADTIME, withCluster } from "../cluster.ts";
import { blocks, Ledger } from "../ledger.ts";
import { e2eTest, must } from "../network.ts";
import type { Node } from "../node.ts";
import {
  addStores,
  digest,
  listed,
  refused,
  snapshot,
  SNAPSHOT_TOOLS,
  waitForProblem,
  waitForStores,
} from "../snapshots.ts";

async function push(cluster: Cluster, ...edits: [string, string][]): Promise<string> {
  cluster.reconfigure(...edits);
  const output = await must(cluster.beta.command("config", "push"));
  assert.doesNotMatch(output, /agent restart/);
  return output;
}

/** Runs `work` under load, and checks the data and that no agent has restarted. */
async function whileWriting(cluster: Cluster, work: () => Promise<void>): Promise<Ledger> {
  const [ledger, nbd] = [new Ledger(), await cluster.alpha.nbd()];
  let isOver = false;
  const load = async () => {
    for (; !isOver; await sleep(10)) await ledger.writeAll(nbd, blocks(0, 32));
  };
  try {
    await Promise.all([load(), work().finally(() => isOver = true)]);
    await ledger.verify(nbd);
  } finally {
    await nbd.close();
  }
  for (const node of cluster.nodes) {
    assert.equal(node.journal().filter(({ rule }) => rule === "agent-started").length, 1);
  }
  return ledger;
}

function volumeTable({ alpha, beta, network }: Cluster, name: string, port: number, more = "") {
  const replicas = [alpha, beta].map((node) =>
    `replicas.${node.name} = { disk = "${node.disk}.${name}", address = "${
      network.address(node.name, 1)
    }:${port}" }\n`
  );
  return `[volumes.${name}]\nsize = "8MiB"\n${more}\n${replicas.join("")}`;
}

async function create({ alpha, beta }: Cluster, ...args: string[]): Promise<void> {
  await Promise.all([alpha, beta].map((node) => must(node.command("volume", "create", ...args))));
}

/** A service that appends its process id to a file at each start. */
function service({ network }: Cluster, name: string) {
  const file = `${network.directory}/${name}.pids`;
  const command = JSON.stringify(["/bin/sh", "-c", `echo $$ >> ${file}; exec sleep 600`]);
  const pids = () => existsSync(file) ? Deno.readTextFileSync(file).match(/\d+/g) ?? [] : [];
  return { toml: `{ kind = "process", name = "${name}", command = ${command} }`, pids };
}

async function use(socket: string, name: string, work: (nbd: NbdConnection) => Promise<void>) {
  const nbd = await NbdConnection.open(socket, name);
  await work(nbd).finally(() => nbd.close());
}

const socketOf = (node: Node, name: string) => `${node.directory}/run/${name}.sock`;

function settled(cluster: Cluster, node: Node): Promise<void> {
  return cluster.until("all groups run, and all replicas are in sync", async () => {
    const { groups, volumes } = (await node.status())!;
    const own = groups.filter(({ owner }) => owner === node.name).flatMap((it) => it.resources);
    return [...groups, ...own].every(({ state }) => state === "running") &&
      volumes.every(({ upToDate }) => upToDate.length === 2);
  });
}

for (const pair of [undefined, "fencing", "survivor"] as const) {
  longIf(pair !== undefined, e2eTest)(
    `${pair ?? "majority"}: a running group gains and loses a volume`,
    [],
    () =>
      withCluster(pair ? { pair } : {}, async (cluster) => {
        const { alpha, beta } = cluster;
        const [db, app, logs] = [service(cluster, "db"), service(cluster, "app"), new Ledger()];
        cluster.reconfigure(['/24"', `/24", ${db.toml}, ${app.toml}`]);
        await cluster.start();
        const gain: [string, string][] = [
          ["[groups.web]", `${volumeTable(cluster, "logs", 6950)}[groups.web]`],
          [app.toml, `"volume:logs", ${app.toml}`],
        ];
        const started = async (times: number) => {
          await cluster.until("app has restarted", () => app.pids().length >= times);
          await settled(cluster, alpha);
          assert.deepEqual([db.pids().length, app.pids().length], [1, times]);
        };
        const data = await whileWriting(cluster, async () => {
          cluster.reconfigure(...gain);
          const pushing = beta.bascule("config", "push");
          await waitForProblem(cluster, "push-waiting", alpha);
          await create(cluster, "logs");
          assert.match(
            (await pushing).stdout,
            /restarts process:app; starts volume:logs[^]*volume create logs/,
          );
          await started(2);
          await use(socketOf(alpha, "logs"), "logs", (nbd) => logs.writeAll(nbd, blocks(0, 64)));
          if (!pair) {
            cluster.witness.pause();
            await cluster.until("the witness is offline", async () =>
              (await beta.status())!.quorum.votes === 2);
          }
          await push(cluster, ...gain.map(([from, to]): [string, string] => [to, from]));
          await started(3);
          if (!pair) {
            cluster.witness.resume();
          }
          assert.ok(!existsSync(socketOf(alpha, "logs")));
          await push(cluster, ...gain, ['"64MiB"', '"80MiB"']);
          await started(4);
          await use(socketOf(alpha, "logs"), "logs", (nbd) =>
            logs.writeAll(nbd, blocks(32, 64)));
        });
        await alpha.powerCut();
        await cluster.waitForOwner(beta);
        await use(beta.socket, "data", (nbd) => data.verify(nbd));
        await use(socketOf(beta, "logs"), "logs", (nbd) => logs.verify(nbd));
      }),
  );
}

e2eTest(
  "groups with ordinary and shared volumes are added, moved and removed",
  [],
  () =>
    withCluster({}, async (cluster) => {
      const { alpha, beta } = cluster;
      const [job, each] = [service(cluster, "job"), service(cluster, "each")];
      const [own, pool] = [new Ledger(), new Ledger()];
      const ownSocket = async () => {
        for (const node of [alpha, beta]) await settled(cluster, node);
        return [alpha, beta].map((node) => socketOf(node, "own")).find(existsSync)!;
      };
      const tables = (node: string) =>
        volumeTable(cluster, "own", 6950) +
        volumeTable(
          cluster,
          "pool",
          6951,
          `shared = true\nattach_timeout = "${node === "alpha" ? 20 : 30}s"`,
        ) +
        `[groups.disk]\nprefer = ["alpha"]\nresources = ["volume:own"]\n` +
        `[groups.one]\nnodes = ["${node}"]\nresources = [${job.toml}]\n` +
        `[groups.all]\neverywhere = true\nresources = ["volume:pool", ${each.toml}]\n[groups.web]`;
      await cluster.start();
      await whileWriting(cluster, async () => {
        cluster.reconfigure(["[groups.web]", tables("alpha")]);
        await Promise.all([create(cluster, "own"), create(cluster, "pool")]);
        await push(cluster);
        await use(await ownSocket(), "own", (nbd) => own.writeAll(nbd, blocks(0, 16)));
        await use(socketOf(alpha, "pool"), "pool", (nbd) => pool.writeAll(nbd, blocks(0, 16)));
        assert.match(await push(cluster, [tables("alpha"), tables("beta")]), /alpha may no longer/);
        await settled(cluster, beta);
        assert.match(await push(cluster, [tables("beta"), "[groups.web]"]), /one: beta stops proc/);
        assert.deepEqual([job.pids().length, each.pids().length], [2, 2]);
        for (const pid of [...job.pids(), ...each.pids()]) {
          assert.ok(!existsSync(`/proc/${pid}/cwd`));
        }
        await push(cluster, ["[groups.web]", tables("beta")]);
        await use(await ownSocket(), "own", (nbd) => own.verify(nbd));
        await use(socketOf(beta, "pool"), "pool", (nbd) => pool.verify(nbd));
      });
      for (const node of cluster.nodes) assert.doesNotMatch(node.log, /by force/);
    }),
);

e2eTest(
  "snapshots and backups are enabled, changed and removed",
  SNAPSHOT_TOOLS,
  () =>
    withCluster({ sizeMiB: 8 }, async (cluster) => {
      const { alpha, beta, network } = cluster;
      await cluster.start();
      const plain = Deno.readTextFileSync(cluster.configuration);
      const takeEqual = async (name: string) => {
        await waitForStores(cluster, alpha);
        for (const node of [alpha, beta]) assert.ifError((await node.volume())!.store!.lastDrop);
        await snapshot(alpha, "create", name);
        assert.deepEqual(await listed(alpha), [`${name} alpha beta`]);
        assert.equal(await digest(alpha, name), await digest(beta, name));
      };
      await whileWriting(cluster, async () => {
        addStores(cluster, 'size = "32MiB"');
        assert.match(await push(cluster), /volume create data --store/);
        await create(cluster, "data", "--store");
        await takeEqual("first");
        const stored = Deno.readTextFileSync(cluster.configuration);
        Deno.mkdirSync(`${network.directory}/backups`);
        const backup = `[volumes.data.backup]\nto = "${network.directory}/backups"\nevery = "1s"`;
        await push(cluster, ["[groups.web]", `every = "1s"\nkeep = 1\n${backup}\n[groups.web]`]);
        await cluster.until("a backup is made, and a scheduled snapshot expires", () =>
          [alpha, beta].some((node) =>
            node.journal().some(({ rule }) => rule === "backup-done")
          ) &&
          alpha.log.includes("deleted snapshot scheduled"));
        Deno.writeTextFileSync(cluster.configuration, plain);
        await push(cluster);
        for (const node of [alpha, beta]) {
          await cluster.until("the store is closed", async () => !(await node.volume())!.store);
        }
        // Writes have bypassed the stores, so their snapshots must not come back.
        Deno.writeTextFileSync(cluster.configuration, stored);
        await push(cluster);
        await takeEqual("second");
      });
    }),
);

e2eTest(
  "exports, timeouts, links and fence methods change",
  [],
  () =>
    withCluster({ second: "logs", pair: "fencing" }, async (cluster) => {
      const { alpha, beta, network } = cluster;
      const common = `${network.directory}/common.sock`;
      const exported = `export = { address = "unix:${common}", mode = "0660" }`;
      const offers = (socket: string, name: string) =>
        cluster.until(
          `${socket} offers ${name}`,
          () => use(socket, name, () => Promise.resolve()).then(() => true, () => false),
        );
      await cluster.start();
      const ledger = await whileWriting(cluster, async () => {
        for (const link of [0, 1] as const) {
          const moved = [alpha, beta].map((
            { name },
          ): [string, string] => [
            `${network.address(name, link)}:6940`,
            `${network.address(name, link)}:6939`,
          ]);
          await push(cluster, ...moved);
        }
        await push(cluster, [
          'protocol = "C"',
          `${exported}\ntimeout = "3s"\ndisk_timeout = "never"`,
        ]);
        for (const name of ["data", "logs"]) await offers(common, name);
        await cluster.until(
          "the mode is set",
          () => (Deno.statSync(common).mode! & 0o777) === 0o660,
        );
        assert.ok(!existsSync(alpha.socket));
        Deno.renameSync(`${network.directory}/fence`, `${network.directory}/off`);
        await push(cluster, [exported, ""], ['/fence"', '/off"']);
        await offers(alpha.socket, "data");
      });
      await settled(cluster, alpha);
      alpha.pause();
      await cluster.waitForOwner(beta);
      await use(beta.socket, "data", (nbd) => ledger.verify(nbd));
    }),
);

long(e2eTest)(
  `a store and a volume are added beside an agent of ${LAST_RELEASE}`,
  ["xz", "cc"],
  async () => {
    const released = await releasedExecutable();
    await withCluster({}, async (cluster) => {
      const [{ alpha, beta }, logs] = [cluster, new Ledger()];
      beta.executable = released;
      await cluster.start();
      addStores(cluster, 'size = "32MiB"');
      await create(cluster, "data", "--store");
      await push(cluster);
      await waitForStores(cluster, alpha);
      cluster.reconfigure(
        ["[groups.web]", `${volumeTable(cluster, "logs", 6950)}[groups.web]`],
        ['/24"', '/24", "volume:logs"'],
      );
      Deno.writeFileSync(`${alpha.disk}.logs`, new Uint8Array(8 << 20).fill(7));
      await must(alpha.command("volume", "create", "logs", "--keep-data"));
      await must(beta.command("volume", "create", "logs"));
      await push(cluster);
      await settled(cluster, alpha);
      assert.equal(await cluster.epoch(alpha), 1);
      await use(socketOf(alpha, "logs"), "logs", (nbd) => logs.writeAll(nbd, blocks(1, 16)));
      await alpha.powerCut();
      await cluster.waitForOwner(beta);
      await use(socketOf(beta, "logs"), "logs", async (nbd) => {
        await logs.verify(nbd);
        assert.deepEqual(await nbd.read(0, 512), new Uint8Array(512).fill(7));
      });
    });
  },
);

e2eTest(
  "a push spares one group while a removed one stops, and refuses a missing TLS file",
  [],
  () =>
    withCluster({ sizeMiB: 8, second: "logs" }, async (cluster) => {
      const { alpha, beta, network } = cluster;
      const gate = `${network.directory}/gate`;
      const script =
        `trap 'until [ -e ${gate} ]; do sleep 0.1; done; exit' TERM; : >${gate}.set; sleep 300 & wait`;
      const slow =
        `[groups.two]\nnodes = ["beta"]\nresources = [{ kind = "process", name = "slow", ` +
        `command = ["/bin/sh", "-c", "${script}"], stop_timeout = "2m" }]\n`;
      cluster.reconfigure(["[groups.web]", `${slow}[groups.web]`]);
      await cluster.start();
      await cluster.until("the slow service runs", () => existsSync(`${gate}.set`));
      const pushed = push(cluster, [slow, ""], ['"volume:logs",', ""]);
      await cluster.until(
        "two is stopping",
        async () => (await beta.status())!.groups.some(({ state }) => state === "stopping"),
      );
      await sleep(1500);
      const log = alpha.log;
      Deno.writeTextFileSync(gate, "");
      await pushed;
      assert.doesNotMatch(log, /resource-stop/);
      assert.match(alpha.log, /resource-stop/);

      const tcp = `export = { address = "tcp://127.0.0.1:10809", tls = { psk = "${gate}.psk" } }`;
      cluster.reconfigure(["[volumes.data]", `[volumes.data]\n${tcp}`]);
      await refused(alpha, "config push", /gate\.psk does not exist on alpha/);
    }),
);

long(e2eTest)(
  "a health check is added to a running volume, and its failures restart and then move the group",
  [],
  () =>
    withCluster({ sizeMiB: 8, deadtime: LONG_DEADTIME }, async (cluster) => {
      const { alpha, beta, network } = cluster;
      const [sick, passed] = [`${network.directory}/sick-`, `${network.directory}/passed`];
      const health = ["/bin/sh", "-c", `[ ! -e ${sick}$BASCULE_NODE ] && touch ${passed}`];
      const keys = `health = ${JSON.stringify(health)}, monitor_interval = "200ms"`;
      const table = `{ kind = "volume", volume = "data", ${keys}, start_timeout = "10s" }`;
      await cluster.start();
      const ledger = await whileWriting(cluster, async () => {
        await push(cluster, ['"volume:data"', table]);
        await cluster.until("the check passes", () => existsSync(passed));
      });
      Deno.writeTextFileSync(`${sick}alpha`, "");
      await cluster.waitForOwner(beta);
      assert.ok(alpha.journal().some(({ rule }) => rule === "restart"));
      await use(beta.socket, "data", (nbd) => ledger.verify(nbd));
    }),
);

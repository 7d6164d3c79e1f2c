/** Shared volumes with real agents. The third node has no replica, and is not a witness in these tests. */
import assert from "node:assert/strict";
import type { NbdConnection } from "../../../src/nbd_client/nbd_connection.ts";
import { sleep } from "../../../src/os/process/timers.ts";
import { metricsText } from "../../../src/status/metrics/text.ts";
import { long } from "../../long.ts";
import { DEADTIME, LONG_DEADTIME, withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";
import type { Node } from "../node.ts";
import { CAPTURED_WRITES, readableWrites } from "../replication_capture.ts";
import { restart, startShared, waitForInstance } from "../shared_volumes.ts";
import {
  addStores,
  digest,
  fill,
  refused,
  snapshot,
  SNAPSHOT_TOOLS,
  waitForStores,
} from "../snapshots.ts";

const MIB = 1 << 20;

/** Each client writes its own range and the next client reads it, until `event` has happened. */
async function underLoad(
  clients: readonly NbdConnection[],
  event: () => Promise<unknown>,
): Promise<void> {
  let isOver = false;
  const load = async (client: NbdConnection, index: number) => {
    const reader = clients[(index + 1) % clients.length]!;
    for (let round = 0, isLast = false; !isLast; round++) {
      isLast = isOver;
      const data = new Uint8Array(round % 50 === 0 ? 2 * MIB + 512 : 4096).fill(round + 1);
      await client.write(index * 3 * MIB, data, { fua: round % 3 === 0 });
      assert.deepEqual(await reader.read(index * 3 * MIB, data.length), data);
      await sleep(5);
    }
  };
  await Promise.all([...clients.map(load), event().finally(() => isOver = true)]);
}

function hasLogged(node: Node, rule: string): boolean {
  return node.journal().some((entry) => entry.rule === rule);
}

e2eTest(
  "all instances write to a shared volume while its Primary moves and fails over",
  [],
  () =>
    withCluster({ sizeMiB: 16 }, async (cluster) => {
      const { alpha, beta, witness: diskless, nodes } = cluster;
      await startShared(cluster, "everywhere = true");
      for (const node of nodes) await waitForInstance(cluster, node);
      const clients = await Promise.all([alpha, diskless, beta].map((node) => node.nbd()));
      await underLoad(clients, () => must(diskless.command("move", "@data", "beta")));
      const status = await must(beta.command("volume", "status", "data"));
      assert.match(
        status,
        /its Primary is on beta\nGROUP.*\n(web@\w+ +\w+ +1 +[-0] +encrypted +attached\n){3}/,
      );
      const metrics = metricsText((await beta.status())!);
      assert.equal(metrics.match(/^bascule_attachment_up\{.*\} 1$/gm)?.length, 3);
      assert.match(metrics, /^bascule_attachment_waiting_requests\{.*node="beta"\} 0$/m);

      await cluster.waitInSync(beta);
      await clients.pop()!.disconnect();
      await underLoad(clients, () => beta.powerCut());
      await cluster.until("the eviction is logged", () => hasLogged(alpha, "evicted"));
      await underLoad(clients, () => beta.powerOn().then(() => waitForInstance(cluster, beta)));
      await cluster.waitInSync(alpha);
      assert.ok(await cluster.sameData());
      assert.ok(!nodes.some((node) => hasLogged(node, "attachment-failed")));
      for (const client of clients) await client.disconnect();
    }),
);

// Breaks when a link keeps its old protection, because no push carries encrypt = false.
long(e2eTest)(
  "all links follow encrypt = false and its removal, while the instances write",
  ["tcpdump"],
  () =>
    withCluster({ sizeMiB: 16, deadtime: LONG_DEADTIME }, async (cluster) => {
      const { alpha, beta, witness: diskless, nodes } = cluster;
      await startShared(cluster, "everywhere = true");
      for (const node of nodes) await waitForInstance(cluster, node);
      const clients = await Promise.all([alpha, diskless, beta].map((node) => node.nbd()));
      const change = async (from: string, to: string, protection: string, readable: number) => {
        await underLoad(clients, async () => {
          cluster.reconfigure([from, to]);
          if (to.includes("authenticate")) await must(alpha.command("config", "push"));
          await cluster.until(`all four links are ${protection}`, async () => {
            const { peers, shared } = (await alpha.volume())!;
            const links = [...peers, ...shared!.attachments];
            return links.filter((link) => link.protection === protection).length === 4;
          });
        });
        await cluster.waitInSync(alpha);
        assert.equal(await readableWrites(cluster, clients[2]!), readable);
      };
      await change("shared = true", "shared = true\nencrypt = false", "plain", CAPTURED_WRITES);
      await change("encrypt", "authenticate = true\nencrypt", "authenticated", CAPTURED_WRITES);
      await change("encrypt = false", "", "encrypted", 0);
      assert.ok(await cluster.sameData());
      assert.ok(!nodes.some((node) => hasLogged(node, "attachment-failed")));
      for (const client of clients) await client.disconnect();
    }),
);

e2eTest(
  "a group without a disk keeps its shared volume through restarts, a resize and a rollback",
  SNAPSHOT_TOOLS,
  () =>
    withCluster({ sizeMiB: 8 }, async (cluster) => {
      const { alpha, witness: diskless } = cluster;
      addStores(cluster, 'size = "32MiB"');
      // No node fails in this test, and a long lease lets a busy machine adopt the groups in time.
      cluster.reconfigure([`deadtime = "${DEADTIME}ms"`, 'deadtime = "10s"']);
      await startShared(cluster, 'prefer = ["witness"]');
      await cluster.waitForOwner(diskless);
      await assert.rejects(alpha.nbd());

      const client = await diskless.nbd();
      cluster.reconfigure([":6941", ":6951"]);
      await underLoad([client], () =>
        refused(alpha, "config push", /I\/O would fail. Run "bascule stop web"/));
      cluster.reconfigure([":6951", ":6941"]);
      await underLoad([client], () =>
        restart(alpha));
      await restart(diskless, /NBD clients of data would lose their connections/);
      await client.disconnect();
      await restart(diskless);
      await cluster.waitForOwner(diskless);
      assert.ok(hasLogged(diskless, "adopted") && !hasLogged(diskless, "attachment-failed"));

      await cluster.waitInSync(alpha);
      cluster.reconfigure(['size = "8MiB"', 'size = "12MiB"']);
      await must(alpha.command("volume", "resize", "data"));
      await fill(diskless, 1, "0 12M");
      const good = await digest(diskless);
      await waitForStores(cluster, alpha);
      await snapshot(alpha, "create", "good");
      await fill(diskless, 2, "1M 2M");
      await refused(alpha, "snapshot rollback data good --yes", /Run "bascule stop web" first/);
      await refused(alpha, "stop @data", /group web is using volume data/);
      assert.match(await must(diskless.command("stop", "web")), /data remains available on alpha/);
      await snapshot(alpha, "rollback", "good", "--yes");
      assert.equal(await digest(alpha), good);
      await must(alpha.command("start", "web"));
      assert.equal(await digest(diskless), good);
      await must(alpha.command("move", "web", "alpha"));
      // A direct cable loses its address with its carrier. The local attachment must not depend on it.
      await must(
        cluster.network.on("alpha", [
          "ip",
          "address",
          "flush",
          "to",
          cluster.network.address("alpha", 1),
        ]),
      );
      assert.equal(await digest(alpha), good);
    }),
);

e2eTest(
  "the thread of a relay is replaced after a crash, while the other instances keep running",
  [],
  () =>
    withCluster({ sizeMiB: 8 }, async (cluster) => {
      const { alpha, beta } = cluster;
      // The thread throws when it cannot create its socket.
      Deno.mkdirSync(`${beta.socket}/obstacle`, { recursive: true, mode: 0o700 });
      await startShared(cluster, "everywhere = true");
      await waitForInstance(cluster, alpha);
      const client = await alpha.nbd();
      await underLoad([client], async () => {
        await cluster.until("the relay crashes", () => beta.log.includes("I/O thread failed"));
        Deno.removeSync(beta.socket, { recursive: true });
        await waitForInstance(cluster, beta);
      });
      const clients = [client, await beta.nbd()];
      await underLoad(clients, () => Promise.resolve());
      for (const each of clients) await each.disconnect();
    }),
);

e2eTest(
  "an instance that is paused or cannot reach the Primary is evicted, and returns automatically",
  [],
  () =>
    withCluster({ sizeMiB: 16 }, async (cluster) => {
      const { alpha, witness: diskless, nodes, network } = cluster;
      await startShared(cluster, "everywhere = true", 'attach_timeout = "8s"');
      for (const node of nodes) await waitForInstance(cluster, node);
      const evictions = (count: number) =>
        cluster.until("the instance is evicted", () =>
          alpha.journal().filter(({ rule }) => rule === "evicted").length >= count);
      const [client, stale] = [await alpha.nbd(), await diskless.nbd()];
      diskless.pause();
      const late = assert.rejects(stale.write(8 * MIB, new Uint8Array(512).fill(1)));
      await underLoad([client], () =>
        evictions(1));
      diskless.resume();
      await late;
      await stale.close();
      await cluster.until("the instance has a new epoch", async () =>
        (await diskless.volume())?.shared?.attachments[0]?.epoch === 2);
      await waitForInstance(cluster, diskless);
      assert.deepEqual(await client.read(8 * MIB, 512), new Uint8Array(512));

      await network.plug(diskless.name, false, [1]);
      await underLoad([client], () =>
        evictions(2));
      assert.ok(hasLogged(alpha, "attachment-awaited"));
      await network.plug(diskless.name, true, [1]);
      await waitForInstance(cluster, diskless);
      await client.disconnect();
      for (const node of nodes) {
        assert.equal(await node.stop(), 0);
      }
    }),
);

e2eTest(
  "an existing volume keeps its data when it becomes shared, and when that is undone",
  SNAPSHOT_TOOLS,
  () =>
    withCluster({ sizeMiB: 8 }, async (cluster) => {
      const { alpha, beta, witness, configuration } = cluster;
      await cluster.start();
      const plain = Deno.readTextFileSync(configuration);
      const push = (text: string) => {
        Deno.writeTextFileSync(configuration, text);
        return must(alpha.command("config", "push"));
      };
      let owner = alpha;
      for (const text of [plain.replace("[volumes.data]", "$&\nshared = true"), plain]) {
        await fill(owner, text.length % 256, "0 8M");
        const written = await digest(owner);
        await assert.rejects(push(text), /shared cannot change while a group uses the volume/);
        const unused = text.slice(0, text.indexOf("[groups.web]"));
        if (text === plain) await assert.rejects(push(unused), /"bascule stop web" first/);
        await must(alpha.command("stop", "web"));
        await push(unused);
        for (const node of [witness, beta, alpha]) {
          await node.stop();
          node.start();
          await cluster.until(
            "the agent has a quorum",
            async () => !!(await node.status())?.quorum.have,
          );
        }
        await push(text);
        await must(alpha.command("start", "web"));
        owner = await cluster.waitForAnyOwner();
        assert.equal(await digest(owner), written);
      }
    }),
);

e2eTest(
  "an instance whose I/O thread hangs is evicted, and returns with a new thread",
  ["python3"],
  () =>
    withCluster({ sizeMiB: 8 }, async (cluster) => {
      // Breaks when all instances wait forever for a node whose agent still renews its lease.
      const { alpha, witness: diskless, nodes } = cluster;
      await startShared(
        cluster,
        "everywhere = true",
        `attach_timeout = "${Math.max(4000, 4 * DEADTIME)}ms"`,
      );
      for (const node of nodes) await waitForInstance(cluster, node);
      const client = await alpha.nbd();
      const starts = () => diskless.journal().filter(({ rule }) => rule === "running").length;
      await cluster.until("the start is logged", () => starts() > 0);
      const args = [new URL("../hold_workers.py", import.meta.url).pathname, `${diskless.pid}`];
      const holder = new Deno.Command("python3", { args, stdin: "piped" }).spawn();
      try {
        await underLoad([client], () => cluster.until("the instance is back", () => starts() > 1));
      } finally {
        await holder.stdin.close();
        await holder.status;
      }
      assert.ok(
        diskless.journal().some(({ text }) => text.includes("I/O thread has not responded")),
      );
      // The old thread now ends, and must leave the socket of the new one alone.
      await sleep(300);
      const clients = [client, await diskless.nbd()];
      await underLoad(clients, () => Promise.resolve());
      for (const each of clients) await each.disconnect();
    }),
);

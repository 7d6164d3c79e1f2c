/**
 * Tests clients with requests in flight while their server goes away. By default, each transport is
 * tested with one event. `BASCULE_CLIENT_ROUNDS` runs that many rounds of all events, with more
 * client implementations.
 */
import assert from "node:assert/strict";
import { makeCertificates } from "../../dataplane/certificates.ts";
import { sized } from "../../size.ts";
import { BusyClients, type ClientKind, type Transport } from "../busy_clients.ts";
import { CLIENT_ADDRESS, type Cluster, VIRTUAL_ADDRESS, withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";
import type { Node } from "../node.ts";

const ROUNDS = Number(Deno.env.get("BASCULE_CLIENT_ROUNDS") ?? sized(0, 1));
const MORE: ClientKind[] = ROUNDS > 0 ? ["nbdkit", "nbdfuse"] : [];

type Event = (cluster: Cluster, owner: Node, round: number) => Promise<void>;

const move: Event = async (cluster, owner) => {
  await must(owner.command("move", "web", cluster.other(owner).name));
  await must(owner.command("unmove", "web"));
};

const powerCut: Event = async (cluster, owner) => {
  await owner.powerCut();
  await cluster.waitForOwner(cluster.other(owner));
  await owner.powerOn();
};

const restart: Event = async (_cluster, owner, round) => {
  await (round % 2 === 0 ? owner.kill() : owner.stop());
  owner.start();
};

/** The symbolic link through which Unix socket clients reach the active node. */
function link({ network }: Cluster): string {
  return `${network.directory}/owner.sock`;
}

function unix(cluster: Cluster): Transport {
  const path = link(cluster);
  return { uri: `nbd+unix:///data?socket=${path}`, server: `server.type=unix,server.path=${path}` };
}

function tcp(cluster: Cluster, tls = '"none"'): Transport {
  const where = `address = "tcp://${VIRTUAL_ADDRESS}:10809", allow = ["${CLIENT_ADDRESS}"]`;
  cluster.reconfigure(["[volumes.data]", `[volumes.data]\nexport = { ${where}, tls = ${tls} }`]);
  const server = `server.type=inet,server.host=${VIRTUAL_ADDRESS},server.port=10809`;
  return { uri: `nbd://${VIRTUAL_ADDRESS}/data`, server };
}

async function tls(cluster: Cluster): Promise<Transport> {
  const certificates = `${cluster.network.directory}/tls`;
  const { certificate, key } = (await makeCertificates(certificates, `IP:${VIRTUAL_ADDRESS}`)).tls;
  const { server } = tcp(cluster, `{ certificate = "${certificate}", key = "${key}" }`);
  const uri = `nbds://${VIRTUAL_ADDRESS}/data?tls-certificates=${certificates}`;
  return { uri, server, certificates };
}

for (const [reach, only] of [[unix, restart], [tcp, move], [tls, powerCut]] as const) {
  e2eTest(
    `over ${reach.name}, clients with requests in flight only pause when their server goes away`,
    ["fio", "qemu-img", "qemu-io", "qemu-nbd", "nbdsh", "openssl", ...MORE],
    () =>
      withCluster({ sizeMiB: 16 }, async (cluster) => {
        // Breaks when a request fails or hangs, or an acknowledged write is lost.
        const way = await reach(cluster);
        await cluster.start();
        let owner = cluster.alpha;
        await must(["ln", "-sf", owner.socket, link(cluster)]);
        await using clients = new BusyClients(cluster, way, ["libnbd", "qemu-img", "fio", ...MORE]);
        await clients.waitForProgress();
        for (let round = 0; round < (ROUNDS || 1); round++) {
          for (const event of ROUNDS > 0 ? [move, powerCut, restart] : [only]) {
            const before = clients.interruptions;
            await event(cluster, owner, round);
            owner = await cluster.waitForAnyOwner();
            await must(["ln", "-sf", owner.socket, link(cluster)]);
            await clients.waitForProgress();
            assert.ok(clients.interruptions > before, `${event.name}: nothing was in flight`);
            await cluster.waitInSync(owner);
          }
        }
        await clients.finish();
        await cluster.waitForSameData();
      }),
  );
}

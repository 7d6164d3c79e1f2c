/** Clusters whose machines have nothing but the copied executable, and at most BusyBox. */
import assert from "node:assert/strict";
import { addBusyBox, BUSYBOX, inRoot, makeRoot, put } from "../../portable/root.ts";
import { type Cluster, DEADTIME, VIRTUAL_ADDRESS, withCluster } from "../cluster.ts";
import { blocks, Ledger } from "../ledger.ts";
import { e2eTest, must, run } from "../network.ts";
import type { Node } from "../node.ts";
import { say } from "../restarts.ts";

const SERVER = '{ kind = "process", name = "web", user = "www", ' +
  'command = ["httpd", "-f", "-p", "8080", "-h", "/www"] }';

const rootOf = (node: Node) => `${node.directory}-root`;

function confine({ key, configuration }: Cluster, node: Node): void {
  const root = rootOf(node);
  makeRoot(root, node.executable);
  for (const path of [key, configuration]) put(root + path, Deno.readFileSync(path), 0o600);
  node.enter = [...node.enter, ...inRoot(root, node.directory)];
  node.executable = "/bascule";
}

async function install(cluster: Cluster, node: Node): Promise<void> {
  const root = rootOf(node);
  confine(cluster, node);
  await addBusyBox(root);
  put(`${root}/etc/passwd`, "root:x:0:0::/:/bin/sh\nwww:x:80:80::/www:/bin/sh\n");
  put(`${root}/etc/group`, "root:x:0:\nwww:x:80:\nlogs:x:81:www\n");
  put(`${root}/www/index.html`, node.name);
}

/** The pid of the node's web server. Its children, which serve requests, lead no session. */
async function serverOn({ network }: Cluster, node: Node): Promise<number | undefined> {
  for (const pid of await network.pids(node.name)) {
    const stat = await Deno.readTextFile(`/proc/${pid}/stat`).catch(() => "");
    if (/^(\d+) \(httpd\) \S \d+ \1 /.test(stat)) return pid;
  }
  return undefined;
}

async function assertServes(cluster: Cluster, node: Node): Promise<number> {
  const get = ["/bin/busybox", "wget", "-Y", "off", "-qO-", `http://${VIRTUAL_ADDRESS}:8080/`];
  await cluster.until(
    `${node.name} answers at the virtual IP address`,
    async () => (await run(cluster.network.on("client", get))).stdout === node.name,
  );
  const pid = (await serverOn(cluster, node))!;
  const status = Deno.readTextFileSync(`/proc/${pid}/status`);
  assert.match(status, /^Uid:(\t80){4}\nGid:(\t80){4}\n[^]*^Groups:\t80 81 $/m);
  assert.doesNotMatch(Deno.readTextFileSync(`/proc/${pid}/environ`), /LD_|DENO/);
  assert.doesNotMatch((await run(["ls", "-l", `/proc/${pid}/fd`])).stdout, /memfd/);
  return pid;
}

async function failOver(
  cluster: Cluster,
  victim: Node,
  ledger: Ledger,
  fault: () => Promise<void>,
) {
  const [heir, before, writer] = [cluster.other(victim), ledger.acknowledged, await victim.nbd()];
  const load = ledger.load(writer, blocks(0, 64));
  await cluster.until("writes are acknowledged", () => ledger.acknowledged > before + 200);
  await fault();
  await load;
  await writer.close();
  await cluster.waitForOwner(heir);
  await assertServes(cluster, heir);
  const reader = await heir.nbd();
  await ledger.verify(reader).finally(() => reader.close());
}

// Breaks when the agent or its guard needs a library or a program of a full system.
e2eTest(
  "three BusyBox roots fail over a volume, a process and an address",
  [BUSYBOX],
  () =>
    withCluster({ stateOnDisk: true, sizeMiB: 8, resources: [SERVER] }, async (cluster) => {
      const [{ alpha, beta, network }, ledger] = [cluster, new Ledger()];
      for (const node of cluster.nodes) await install(cluster, node);
      await say(alpha, "check", "--host");
      await cluster.start();
      await assertServes(cluster, alpha);
      await cluster.until(
        "the slow encryption is reported",
        async () => /beta has no libcrypto/.test((await alpha.bascule("health")).stdout),
      );
      await failOver(cluster, alpha, ledger, () => alpha.kill());
      assert.ok(!(await network.addresses("alpha")).includes(VIRTUAL_ADDRESS));
      await cluster.until(
        "the guard has ended the service",
        async () => !await serverOn(cluster, alpha),
      );
      alpha.start();
      await cluster.waitInSync(beta);
      await failOver(cluster, beta, ledger, () => beta.powerCut());
    }),
);

// Breaks when the new executable depends on the memory files of the previous one.
e2eTest(
  "an upgrade in a BusyBox root keeps the service running",
  [BUSYBOX],
  () =>
    withCluster({ stateOnDisk: true, sizeMiB: 8, resources: [SERVER] }, async (cluster) => {
      const { alpha } = cluster;
      // The lease must outlast a restart on a busy machine.
      cluster.reconfigure([`"${DEADTIME}ms"`, '"20s"']);
      await install(cluster, alpha);
      await cluster.start();
      const server = await assertServes(cluster, alpha);
      await must([...alpha.enter, "sh", "-ec", "cp /bascule /new; mv /new /bascule"]);
      await say(alpha, "restart");
      assert.doesNotMatch(Deno.readLinkSync(`/proc/${alpha.pid}/exe`), /deleted/);
      await cluster.waitInSync(alpha);
      assert.equal(await assertServes(cluster, alpha), server);
    }),
);

// Breaks when a volume or an address needs any file of the host, even a shell or /etc/passwd.
e2eTest(
  "agents in empty roots move a volume and an address",
  [],
  () =>
    withCluster({ stateOnDisk: true, sizeMiB: 8 }, async (cluster) => {
      for (const node of cluster.nodes) confine(cluster, node);
      await cluster.start();
      await say(cluster.alpha, "move", "web", "beta");
      await cluster.waitForOwner(cluster.beta);
      assert.ok((await cluster.network.addresses("beta")).includes(VIRTUAL_ADDRESS));
      const notice = await must([...cluster.alpha.enter, "/bascule", "version", "--licenses"]);
      assert.match(
        notice,
        /apt-get source glibc=2\.\d+-[^]*RUNTIME LIBRARY EXCEPTION[^]*GNU LESSER/,
      );
    }),
);

// Breaks when a missing program is discovered only during a failover.
e2eTest(
  "check --host names what a minimal system lacks",
  [BUSYBOX],
  () =>
    withCluster({ stateOnDisk: true, resources: ['"mount:/srv"', SERVER] }, async (cluster) => {
      const { alpha } = cluster;
      cluster.reconfigure(['6941" }', '6941", store = "/store" }'], [
        "[groups.web]",
        '[volumes.data.backup]\nto = "/backups"\ntest = { every = "24h" }\n[groups.web]',
      ]);
      confine(cluster, alpha);
      const empty = (await alpha.bascule("check", "--host")).stderr;
      assert.match(empty, /mount:\/srv: alpha does not have mount, umount, find/);
      assert.match(empty, /snapshots: alpha does not have .*fsfreeze/);
      assert.match(empty, /user www does not exist/);
      assert.match(empty, /note: bascule uses its bundled glibc 2\./);
      assert.match(empty, /note: volumes.data: alpha has no libcrypto/);
      assert.match(
        empty,
        /note: .* cannot check the file system before mounting it. Install blkid/,
      );
      await addBusyBox(rootOf(alpha));
      const small = (await alpha.bascule("check", "--host")).stderr;
      assert.doesNotMatch(small, /alpha does not have/);
      assert.match(
        small,
        /backup.test: .* requires setpriv, unshare, nsenter, mount from util-linux/,
      );
    }),
);

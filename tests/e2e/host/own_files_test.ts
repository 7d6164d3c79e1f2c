/**
 * Tests the files that each node has: logs, scripts and the key. The checks share one cluster,
 * because its start is slow.
 */
import assert from "node:assert/strict";
import { shellLine } from "../../../src/base/quote.ts";
import { sh } from "../../shell.ts";
import { type Cluster, LONG_DEADTIME, withCluster } from "../cluster.ts";
import { blocks, Ledger } from "../ledger.ts";
import { e2eTest, must } from "../network.ts";
import { withOwnFiles } from "../own_files.ts";

const SERVICE = '{ kind = "process", name = "chatty", command = ["sh", "ETC/serve"] }';
const COMPARE = 'compare = ["ETC/app"]';

e2eTest(
  "resource logs are stored separately, files are compared and copied, and the key is rotated under load",
  ["ssh", "sshd"],
  () =>
    withCluster(
      { deadtime: LONG_DEADTIME, resources: [SERVICE], group: [COMPARE] },
      async (cluster) => {
        const ssh = await withOwnFiles(cluster);
        await sh(
          cluster.network.directory,
          `echo 'exec sleep 3000' >beta/etc/serve
      mkdir alpha/etc/app beta/etc/app; echo old >beta/etc/app/conf; touch -d 2020-01-01 beta/etc/app/conf
      echo new | install -m 640 /dev/stdin alpha/etc/app/conf
      echo 'seq -f "GET /%g" 5000; exec tail -s 0.1 -f $0.says' >alpha/etc/serve; touch alpha/etc/serve.says`,
        );
        await cluster.start();
        await showsLogs(cluster);
        assert.match(
          (await cluster.witness.bascule("health")).stdout,
          /serve differs between nodes\s+\(alpha:\s+\w{12},\s+beta:\s+\w{12}\)/,
        );
        await sh(cluster.network.directory, "cp alpha/etc/serve beta/etc");
        await copiesFile(cluster, ssh);
        await refusesRotation(cluster, ssh);
        await rotates(cluster, ssh);
        await cluster.until(
          "the files are the same",
          async () => !(await must(cluster.witness.command("status"))).includes("file-differs"),
        );
      },
    ),
);

async function showsLogs(cluster: Cluster): Promise<void> {
  const { alpha } = cluster;
  const logs = (...more: string[]) => alpha.command("logs", "web", ...more);
  let all = "";
  await cluster.until(
    "the last line",
    async () => (all = await must(logs("--last=9999"))).includes("GET /5000"),
  );
  assert.equal(all.match(/^[-\d]+ [:.\d]+ process:chatty GET/gm)?.length, 5000);
  assert.equal(alpha.log.match(/GET/g)?.length, 100);
  assert.ok(!JSON.stringify(alpha.journal()).includes("GET"));
  // `logs -f` exits when its reader closes the pipe.
  const follow = `${shellLine(...logs("chatty", "-f", "--json", "--last=1"))} |
    (read first; echo later >>${alpha.directory}/etc/serve.says; grep -m1 later)`;
  const { resource, text } = JSON.parse(await must(["sh", "-c", follow]));
  assert.deepEqual([resource, text], ["process:chatty", "later"]);
  const wrong = await alpha.bascule("logs", "web", "chaty");
  assert.equal(wrong.code, 2);
  assert.match(wrong.stderr, /web has no resource chaty\. Specify one of .*process:chatty/);
}

async function copiesFile(cluster: Cluster, ssh: string): Promise<void> {
  const { alpha, beta, nodes, network: { directory } } = cluster;
  const path = `${directory}/etc/app/conf`;
  for (const node of nodes) {
    await cluster.until(
      `${node.name} reports the file`,
      async () =>
        (await node.status())?.health?.problems.some(({ summary }) =>
          summary === `${path} is newer on alpha than on beta.`
        ) ?? false,
    );
  }
  const refused = await beta.bascule("config", "copy", path, ssh);
  assert.match(refused.stderr, /is newer on alpha.*Add --yes/s);
  assert.equal(await sh(directory, "ls -A alpha/etc/app"), "conf\n");
  const said = await must(alpha.command("config", "copy", path, "--to", "beta", ssh));
  const kept = /kept the previous file as (\S+)/.exec(said)![1];
  assert.equal(
    await sh(`${directory}/beta/etc/app`, `cat conf ${kept}; stat -c %a conf`),
    "new\nold\n640\n",
  );
}

async function refusesRotation(cluster: Cluster, ssh: string): Promise<void> {
  const { alpha, witness, network } = cluster;
  const files = "find */etc -type f -exec md5sum {} + | sort";
  const before = await sh(network.directory, `chmod 644 witness/etc/key; ${files}`);
  const { code, stderr } = await alpha.bascule("config", "rotate-key", ssh);
  assert.equal(code, 1);
  assert.match(stderr, /^witness: .*"chmod 600"\nNo key was changed/);
  await cluster.until(
    "the witness reports its key file",
    () => witness.journal().some(({ rule }) => rule === "keys-refused"),
  );
  assert.equal(await sh(network.directory, `chmod 600 witness/etc/key; ${files}`), before);
}

async function rotates(cluster: Cluster, ssh: string): Promise<void> {
  const { alpha, beta, nodes, network } = cluster;
  const epoch = await cluster.epoch(alpha);
  const [ledger, nbd] = [new Ledger(), await alpha.nbd()];
  const logged = nodes.map((node) => node.journal().length);
  let isOver = false;
  const rotation = beta.bascule("config", "rotate-key", ssh).finally(() => isOver = true);
  while (!isOver) await ledger.writeAll(nbd, blocks(0, 8));
  const { code, stderr } = await rotation;
  assert.equal(code, 0, stderr);
  await ledger.verify(nbd);
  nbd.close();
  assert.ok(await cluster.sameData());
  const onDisks = await sh(network.directory, "grep -rh '^[0-9]' */etc | uniq -c");
  assert.match(onDisks, /^ *3 2 \w{64}\n$/);
  assert.deepEqual((await alpha.status())?.keys, { alpha: [2], beta: [2], witness: [2] });
  assert.equal(await cluster.epoch(alpha), epoch);
  const troubles = ["peer-dead", "frames-refused", "keys-refused"];
  assert.deepEqual(
    nodes.flatMap((node, at) => node.journal().slice(logged[at])).filter(({ rule }) =>
      troubles.includes(rule)
    ),
    [],
  );
  for (const what of ["disconnect", "connect"]) await must(beta.command("volume", what, "data"));
  await cluster.waitInSync(alpha);
}

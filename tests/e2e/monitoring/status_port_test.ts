/** Tests the responses to load balancers and browsers before, during and after a failover. */
import assert from "node:assert/strict";
import { readTextOrEmpty } from "../../../src/os/best_effort.ts";
import { identityOf, isRunning, parentOf } from "../../../src/os/process/process.ts";
import { long } from "../../long.ts";
import { releasedExecutable } from "../../released/releases.ts";
import { Hosts, NEEDS } from "../../resource/vm/hosts.ts";
import { assertWithoutMarker, MARKER, readingCommand } from "../../status/served.ts";
import { type Cluster, withCluster } from "../cluster.ts";
import { e2eTest, must, type Network } from "../network.ts";
import type { Node } from "../node.ts";
import { addStores } from "../snapshots.ts";

/** Only a privileged process can bind this port. */
const PORT = 940;
const STATUS = `[status]\nlisten = "0.0.0.0:${PORT}"\nallow = ["10.88.0.100"]\n[groups.web]\n`;
const ASK = `
const answer = await fetch(Deno.args[0], { signal: AbortSignal.timeout(2000) }).then(
  async (response) => response.status + " " + await response.text(),
  () => "no answer",
);
console.log(answer.trim());
`;

/** Requests a URL from `host`, and returns the status code and the body. */
async function ask(network: Network, host: string, url: string): Promise<string> {
  const command = [Deno.execPath(), "eval", "--quiet", ASK, url];
  return (await must(network.on(host, command))).trim();
}

/** Connects to a node's status port, and returns the process that has accepted the connection. */
async function acceptorOn(cluster: Cluster, node: Node): Promise<number> {
  const { network } = cluster;
  const hold = `exec 3<>/dev/tcp/${network.address(node.name, 0)}/${PORT}; read <&3`;
  const [program, ...args] = network.on("client", ["bash", "-c", hold]);
  await using _client = new Deno.Command(program!, { args, stdin: "null" }).spawn();
  const list = network.on(node.name, ["ss", "-Htnp", "state", "established", `sport = :${PORT}`]);
  let owners: string[] = [];
  await cluster.until("the connection is accepted", async () => {
    owners = (await must(list)).match(/(?<=pid=)\d+/g) ?? [];
    return owners.length > 0;
  });
  assert.equal(new Set(owners).size, 1);
  return Number(owners[0]);
}

/** Examines a process from outside. Credentials belong to each thread. */
function assertUnprivileged(pid: number): void {
  for (const { name } of Deno.readDirSync(`/proc/${pid}/task`)) {
    const status = readTextOrEmpty(`/proc/${pid}/task/${name}/status`);
    // An idle thread of the runtime may have exited.
    if (status === "" && name !== String(pid)) continue;
    assert.match(status, /^Uid:(\t65534){4}\nGid:(\t65534){4}\n[^]*^Groups:\s*$/m);
    assert.match(status, /^CapInh:\t0+\nCapPrm:\t0+\nCapEff:\t0+\n[^]*^NoNewPrivs:\t1$/m);
  }
  assert.equal(Deno.statSync(`/proc/${pid}/mem`).uid, 0, "the process is not dumpable");
  assert.doesNotMatch(Deno.readTextFileSync(`/proc/${pid}/environ`), /(^|\0)PATH=/);
  for (const { name } of Deno.readDirSync(`/proc/${pid}/fd`)) {
    const target = targetOf(`/proc/${pid}/fd/${name}`);
    assert.match(target, /^(pipe:|socket:|anon_inode:|\/memfd:bascule\.js|\/dev\/null$|$)/);
  }
}

function targetOf(link: string): string {
  try {
    return Deno.readLinkSync(link);
  } catch {
    return ""; // The connection has been closed.
  }
}

e2eTest(
  "pushing [status] opens the status port, and only one node at a time reports that it runs the group",
  ["bash", "ss"],
  () =>
    withCluster({}, async (cluster) => {
      // Breaks when a load balancer is directed to a passive node, or cannot find the active node.
      const { alpha, beta, witness, network } = cluster;
      const web = (node: { readonly name: string }) =>
        ask(network, "client", `http://${network.address(node.name, 0)}:${PORT}/health/groups/web`);
      await cluster.start();
      assert.equal(await web(alpha), "no answer");

      cluster.reconfigure(["[groups.web]\n", STATUS]);
      const pushed = await must(alpha.command("config", "push"));
      assert.match(pushed, /^ {2}status\.listen was not set, becomes "0\.0\.0\.0:940"$/m);
      await cluster.until("alpha answers", async () => await web(alpha) !== "no answer");
      assert.equal(await web(alpha), "200 web is running on alpha");
      await cluster.until("beta answers", async () => await web(beta) !== "no answer");
      assert.equal(await web(beta), "503 web is running on alpha, not on beta");
      const own = `http://${network.address("alpha", 0)}:${PORT}/health`;
      await cluster.until(
        "alpha is healthy",
        async () => await ask(network, "client", own) === "200 alpha is healthy (3 of 3 votes)",
      );
      assert.equal(await ask(network, "witness", own), "no answer", "it is not in allow");

      // Breaks when a flaw in the server would give a client the agent's privileges or files.
      const server = await acceptorOn(cluster, alpha);
      assert.equal(parentOf(server), alpha.pid);
      assertUnprivileged(server);

      await alpha.powerCut();
      const heard: string[] = [];
      await cluster.until("beta says that it runs the group", async () => {
        heard.push(await web(beta));
        return heard.at(-1) === "200 web is running on beta";
      });
      assert.ok(heard.slice(0, -1).every((answer) => answer.startsWith("503 ")), heard.join("\n"));
      assert.equal(await web(alpha), "no answer");
      const page = `http://${network.address("witness", 0)}:${PORT}/`;
      await cluster.until(
        "the witness's page says that alpha is unreachable",
        async () => /alpha is unreachable/.test(await ask(network, "client", page)),
      );

      await alpha.powerOn();
      await cluster.waitInSync(beta);
      const back = "503 web is running on beta, not on alpha";
      await cluster.until("alpha knows who runs it", async () => await web(alpha) === back);

      // Breaks when a process that hangs keeps the port from the next agent.
      for (const end of [() => must(alpha.command("restart")), () => alpha.kill()]) {
        await cluster.until("alpha answers", async () => await web(alpha) === back);
        const hung = identityOf(await acceptorOn(cluster, alpha))!;
        Deno.kill(hung.pid, "SIGSTOP");
        await end();
        await cluster.until("the process of the port has ended", () => !isRunning(hung));
      }
      assert.equal(await witness.stop(), 0, "an open port does not keep an agent from ending");
    }),
);

// Breaks when a load balancer drops the active node while the verdict is OK.
long(e2eTest)("a status port that is taken is a problem, and one that hangs is replaced", [
  "bash",
  "ss",
], () =>
  withCluster({}, async (cluster) => {
    const { alpha, witness, network } = cluster;
    const url = `http://${network.address("alpha", 0)}:${PORT}/health/groups/web`;
    const answers = async () => await ask(network, "client", url) === "200 web is running on alpha";
    const isReported = async () =>
      (await witness.status())?.health?.problems.some(({ id }) =>
        id === "status-port-failed:alpha"
      );
    const listen = `await Deno.listen({ port: ${PORT} }).accept()`;
    const [program, ...args] = network.on("alpha", [Deno.execPath(), "eval", listen]);
    {
      await using _other = new Deno.Command(program!, { args, stdin: "null" }).spawn();
      const list = network.on("alpha", ["ss", "-Hltn", `sport = :${PORT}`]);
      await cluster.until("the port is taken", async () => await must(list) !== "");
      cluster.reconfigure(["[groups.web]\n", STATUS]);
      await cluster.start();
      await cluster.until("the witness reports the port", async () => await isReported() === true);
    }
    await cluster.until("alpha answers", answers);
    await cluster.until("the problem has ended", async () => await isReported() === false);

    const hung = identityOf(await acceptorOn(cluster, alpha))!;
    Deno.kill(hung.pid, "SIGSTOP");
    await cluster.until("the process has been killed", () => !isRunning(hung));
    await cluster.until("alpha answers again", answers);
    assert.equal(alpha.log.match(/has not responded for 10 s/g)?.length, 1);
    assert.doesNotMatch(witness.log, /status port failed/, "an idle process is kept");
  }));

const DIAGNOSIS = "did not start: no interface of alpha has an address in the network";

/** Adds a group for each way in which a service can fail, and returns their names. */
function addFailingGroups({ network: { directory }, nodes, configuration }: Cluster): string[] {
  Deno.mkdirSync(`${directory}/resource.d/test`, { recursive: true });
  for (const node of nodes) node.enter = [...node.enter, "env", `OCF_ROOT=${directory}`];
  const script = (name: string, body: string) => {
    Deno.writeTextFileSync(`${directory}/${name}`, `#!/bin/sh\n${body}\n`, { mode: 0o755 });
    return `${directory}/${name}`;
  };
  const dies = script("dies", 'sleep 1; echo "$1"; echo "fatal $DSN" >&2; exit 41');
  const fails = script("fails", 'echo "$1"; exit 42');
  script(
    "resource.d/test/agent",
    'case $1 in start) echo "ocf-exit-reason:$OCF_RESKEY_dsn" >&2; exit 43;; monitor) exit 7;; esac',
  );
  const init = script(
    "init",
    `case $1 in start) echo ${MARKER}-4; exit 44;; status) exit 3;; esac`,
  );
  const resources = {
    process: `kind = "process", name = "dies", command = ["${dies}", "${MARKER}-0"], ` +
      `environment = { DSN = "${MARKER}-1" }`,
    command:
      `kind = "command", name = "fails", start = ["${fails}", "${MARKER}-2"], stop = ["true"]`,
    ocf: `kind = "ocf", agent = "test:agent", parameters = { dsn = "${MARKER}-3" }`,
    lsb: `kind = "lsb", script = "${init}"`,
    health: `kind = "process", name = "sick", command = ["sleep", "1000"], start_timeout = "3s", ` +
      `health = ["${fails}", "${MARKER}-4"]`,
    address: 'kind = "ip", address = "203.0.113.9/24"',
  };
  const tables = Object.entries(resources)
    .map(([name, resource]) => `[groups.${name}]\nresources = [{ ${resource} }]\n`);
  Deno.writeTextFileSync(configuration, tables.join(""), { append: true });
  return Object.keys(resources);
}

/** All that a node's port serves. It must not contain the marker. */
async function everything({ network }: Cluster, node: Node, groups: string[]): Promise<string> {
  const command = readingCommand(network.address(node.name, 0), PORT, groups);
  const served = await must(network.on("client", command));
  assertWithoutMarker(served);
  return served;
}

// Breaks when a password that a service prints reaches the network, a report or a local user.
long(e2eTest)("the texts of services and the files of the last release become private", [
  "bash",
], async () => {
  const released = await releasedExecutable();
  await withCluster({}, async (cluster) => {
    const { alpha, beta, witness, configuration } = cluster;
    const current = alpha.executable;
    addStores(cluster);
    cluster.reconfigure(["[groups.web]\n", STATUS]);
    const groups = addFailingGroups(cluster);
    const assertWithheld = (node: Node, done: (served: string) => boolean | Promise<boolean>) =>
      cluster.until(`the port of ${node.name} shows the failures`, async () => {
        const served = await everything(cluster, node, groups);
        const hasCodes = [41, 42, 43, 44].every((code) => served.includes(`(exit code ${code})`));
        return hasCodes && await done(served);
      });
    const haveFailed = async () => {
      const status = await witness.status();
      return status?.groups.filter(({ failed = {} }) => Object.keys(failed).length === 2)
        .length === groups.length;
    };
    alpha.executable = beta.executable = released;
    await cluster.start();
    await assertWithheld(witness, haveFailed);
    // The last release does not state which of its texts quote a program.
    assert.doesNotMatch(await everything(cluster, witness, groups), /no interface of/);

    const files = [configuration, alpha.disk, `${alpha.disk}.store`, alpha.state];
    await alpha.stop();
    for (const path of files) Deno.chmodSync(path, 0o755);
    alpha.executable = current;
    alpha.start();
    await cluster.until(
      "the files are private",
      () => files.every((path) => (Deno.statSync(path).mode! & 0o777) === 0o700),
    );
    for (const node of [alpha, witness]) {
      await assertWithheld(node, haveFailed);
      await assertWithheld(node, (served) => served.includes(DIAGNOSIS));
      assert.doesNotMatch(await everything(cluster, node, groups), /no interface of beta/);
    }
    assert.ok((await alpha.bascule("health")).stdout.includes(MARKER));

    // The file no longer has the values, but the events do.
    cluster.reconfigure([MARKER, "replaced"]);
    const report = await must(alpha.command("report"));
    assert.match(report, /fatal …/);
    assertWithoutMarker(report);
  });
});

// Breaks when the text of QEMU or libvirt counts as the agent's diagnosis.
long(e2eTest)(
  "the port withholds the error of a guest",
  [...NEEDS, "bash"],
  () =>
    withCluster({}, async (cluster) => {
      await new Hosts(cluster).prepare('start_timeout = "30s"');
      const { directory } = cluster.network;
      const argument = '<commandline xmlns="http://libvirt.org/schemas/domain/qemu/1.0">' +
        `<arg value="-${MARKER}"/></commandline></domain>`;
      const domain = Deno.readTextFileSync(`${directory}/guest.xml`);
      Deno.writeTextFileSync(`${directory}/guest.xml`, domain.replace("</domain>", argument));
      cluster.reconfigure(["[groups.web]\n", STATUS]);
      await cluster.createVolumes();
      for (const node of cluster.nodes) node.start();
      const shows = (text: string) =>
        cluster.until(`all ports show "${text}"`, async () => {
          const all = await Promise.all(
            cluster.nodes.map((it) => everything(cluster, it, ["web"])),
          );
          return all.every((served) => served.includes(text));
        });
      await shows("vm:guest did not start (");
      assert.ok((await cluster.alpha.bascule("health")).stdout.includes(MARKER));

      Deno.removeSync(`${directory}/kernel`);
      await cluster.alpha.bascule("cleanup", "web");
      await shows(`the guest needs ${directory}/kernel, which does not exist`);
    }),
);

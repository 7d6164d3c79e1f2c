/** Real agents move an address in a simulated cloud, and a client behind a router follows it. */
import assert from "node:assert/strict";
import { long, longIf } from "../../long.ts";
import { AwsCloud, METHODS, Moto } from "../../resource/provider/aws_cloud.ts";
import { outage, SECRET } from "../../resource/provider/cloud.ts";
import {
  FLOATING_IP,
  HetznerCloud,
  hetznerKeys,
  refusal,
} from "../../resource/provider/hetzner_cloud.ts";
import {
  ADDRESS,
  API,
  HOSTS,
  LOCAL,
  type Routed,
  withRouter,
} from "../../resource/provider/routed_cluster.ts";
import { lives, numberIn } from "../../resource/fixtures.ts";
import { VIRTUAL_ADDRESS, withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";
import { withOwnFiles } from "../own_files.ts";

const TOOLS = ["curl", "/usr/bin/python3"];
const AN_HOUR_AHEAD = [
  "env",
  "LD_PRELOAD=/usr/$LIB/faketime/libfaketimeMT.so.1",
  "FAKETIME=+1h",
  "FAKETIME_DONT_FAKE_MONOTONIC=1",
];

function withHetzner(
  test: (routed: Routed) => Promise<void>,
  provider = (directory: string) => hetznerKeys(directory, API),
) {
  return withRouter(new HetznerCloud(ADDRESS, HOSTS), { provider, resource: LOCAL }, test);
}

/** A provider that runs Hetzner's client. Its claim traces the token, as a careless script would. */
function hcloudKeys(directory: string): string {
  Deno.writeTextFileSync(`${directory}/token`, SECRET, { mode: 0o600 });
  const command = (before: string, words: string) =>
    JSON.stringify([
      "/bin/sh",
      "-ec",
      `${before}
    export HCLOUD_ENDPOINT=${API}/v1 HCLOUD_TOKEN=$(cat "$BASCULE_CREDENTIALS_FILE")
    HOME=${directory} hcloud floating-ip ${words}`,
    ]);
  return `kind = "command"\ncredentials_file = "${directory}/token"\ntimeout = "2m"
    servers = { alpha = "4711", beta = "4712" }
    claim = ${
    command(
      `set -x; echo $$ >${directory}/$BASCULE_NODE/claim`,
      `assign ${FLOATING_IP} $BASCULE_SERVER`,
    )
  }
    holder = ${command("", `describe ${FLOATING_IP} -o 'format={{with .Server}}{{.ID}}{{end}}'`)}`;
}

// Breaks when the new owner stops reading after its claim, or the verdict ignores the provider.
async function survivesLateClaim(routed: Routed): Promise<void> {
  const { cloud, cluster, cluster: { alpha, beta } } = routed;
  await cluster.start();
  await routed.serves(alpha);
  await routed.reports(/^OK/);
  assert.ok(!cloud.claims.includes("beta"), "the passive node has claimed");
  const deliver = await routed.withholdClaim();
  await routed.reports(/^DOWN.* address-misdirected/);
  await cloud.point("alpha");
  await alpha.powerCut();
  await routed.serves(beta);
  const correct = cloud.delay("beta");
  deliver();
  await routed.reports(/^DOWN.* address-misdirected/);
  assert.equal(await routed.get("client", `http://${ADDRESS}:8001/`), "");
  correct();
  await routed.serves(beta);
  await routed.reports(/^DEGRADED(?!.*address-)/);
}

const LATE = "a client reaches the new node although the old node's claim arrives last";
e2eTest(`Hetzner: ${LATE}`, TOOLS, () => withHetzner(survivesLateClaim));
e2eTest(
  `commands: ${LATE}`,
  [...TOOLS, "hcloud"],
  () => withHetzner(survivesLateClaim, hcloudKeys),
);
for (const method of METHODS) {
  longIf(method !== METHODS[0], e2eTest)(`AWS ${method}, with a wrong clock: ${LATE}`, [
    ...TOOLS,
    "moto_server",
    "nft",
    "faketime",
  ], async () => {
    await using moto = new Moto();
    await moto.started();
    const cloud = new AwsCloud(moto, method, ADDRESS);
    await cloud.create("10.88.0.0/24", HOSTS);
    const provider = (directory: string) => cloud.keys(directory, API);
    await withRouter(cloud, { provider, resource: cloud.resource }, (routed) => {
      for (const node of routed.cluster.nodes) node.enter = [...node.enter, ...AN_HOUR_AHEAD];
      return survivesLateClaim(routed);
    });
    assert.ok(cloud.expired >= 2);
  });
}

// Breaks when a claim command runs outside the guard.
long(e2eTest)("the claim command of a paused agent is killed, and is not run again", [
  ...TOOLS,
  "hcloud",
], () =>
  withHetzner(async (routed) => {
    const { cloud, cluster, cluster: { alpha, beta } } = routed;
    await cluster.start();
    const deliver = await routed.withholdClaim();
    const [pid, before] = [await numberIn(`${alpha.directory}/claim`), cloud.claims.length];
    assert.ok(lives(pid));
    alpha.pause();
    await routed.serves(beta);
    await cluster.until("the guard kills the command", () => !lives(pid));
    alpha.resume();
    await cluster.waitInSync(beta);
    await routed.requested(3);
    assert.deepEqual(cloud.claims.slice(before), []);
    assert.doesNotMatch(await must(alpha.command("report")), /cat .{1,3}BASCULE_CREDENTIALS_FILE/);
    deliver();
  }, hcloudKeys));

long(e2eTest)("maintenance, a push, a restart in place and an outage restart no service", [
  ...TOOLS,
  "ssh",
  "sshd",
], () =>
  withHetzner(async (routed) => {
    const { cloud, cluster, cluster: { alpha, beta, witness, network: { directory } } } = routed;
    // A loaded machine can need several seconds for a restart in place.
    cluster.reconfigure(['"3s"', '"20s"']);
    await withOwnFiles(cluster);
    for (const node of cluster.nodes) {
      await Deno.copyFile(node.file, `${node.directory}/etc/bascule.toml`);
      node.file = `${directory}/etc/bascule.toml`;
    }
    await cluster.start();
    await routed.serves(alpha);
    const service = async () =>
      (await Deno.readTextFile(`${directory}/traces/web`)).split("\n").at(-2);
    await cluster.until("the service leaves a trace", async () => await service() !== undefined);
    const first = await service();

    await must(alpha.command("maintenance", "on"));
    await cloud.point("beta");
    await routed.reports(/^DOWN.* address-misdirected/);
    await routed.requested(4);
    assert.deepEqual(cloud.claims, ["alpha"]);
    await must(alpha.command("maintenance", "off"));
    await routed.serves(alpha);

    const etc = `${alpha.directory}/etc`;
    const text = await Deno.readTextFile(`${etc}/bascule.toml`);
    await Deno.writeTextFile(`${etc}/bascule.toml`, text.replace("/token", "/etc/token"));
    await Deno.writeTextFile(`${etc}/token`, `${SECRET}-mistyped`, { mode: 0o644 });
    const push = alpha.command(
      "config",
      "push",
      "--copy",
      "--ssh-config",
      `${directory}/ssh_config`,
    );
    await assert.rejects(must(push), /provider cloud: unauthorized/);
    await assert.rejects(must(alpha.command("check", "--host")), /unauthorized[^]*chmod 600/);
    await Deno.writeTextFile(`${etc}/token`, SECRET, { mode: 0o600 });
    await must(push);
    assert.equal((await Deno.stat(`${beta.directory}/etc/token`)).mode! & 0o777, 0o600);
    await assert.rejects(Deno.stat(`${witness.directory}/etc/token`));
    await Deno.remove(`${directory}/token`);
    await cloud.point("beta");
    await routed.serves(alpha);

    cloud.fault = outage;
    for (const node of [alpha, beta]) await must(node.command("restart"));
    await routed.reports(/^DEGRADED(?=.* address-unconfirmed).* group-unready/);
    await cluster.until("the forecast is negative, and a problem names the provider", async () => {
      const { failover = [], problems = [] } = (await witness.status())?.health ?? {};
      const unready = problems.find(({ code }) => code === "group-unready");
      return failover[0]?.ready === false && /provider cloud/.test(`${unready?.details}`);
    });
    await routed.serves(alpha);
    cloud.fault = undefined;
    await routed.reports(/^OK/);
    assert.equal(await service(), first);
  }));

// Breaks when a switchover relies on the periodic test, which has not noticed the change yet.
e2eTest(
  "a switchover is refused for as long as the API fails",
  TOOLS,
  () =>
    withHetzner(async (routed) => {
      const { cloud, cluster, cluster: { alpha, beta } } = routed;
      await cluster.start();
      await routed.reports(/^OK/);
      const epoch = await cluster.epoch(alpha);
      cloud.fault = outage;
      for (const words of [["move", "web"], ["standby", "alpha"]]) {
        await assert.rejects(must(alpha.command(...words)), /beta would fail .* provider cloud/);
      }
      assert.equal(await cluster.epoch(alpha), epoch);
      cloud.fault = undefined;
      await must(alpha.command("move", "web"));
      await routed.serves(beta);
    }),
);

// Breaks when a start needs the API on the node to which the address leads, or a ban outlasts it.
long(e2eTest)(
  "a group that cannot move during an outage returns, and moves afterwards",
  TOOLS,
  () =>
    withHetzner(async (routed) => {
      const { cloud, cluster, cluster: { alpha, beta } } = routed;
      cluster.reconfigure(['provider = "cloud"', 'provider = "cloud", start_timeout = "5s"']);
      await cluster.start();
      const epoch = await cluster.epoch(alpha);
      cloud.fault = outage;
      await alpha.bascule("move", "web", "beta", "--force");
      assert.equal(await cluster.waitForAnyOwner(epoch), alpha);
      await routed.serves(alpha);
      await alpha.powerCut();
      await routed.reports(/^DOWN/);
      cloud.fault = undefined;
      await routed.serves(beta);
    }),
);

e2eTest(
  "with probe = false, an address starts although the network answers ARP for it",
  [],
  () =>
    withCluster({ sizeMiB: 8 }, async (cluster) => {
      const address = `${VIRTUAL_ADDRESS}/24`;
      cluster.reconfigure([
        `"ip:${address}"`,
        `{ kind = "ip", address = "${address}", probe = false }`,
      ]);
      await must(cluster.network.on("client", ["ip", "address", "add", address, "dev", "eth0"]));
      await cluster.start();
      assert.ok((await cluster.network.addresses("alpha")).includes(VIRTUAL_ADDRESS));
    }),
);

long(e2eTest)(
  "a group leaves a node that may no longer claim its address",
  TOOLS,
  () =>
    withHetzner(async (routed) => {
      const { cloud, cluster, cluster: { alpha, beta } } = routed;
      cluster.reconfigure(['provider = "cloud"', 'provider = "cloud", restarts = 1']);
      await cluster.start();
      await routed.reports(/^OK/);
      await must(alpha.command("drill", "web", "--yes"));
      assert.deepEqual(cloud.claims, ["alpha", "beta", "alpha"]);
      cloud.fault = ({ method }) => method === "POST" ? refusal(403, "forbidden") : undefined;
      await cloud.point("beta");
      await routed.serves(beta);
    }),
);

/**
 * Runs a keepalived configuration for HAProxy under the real keepalived, and its import under bascule,
 * in two identical networks. After each event, both must have the address on the same node, and must
 * have reported the same states to the notify scripts.
 */
import assert from "node:assert/strict";
import { pause } from "../../../src/os/process/timers.ts";
import { type Cluster, VIRTUAL_ADDRESS, withCluster } from "../cluster.ts";
import { e2eTest, must, run } from "../network.ts";

const SERVERS = ["alpha", "beta"] as const;
type Server = typeof SERVERS[number];

/** Longer than a failing check and a failover take together, in milliseconds. */
const STEADY = 5000;

const keepalivedConf = (node: Server, directory: string) =>
  `global_defs {
  router_id ${node}
  vrrp_version 3
  script_user root
}
vrrp_script haproxy {
  script "/usr/bin/curl -q -fs --noproxy 127.0.0.1 http://127.0.0.1/"
  interval 1
  timeout 5
  fall 2
  weight -20
}
vrrp_instance web {
  state BACKUP
  interface eth0
  virtual_router_id 51
  priority ${node === "alpha" ? 110 : 100}
  advert_int 0.6
  virtual_ipaddress {
    ${VIRTUAL_ADDRESS}/24
  }
  track_interface {
    eth1
  }
  track_script {
    haproxy
  }
  notify_master "${directory}/notify ${node} MASTER"
  notify_backup "${directory}/notify ${node} BACKUP"
  notify_fault "${directory}/notify ${node} FAULT"
}
`;

const haproxyCfg = (node: Server) =>
  `global
  nbthread 1
  maxconn 20
frontend web
  mode http
  timeout client 5s
  bind :80
  http-request return status 200 content-type text/plain string ${node}
`;

function pathOf({ network }: Cluster, node: Server, name: string): string {
  return `${network.directory}/${node}/${name}`;
}

async function prepare(site: Cluster): Promise<void> {
  const { directory } = site.network;
  const script =
    `#!/bin/sh\necho $(cut -d ' ' -f 22 /proc/$$/stat) $$ $2 >>${directory}/$1/states\n`;
  Deno.writeTextFileSync(`${directory}/notify`, script, { mode: 0o755 });
  for (const node of SERVERS) {
    Deno.writeTextFileSync(pathOf(site, node, "keepalived.conf"), keepalivedConf(node, directory));
    Deno.writeTextFileSync(pathOf(site, node, "haproxy.cfg"), haproxyCfg(node));
    Deno.writeTextFileSync(pathOf(site, node, "states"), "");
    await startProxy(site, node);
  }
}

function startProxy(site: Cluster, node: Server): Promise<string> {
  const [file, pid] = [pathOf(site, node, "haproxy.cfg"), pathOf(site, node, "haproxy.pid")];
  return must(site.network.on(node, ["haproxy", "-D", "-f", file, "-p", pid]));
}

function killProxy(site: Cluster, node: Server): void {
  Deno.kill(Number(Deno.readTextFileSync(pathOf(site, node, "haproxy.pid"))), "SIGKILL");
}

async function startKeepalived(site: Cluster): Promise<void> {
  for (const node of SERVERS) {
    const files = [["-f", "keepalived.conf"], ["-p", "main.pid"], ["-r", "vrrp.pid"]] as const;
    const options = files.flatMap(([option, name]) => [option, pathOf(site, node, name)]);
    await must(site.network.on(node, ["keepalived", "--vrrp", "--no-syslog", ...options]));
  }
}

/** Only the path of the key is changed in the imported file. */
async function startImported(site: Cluster): Promise<void> {
  const machine = (name: string) => `${name}=${site.network.address(name, 0)}`;
  const text = await must([
    site.alpha.executable,
    "import",
    ...SERVERS.flatMap((
      node,
    ) => [pathOf(site, node, "keepalived.conf"), "--server", machine(node)]),
    "--witness-node",
    machine("witness"),
  ]);
  Deno.writeTextFileSync(site.configuration, text.replace("/etc/bascule/key", site.key));
  for (const node of site.nodes) node.start();
}

/**
 * keepalived does not wait for a notify script, so two scripts can write in either order. Each line
 * therefore begins with the start time and the id of its process.
 */
function lastState(site: Cluster, node: Server): string | undefined {
  const lines = Deno.readTextFileSync(pathOf(site, node, "states")).trim().split("\n");
  const { compare } = new Intl.Collator("en", { numeric: true });
  return lines.sort(compare).at(-1)?.split(" ")[2];
}

/** The last notified state of each server, with `*` if it has the address, and who answers a client. */
async function observe(site: Cluster): Promise<string> {
  const { network } = site;
  const states = await Promise.all(SERVERS.map(async (node) => {
    if ((await network.pids(node)).length === 0) return "off";
    const state = lastState(site, node);
    return `${state}${(await network.addresses(node)).includes(VIRTUAL_ADDRESS) ? "*" : ""}`;
  }));
  const request = ["curl", "-q", "-s", "-m", "0.5", "--noproxy", "*", `http://${VIRTUAL_ADDRESS}/`];
  return [...states, (await run(network.on("client", request))).stdout || "nobody"].join(" ");
}

const STEPS:
  readonly (readonly [event: string, act: (site: Cluster) => unknown, result: string])[] = [
    ["the start", () => {}, "MASTER* BACKUP alpha"],
    ["HAProxy dies on alpha", (site) => killProxy(site, "alpha"), "BACKUP MASTER* beta"],
    ["HAProxy also dies on beta", (site) => killProxy(site, "beta"), "MASTER* BACKUP nobody"],
    ["HAProxy returns on beta", (site) => startProxy(site, "beta"), "BACKUP MASTER* beta"],
    ["beta loses eth1", ({ network }) => network.plug("beta", false, [1]), "MASTER* FAULT nobody"],
    [
      "alpha also loses eth1",
      ({ network }) => network.plug("alpha", false, [1]),
      "FAULT FAULT nobody",
    ],
    ["beta regains eth1", ({ network }) => network.plug("beta", true, [1]), "FAULT MASTER* beta"],
    [
      "alpha regains eth1",
      ({ network }) => network.plug("alpha", true, [1]).then(() => pause(STEADY)),
      "BACKUP MASTER* beta",
    ],
    ["HAProxy returns on alpha", (site) => startProxy(site, "alpha"), "MASTER* BACKUP alpha"],
    ["alpha loses eth0", ({ network }) => network.plug("alpha", false, [0]), "FAULT MASTER* beta"],
    [
      "alpha regains eth0",
      ({ network }) => network.plug("alpha", true, [0]),
      "MASTER* BACKUP alpha",
    ],
    ["alpha loses power", ({ alpha }) => alpha.powerCut(), "off MASTER* beta"],
  ];

e2eTest("an imported keepalived configuration moves its address when keepalived does", [
  "keepalived",
  "haproxy",
  "curl",
], () =>
  withCluster({}, (keepalived) =>
    withCluster({}, async (bascule) => {
      await prepare(keepalived);
      await prepare(bascule);
      await startKeepalived(keepalived);
      await startImported(bascule);
      for (const [event, act, result] of STEPS) {
        await Promise.all([act(keepalived), act(bascule)]);
        let seen: string[] = [];
        await bascule.until(event, async () => {
          seen = await Promise.all([observe(keepalived), observe(bascule)]);
          return seen.every((each) => each === result);
        }).catch((error) =>
          assert.fail(
            `${error.message}: expected ${result}, keepalived has ${seen[0]}, bascule has ${
              seen[1]
            }`,
          )
        );
      }
    })));

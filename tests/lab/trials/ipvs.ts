/** The IPVS guide. The real servers are network namespaces of the witness, which is the client. */
import assert from "node:assert/strict";
import { sleep } from "../../../src/os/process/timers.ts";
import { type Change, follow, mustRun, type Site } from "../../guides/runner.ts";
import { guideText } from "../../guides/steps.ts";
import { VIRTUAL_ADDRESS } from "../plan.ts";

type Method = "nat" | "direct";

/** What an imported file still contains. keepalived must not add this address. */
const VRRP_ADDRESS = "10.89.0.11";
const VRRP = ["vrrp_instance old {", "state MASTER", "interface eth0", "virtual_router_id 1"]
  .concat(["virtual_ipaddress {", VRRP_ADDRESS, "}", "}", "$&"]).join("\n   ");

const CHANGES: Readonly<Record<Method, readonly Change[]>> = {
  // A director with a firewall tracks the balanced connections, and the agent reads that table.
  nat: [["net.ipv4.ip_forward = 1", "$&\n   net.ipv4.vs.conntrack = 1"]],
  direct: [
    [/198\.51\.100\.(2[12])/g, "192.0.2.$1"],
    ["lvs_method NAT", "lvs_method DR\n     ha_suspend"],
    ['"ip:198.51.100.10/24", ', ""],
    ["net.ipv4.ip_forward = 1", ""],
    ["global_defs {", VRRP],
  ],
};

/** Turns on address translation at every boot, with a rule that matches nothing. */
const TRANSLATION = `mkdir -p /etc/systemd/system/keepalived.service.d
printf '%s\\n' [Service] 'ExecStartPre=/usr/sbin/iptables-legacy -t nat -A POSTROUTING -o none -j MASQUERADE' \\
  >/etc/systemd/system/keepalived.service.d/lab.conf
systemctl daemon-reload`;

/** Sends a request every second over one connection, and exits when that ends. */
const SESSION = `exec 7<>/dev/tcp/${VIRTUAL_ADDRESS}/80
while printf 'GET / HTTP/1.1\\r\\nHost: lb\\r\\n\\r\\n' >&7 && read -r -d ! -u 7; do
  echo >>/run/answers
  read -r -t 1 -u 7
done`;

function realServers(method: Method): string {
  const net = method === "nat" ? 1 : 0;
  const settings = method === "nat"
    ? "ip -n web$n route add default via 10.89.1.10"
    : `ip netns exec web$n sysctl -q net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.arp_announce=2
      ip -n web$n address add ${VIRTUAL_ADDRESS}/32 dev lo`;
  return `ip link add servers up type bridge
    ip address flush dev eth${net}
    ip link set eth${net} master servers
    ip address add 10.89.${net}.3/24 dev servers
    for n in 1 2; do
      ip netns add web$n
      ip link add web$n up master servers type veth peer eth0 netns web$n
      ip -n web$n address add 10.89.${net}.2$n/24 dev eth0
      ip -n web$n link set eth0 up
      ip -n web$n link set lo up
      ${settings}
      printf '%s\\n' 'frontend web' 'mode http' 'timeout client 30m' 'bind :80' \\
        "http-request return status 200 content-type text/plain string web$n!" >/run/web$n.cfg
      systemd-run ip netns exec web$n /usr/sbin/haproxy -db -f /run/web$n.cfg
    done`;
}

async function until(site: Site, host: string, script: string): Promise<void> {
  for (const end = performance.now() + site.patience;; await sleep(2000)) {
    const { code, stdout, stderr } = await site.run(host, script);
    if (code === 0) return;
    assert.ok(performance.now() < end, `${host}: ${script}: ${stdout}${stderr}`);
  }
}

/** The real servers that answer a series of new connections, each of which must succeed. */
async function answering(site: Site): Promise<string[]> {
  const urls = `http://${VIRTUAL_ADDRESS}/ `.repeat(12);
  const curl = `curl -sS --fail --fail-early --max-time 30 -H 'Connection: close' ${urls}`;
  return [...new Set((await mustRun(site, "client", curl)).match(/web\d/g))].sort();
}

/** Breaks when keepalived does not check the real servers of an address that the agent has added. */
async function survivesLossOfServer(site: Site): Promise<void> {
  const isListed = "ipvsadm -Ln | grep -q '[.]21:80 '";
  assert.deepEqual(await answering(site), ["web1", "web2"]);
  await mustRun(site, "client", "ip link set web1 down");
  await until(site, "node1", `! ${isListed}`);
  assert.deepEqual(await answering(site), ["web2"]);
  await mustRun(site, "client", "ip link set web1 up");
  for (const host of ["node1", "node2"]) await until(site, host, isListed);
  assert.deepEqual(await answering(site), ["web1", "web2"]);
}

/** One balanced connection of the client. */
class Session {
  readonly #site: Site;
  #port = "";

  private constructor(site: Site) {
    this.#site = site;
  }

  static async open(site: Site): Promise<Session> {
    const session = new Session(site);
    const start = "systemd-run --collect --unit session bash /run/session";
    await mustRun(site, "client", `cat >/run/session <<'END'\n${SESSION}\nEND\n${start}`);
    await session.answers();
    const sockets = await mustRun(site, "client", `ss -Htnp dst ${VIRTUAL_ADDRESS}:80 | grep bash`);
    session.#port = /:(\d+)/.exec(sockets)![1]!;
    return session;
  }

  /** Waits for further answers, and fails if the connection has ended. */
  async answers(): Promise<void> {
    const script = `: >/run/answers
      until [ $(wc -l </run/answers) -ge 3 ]; do systemctl is-active session; sleep 2; done`;
    await mustRun(this.#site, "client", script);
  }

  knownTo(director: string): Promise<void> {
    return until(this.#site, director, `ipvsadm -Lnc | grep -q 'ESTABLISHED .*:${this.#port} '`);
  }
}

/** A connection that ends on the director itself makes the agent reset and tickle on the same address. */
async function connectToDirector(site: Site, passive: string): Promise<void> {
  const hold = `exec 7<>/dev/tcp/${VIRTUAL_ADDRESS}/22; cat <&7`;
  await mustRun(site, "client", `systemd-run bash -c '${hold}'`);
  await until(site, passive, `bascule status --json | grep -q '"copied": *[1-9]'`);
}

const hasAddress = (address: string) => `ip -o address show to ${address} | grep -q .`;
const hasLogged = (text: string) => `journalctl -b -t bascule | grep -q '${text}'`;

/** Follows the guide with an established connection, and then moves that connection in other ways. */
export async function followIpvsGuide(site: Site, method: Method): Promise<void> {
  await mustRun(site, "client", realServers(method));
  for (const host of method === "nat" ? ["node1", "node2"] : []) {
    await mustRun(site, host, TRANSLATION);
  }
  let session!: Session;
  const power = async (host: string, on: boolean) => {
    if (!on) {
      await survivesLossOfServer(site);
      assert.notEqual((await site.run(host, hasAddress(VRRP_ADDRESS))).code, 0);
      session = await Session.open(site);
      await session.knownTo("node2");
      await connectToDirector(site, "node2");
    }
    await site.power(host, on);
  };
  await follow({ ...site, power }, guideText("ipvs"), CHANGES[method]);
  // Breaks when the agent takes a balanced connection for one of the failed node's own.
  await until(site, "node2", hasLogged("tickle ACKs for 1 former connection"));
  await session.answers();

  // Breaks when a director that has booted does not learn the connection, or a switchover resets it.
  await session.knownTo("node1");
  await connectToDirector(site, "node1");
  await mustRun(site, "node1", "bascule move lb node1");
  await until(site, "node1", hasLogged("sent tickle ACKs"));
  await session.answers();

  // Breaks when keepalived empties the table while its node still has the address.
  await mustRun(site, "node1", "systemctl restart keepalived");
  await session.answers();
  await mustRun(site, "node1", "systemctl stop keepalived");
  await until(site, "node2", hasAddress(VIRTUAL_ADDRESS));
  await session.answers();

  // It is the daemon that saves a connection, and not a property of this client.
  await mustRun(site, "client", "systemctl stop session");
  await mustRun(site, "node2", "ipvsadm --stop-daemon master");
  await Session.open(site);
  await mustRun(site, "node1", "systemctl start keepalived");
  await until(site, "node1", "bascule move lb node1");
  await until(site, "client", "! systemctl is-active session");
  assert.deepEqual(await answering(site), ["web1", "web2"]);
}

/** An active node whose network belongs to systemd-networkd, NetworkManager or firewalld. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { listAddresses } from "../../src/os/net/netlink.ts";
import type { Network } from "../e2e/network.ts";
import { ManagedNode, OTHER_GROUPS } from "./managed_node.ts";
import { attempt, configure, createHosts, eventually, play, shell, startAgent } from "./site.ts";

const SETTING = "/etc/NetworkManager/conf.d/00-bascule-web.conf";
const VOLUME = `[volumes.data]\nsize = "16MiB"
replicas.a = { disk = "/var/a.img", address = "10.88.0.1:6941" }
replicas.b = { disk = "/var/b.img", address = "10.88.0.2:6941" }
[groups.store]\nresources = ["volume:data"]\n`;

/** Starts a unit of the distribution, from below the mount that hides it. There is no /dev/pts. */
async function startUnit(unit: string): Promise<void> {
  await shell(`
    systemd-sysusers; systemctl kill --signal=HUP dbus.service
    mkdir -p /run/below; mount --bind / /run/below
    sed '/^Standard/d; /^PrivateDevices/d; /^.Service/a StandardOutput=append:/run/logs/%n' \
      /run/below/usr/lib/systemd/system/${unit}.service >/etc/systemd/system/${unit}.service
    systemctl start ${unit}`);
}

/**
 * The second network keeps the quorum while a manager has removed the node's own address. The
 * deadtime exceeds the 6 s for which NetworkManager waits for a carrier.
 */
async function createTwoNetworks(): Promise<Network> {
  const networks = [0, 1] as const;
  configure("/etc/bascule", { rest: OTHER_GROUPS, networks: [...networks], deadtime: 8000 });
  return await createHosts("a", networks);
}

async function networkd(): Promise<void> {
  const network = await createTwoNetworks();
  const file = "/etc/systemd/network/eth0.network";
  await Deno.writeTextFile(file, "[Match]\nName=eth0\n[Network]\nAddress=10.88.0.1/24\n");
  await startUnit("systemd-networkd");
  const node = await ManagedNode.start(
    network,
    "networkctl list eth0 | grep 'routable *configured'",
  );
  await node.survives("systemctl restart systemd-networkd");
  await node.survives(`echo LLDP=no >>${file}; networkctl reload`);
  await node.survives("networkctl reconfigure eth0");
  assert.match(Deno.readTextFileSync("/run/logs/a"), /was added again/);
  await node.survivesSwitchOutage();
  await node.returnsAfterPulledCable();
  await node.losesAddressesWithAgent("systemctl restart systemd-networkd");
}

async function networkManager(): Promise<void> {
  const network = await createTwoNetworks();
  await startUnit("NetworkManager");
  await shell(`nmcli connection add type ethernet con-name lan ifname eth0 ip4 10.88.0.1/24
    nmcli connection up lan`);
  const node = await ManagedNode.start(network, "nmcli -t device | grep '^eth0:.*:connected:lan'");
  await node.survives("systemctl restart NetworkManager");
  await node.survives("nmcli general reload; nmcli connection reload");
  await node.survives("nmcli device reapply eth0");
  await node.survives("nmcli connection up lan");
  await node.survives("nmcli connection down lan; nmcli connection up lan");
  assert.match(Deno.readTextFileSync("/run/logs/a"), /was added again/);
  await node.survivesSwitchOutage();
  await node.returnsAfterPulledCable();
  await node.losesAddressesWithAgent("systemctl restart NetworkManager");
  await bootsWithoutCarrier(network);
  // The agents of b and w see the same /etc, and eth1 has no virtual IP address.
  assert.match(await shell(`cat ${SETTING}`), /^match-device=interface-name:=eth0$/m);
  await shell(`sed -i '/^.groups/a nodes = ["b"]' /etc/bascule/bascule.toml
    systemctl stop b w; rm -r /run/?-state`);
  await startAgent(network, "a");
  await eventually("the unneeded setting has been removed", () => !existsSync(SETTING));
}

/** After a power failure, the agent may add an address before the switch has booted. */
async function bootsWithoutCarrier(network: Network): Promise<void> {
  await shell("systemctl stop NetworkManager; rm -r /run/NetworkManager; ip address flush eth0");
  await network.plug("a", false, [0]);
  await shell("systemctl start NetworkManager");
  await eventually("eth0 has its own address", () => listAddresses("10.88.0.1").length > 0);
  await network.plug("a", true, [0]);
}

async function firewalld(): Promise<void> {
  const network = await createHosts("a");
  configure("/etc/bascule", { rest: OTHER_GROUPS + VOLUME });
  await startUnit("firewalld");
  const check = () => attempt("bascule check --host --node a");
  const probe = network.on("b", ["bash", "-c", "': </dev/tcp/10.88.0.1/6941'"]).join(" ");
  const rule = (from: string) =>
    `--add-rich-rule='rule family=ipv4 source address=${from} port port=6941 protocol=tcp accept'`;
  for (
    const [change, isOpen] of [
      ["--add-port=6900-6999/tcp", true],
      ["--add-port=6941/udp", false],
      [rule("10.88.0.2"), true],
      [rule("10.88.0.7"), false],
      ["--zone=trusted --add-source=10.88.0.0/24", true],
      ["--add-port=6941/tcp; firewall-cmd --zone=work --add-source=10.88.0.2", false],
      ["--policy=allow-host-ipv6 --add-port=6941/tcp", true],
    ] as const
  ) {
    await shell(`firewall-cmd ${change}`);
    // The kernel's answer shows what the rules really do.
    assert.match(await attempt(probe), isOpen ? /refused/ : /No route/, change);
    assert.match(
      await check(),
      isOpen ? /will block TCP port 6941/ : /blocks TCP port 6941/,
      change,
    );
    await shell("firewall-cmd --reload");
  }
  await shell("sed s/10.88.0.3:/vote.test:/ /etc/bascule/bascule.toml >/run/named.toml");
  assert.match(await attempt("bascule check --host -c /run/named.toml --node w"), /blocks UDP/);
  const report = await check();
  assert.match(report, /^exit 2: .*warning: .*blocks UDP port 6940/s);
  for (const fix of report.match(/firewall-cmd [^"]+/g)!) await shell(fix);
  assert.doesNotMatch(await check(), /firewalld|^exit [^0]/);
  await shell("for node in a b; do bascule volume create data --node $node; done");
  await shell("firewall-cmd --permanent --add-port=80/tcp; firewall-cmd --reload");
  const node = await ManagedNode.start(network, "firewall-cmd --state");
  await node.survives("firewall-cmd --reload");
  await node.survives("firewall-cmd --complete-reload");
  await node.survives("systemctl restart firewalld");
  await node.losesAddressesWithAgent("firewall-cmd --reload");
}

await play({ networkd, networkManager, firewalld });

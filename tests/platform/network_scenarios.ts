/** An active node whose network belongs to systemd-networkd, NetworkManager or firewalld. */
import assert from "node:assert/strict";
import { printLine } from "../../src/cli/base/output.ts";
import { listAddresses } from "../../src/os/net/netlink.ts";
import { sleep } from "../../src/os/process/timers.ts";
import type { Network } from "../e2e/network.ts";
import {
  attempt,
  configure,
  createHosts,
  eventually,
  play,
  shell,
  startAgent,
  untilHealthy,
  untilServes,
  VIP,
} from "./site.ts";

const VIP6 = "fd00:88::50";
/** Frequent health checks are certain to fall into the time without the address. */
const SECOND_GROUP = `[groups.six]
resources = [{ kind = "ip", address = "${VIP6}/64", interface = "eth0", monitor_interval = "100ms" }]
`;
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

/** Runs each command on the active node, and prints the longest time without an address. */
async function survive(network: Network, commands: readonly string[]): Promise<void> {
  const isComplete = () => [VIP, VIP6].every((address) => listAddresses(address).length > 0);
  for (const node of ["a", "b", "w"]) await startAgent(network, node);
  await untilHealthy("a");
  await eventually("a has both addresses", isComplete);
  const { length } = Deno.readTextFileSync("/run/logs/a");
  for (const command of commands) {
    let [seen, longest] = [performance.now(), 0];
    const timer = setInterval(() => {
      if (isComplete()) seen = performance.now();
      else longest = Math.max(longest, performance.now() - seen);
    }, 5);
    await shell(command);
    // The managers continue their work after the command has returned.
    await sleep(2_000);
    await eventually(`a has both addresses after ${command}`, isComplete);
    clearInterval(timer);
    printLine(`${Math.round(longest)} ms without an address: ${command}`);
    await eventually("a's own address is the first", () => listAddresses(VIP)[0]?.secondary);
    await untilHealthy("a");
  }
  assert.doesNotMatch(
    Deno.readTextFileSync("/run/logs/a").slice(length),
    /failed|stopped|restart/i,
  );
  // A manager that had adopted an address would keep it without the agent.
  await shell("systemctl kill --signal=KILL a");
  await untilServes(network, "b");
  await shell(commands[0]!);
  await sleep(2_000);
  assert.deepEqual([VIP, VIP6].flatMap((address) => listAddresses(address)), []);
}

async function networkd(): Promise<void> {
  const network = await createHosts("a");
  configure("/etc/bascule", { rest: SECOND_GROUP });
  const file = "/etc/systemd/network/eth0.network";
  await Deno.writeTextFile(file, "[Match]\nName=eth0\n[Network]\nAddress=10.88.0.1/24\n");
  await startUnit("systemd-networkd");
  await survive(network, [
    "systemctl restart systemd-networkd",
    `echo LLDP=no >>${file}; networkctl reload`,
    "networkctl reconfigure eth0",
  ]);
  assert.match(Deno.readTextFileSync("/run/logs/a"), /was added again/);
}

async function networkManager(): Promise<void> {
  const network = await createHosts("a");
  configure("/etc/bascule", { rest: SECOND_GROUP });
  await startUnit("NetworkManager");
  await shell(`nmcli connection add type ethernet con-name lan ifname eth0 ip4 10.88.0.1/24
    nmcli connection up lan`);
  await survive(network, [
    "systemctl restart NetworkManager",
    "nmcli general reload; nmcli connection reload",
    "nmcli device reapply eth0",
    "nmcli connection up lan",
    "nmcli connection down lan; nmcli connection up lan",
  ]);
  assert.match(Deno.readTextFileSync("/run/logs/a"), /was added again/);
}

async function firewalld(): Promise<void> {
  const network = await createHosts("a");
  configure("/etc/bascule", { rest: SECOND_GROUP + VOLUME });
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
  await survive(network, [
    "firewall-cmd --reload",
    "firewall-cmd --complete-reload",
    "systemctl restart firewalld",
  ]);
}

await play({ networkd, networkManager, firewalld });

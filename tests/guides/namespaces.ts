/**
 * Machines for the guides that need no kernel of their own: each is a network namespace with its
 * own systemd (`machine.sh`). They have no block devices, so a volume cannot be mounted.
 *
 * @module
 */
import assert from "node:assert/strict";
import { errorMessage } from "../../src/base/errors.ts";
import { ROOT } from "../../tools/source_tree.ts";
import { must, Network, type Outcome, run } from "../e2e/network.ts";
import { basculeExecutable } from "../executable.ts";
import { keepLogs } from "../failure_logs.ts";
import { rootOf, type System } from "../resource/with_systemd.ts";
import { type Change, mustRun, type Site } from "./runner.ts";

const BOOT = new URL("machine.sh", import.meta.url).pathname;
/** One command can wait for the cluster several times. */
const SCRIPT_TIMEOUT_MS = 180_000;
const NUMBERS = { node1: 1, node2: 2, witness: 9, client: 100 };

/**
 * A script that creates, in the current directory, the files of each machine in its arguments. $0
 * is the repository, and $SYSTEM is the root folder of their system.
 */
const INSTALL = `ssh-keygen -q -t ed25519 -N '' -f id
mkdir -p base/etc/ssh base/etc/haproxy base/etc/systemd/system base/units/multi-user.target.wants
cd base
mkdir -p var/root/.ssh var/lib/haproxy/dev var/log
cp -a "$SYSTEM"/etc/group "$SYSTEM"/etc/ld.so.cache "$SYSTEM"/etc/alternatives etc
sed '/^root:/c root:*:0:0::/var/root:/bin/bash' "$SYSTEM"/etc/passwd >etc/passwd
touch etc/machine-id
# Tests break their machines on purpose, and no verdict may depend on how long a test takes.
printf '[Manager]\\nDefaultEnvironment=BASCULE_INSPECTION_INTERVAL=500h BASCULE_CHECK_INVARIANTS=1\\n' >etc/systemd/system.conf
echo 'hosts: files' >etc/nsswitch.conf
cp ../id var/root/.ssh/id_ed25519
cp ../id.pub var/root/.ssh/authorized_keys
echo "* $(cat ../id.pub)" >var/root/.ssh/known_hosts
echo 'HostKey /var/root/.ssh/id_ed25519' >etc/ssh/sshd_config
# The default key exchange takes more processor time than the command that follows it.
echo 'KexAlgorithms ecdh-sha2-nistp256' >>etc/ssh/sshd_config
for target in sysinit basic multi-user shutdown; do
  printf '[Unit]\\nDefaultDependencies=no\\n' >units/$target.target
done
printf '[Service]\\nRuntimeDirectory=sshd\\nExecStart=/usr/sbin/sshd -D\\n' >units/ssh.service
ln -s ../ssh.service units/multi-user.target.wants
packaged=$SYSTEM/lib/systemd/system
[ ! -e "$packaged"/haproxy.service ] || cp "$packaged"/haproxy.service units
[ ! -e "$SYSTEM"/etc/bird ] || { cp -a "$SYSTEM"/etc/bird etc; cp "$packaged"/bird.service units; }
# A container may not be allowed to raise its limits, and these machines have no journald.
sed '/^OOMScoreAdjust\\|^Limit/d; /^\\[Service]/a StandardOutput=append:/var/log/bascule' \\
  "$0/config/bascule.service" >units/bascule.service
# For the same reason, a confined witness needs a capability to run in real time.
mkdir units/bascule.service.d
printf '[Service]\\nCapabilityBoundingSet=~\\nAmbientCapabilities=CAP_SYS_NICE\\n' \\
  >units/bascule.service.d/zz-real-time.conf
cd ..
for name in "$@"; do cp -a base/. $name; done`;

class Machines implements Site {
  readonly prefix = "10.88";
  readonly patience = 60_000;
  /** Skips `apt install`, because the test has already checked that the programs are installed. */
  readonly changes: readonly Change[] = [["apt install", "true"]];
  readonly #network: Network;
  readonly #executable: string;
  readonly #root: string;
  readonly #running = new Map<string, { process: Deno.ChildProcess; pid: number }>();

  constructor(network: Network, executable: string, root: string) {
    this.#network = network;
    this.#executable = executable;
    this.#root = root;
  }

  run(host: string, script: string): Promise<Outcome> {
    const machine = this.#running.get(host);
    assert.ok(machine, `${host} has no power`);
    const enter = ["nsenter", "-t", `${machine.pid}`, "-m", "-u", "-i", "-n", "-p", "-C"];
    const path = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
    return run(
      [...enter, "env", "-i", path, "HOME=/var/root", "bash", "-c", script],
      SCRIPT_TIMEOUT_MS,
    );
  }

  rootOf(host: string): string {
    return `/proc/${this.#running.get(host)!.pid}/root`;
  }

  connect(host: string, connected: boolean, network?: 0 | 1): Promise<void> {
    return this.#network.plug(host, connected, network === undefined ? undefined : [network]);
  }

  async power(host: string, on: boolean): Promise<void> {
    if (on) return await this.#boot(host);
    const machine = this.#running.get(host);
    if (machine === undefined) return;
    this.#running.delete(host);
    await this.connect(host, false);
    await this.#network.killAll(host);
    await machine.process.status;
  }

  async #boot(host: string): Promise<void> {
    const network = this.#network;
    await this.connect(host, true);
    // The namespace outlives the machine, but a VIP must not.
    for (const address of await network.addresses(host)) {
      if (["127.0.0.1", network.address(host, 0), network.address(host, 1)].includes(address)) {
        continue;
      }
      await must(network.on(host, ["ip", "address", "flush", "to", address]));
    }
    const directory = `${network.directory}/${host}`;
    const process = new Deno.Command("sh", {
      args: [BOOT, network.namespace(host), directory, host, this.#executable, this.#root],
      stdin: "null",
      stdout: "piped",
    }).spawn();
    let pid = 0;
    for await (const line of process.stdout.pipeThrough(new TextDecoderStream())) {
      pid = Number(line);
      break;
    }
    if (!(pid > 1)) assert.fail(`${host} did not boot: exit code ${(await process.status).code}`);
    this.#running.set(host, { process, pid });
    await mustRun(this, host, "until ss -Hltn | grep -q ':22 '; do sleep 0.1; done");
  }
}

/** Boots these machines, passes them to `test`, and removes them. An error includes the agents' logs. */
export async function withMachines(
  names: readonly (keyof typeof NUMBERS)[],
  test: (site: Site) => Promise<void>,
  system: System = "Debian 13",
): Promise<void> {
  const executable = await basculeExecutable();
  const root = await rootOf(system);
  const network = await Network.create(
    names.map((name) => ({ name, number: NUMBERS[name], networks: [0, 1] })),
  );
  const machines = new Machines(network, executable, root);
  try {
    for (const name of names) await network.inMemory(`${name}/var/lib`);
    const environment = ["env", "-C", network.directory, `SYSTEM=${root}`];
    await must([...environment, "sh", "-ec", INSTALL, ROOT, ...names]);
    for (const name of names) await machines.power(name, true);
    await test(machines);
  } catch (cause) {
    const logs = names.map((name) => `${network.directory}/${name}/var/log/bascule`);
    const { stdout } = await run(["tail", "-n", "30", ...logs]);
    throw new Error(`${errorMessage(cause)}\n${stdout}\n${keepLogs(logs)}`, { cause });
  } finally {
    for (const name of names) await machines.power(name, false);
    await network.remove();
  }
}

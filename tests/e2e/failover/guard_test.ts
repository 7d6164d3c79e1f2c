/**
 * Kills, pauses, hangs and isolates agents, and repairs the fault only after the other node runs
 * the group. BASCULE_GUARD_FAULTS sets the number of faults, and BASCULE_SEED their order.
 *
 * Every service keeps appending its epoch to one shared file, so the check needs no clock: two
 * copies ran at once if an older epoch follows a newer one. Alpha uses cgroups if the machine has
 * them, and beta never does.
 */
import assert from "node:assert/strict";
import { type Cgroup, makeCgroup, removeCgroup } from "../../../src/os/process/cgroup.ts";
import { pause } from "../../../src/os/process/timers.ts";
import { SeededRandom } from "../../../src/sim/ground/seeded_random.ts";
import { lives } from "../../resource/fixtures.ts";
import { type Cluster, DEADTIME, VIRTUAL_ADDRESS, withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";
import type { Node } from "../node.ts";

/** The faults are first injected in this order, and then at random. */
const FAULTS = ["kill", "stop", "hang", "cut", "restart", "stall"] as const;
type Fault = typeof FAULTS[number];
const COUNT = Number(Deno.env.get("BASCULE_GUARD_FAULTS") ?? 4);
const SERVICES = 4;

/**
 * Depending on its name, this script starts a double-forking daemon, or imitates a container with
 * its own session, cgroup and environment.
 */
const SCRIPT = `#!/bin/bash
name=\${0##*/}; pid=$BASCULE_RUNTIME_DIR/$name.pid
runs() { [ -e $pid ] && grep -qs "^State:.[^Z]" /proc/$(<$pid)/status; }
case $1 in
serve) exec 3<>\${0%/*}/silence
  while echo "$BASCULE_EPOCH $BASCULE_NODE $$" >>\${0%/*}/ticks; do read -t 0.02 -u 3; done ;;
start) runs || (
  if [ $name = container -a -n "$BASCULE_CGROUP" ]; then
    own=$CGROUPS/\${BASCULE_CGROUP##*/}/inner
    mkdir -p $own && echo 0 >$own/cgroup.procs || exit 1
    unset BASCULE_GUARD BASCULE_INSTANCE
  fi
  setsid $0 serve >/dev/null 2>&1 & echo $! >$pid) ;;
stop) ! runs || kill $(<$pid); while runs; do sleep 0.01; done; rm -f $pid ;;
status) runs || exit 3 ;;
esac
`;

/**
 * Stops only the main thread of a process, with PTRACE_SEIZE and PTRACE_INTERRUPT, until standard
 * input is closed.
 */
const HANG = `import ctypes, sys
for request in 0x4206, 0x4207: assert ctypes.CDLL(None).ptrace(request, int(sys.argv[1]), None, None) == 0
sys.stdin.read()`;

/** Follows the file to which all services write. */
class Ticks {
  epoch = 0;
  node = "";
  /** The processes that have written in the newest epoch. */
  readonly pids = new Set<number>();
  readonly #path: string;
  #read = 0;

  constructor(path: string) {
    this.#path = path;
    Deno.writeTextFileSync(path, "");
  }

  /** Checks the new lines, and returns how many processes have written since the last call. */
  look(): number {
    const text = Deno.readTextFileSync(this.#path).slice(this.#read);
    this.#read += text.lastIndexOf("\n") + 1;
    const lines = new Set<string>();
    for (const line of text.split("\n").slice(0, -1)) {
      const [epoch, node = "", pid] = line.split(" ");
      assert.ok(
        Number(epoch) >= this.epoch,
        `"${line}" after ${this.node} ran epoch ${this.epoch}`,
      );
      if (Number(epoch) > this.epoch) this.pids.clear();
      [this.epoch, this.node] = [Number(epoch), node];
      this.pids.add(Number(pid));
      lines.add(line);
    }
    return lines.size;
  }
}

/**
 * Configures the services. They precede the address, because waiting for the address could delay
 * their start.
 */
async function prepare(cluster: Cluster, cgroup: Cgroup | null): Promise<void> {
  const { network, network: { directory } } = cluster;
  await must(["mkfifo", `${directory}/silence`]);
  for (const name of ["app", "daemon", "container", "init"]) {
    Deno.writeTextFileSync(`${directory}/${name}`, SCRIPT, { mode: 0o755 });
  }
  const command = (name: string, ...actions: string[]) =>
    `{ kind = "command", name = "${name}", ${
      actions.map((it) => `${it} = ["${directory}/${name}", "${it}"]`)
    } }`;
  const resources = [
    `"volume:data"`,
    command("daemon", "start", "stop"),
    command("container", "start", "stop", "status"),
    `{ kind = "lsb", script = "${directory}/init" }`,
    `{ kind = "process", name = "app", command = ["${directory}/app", "serve"] }`,
  ];
  cluster.reconfigure([`"volume:data"`, resources.join(",\n")], [`"${DEADTIME}ms"`, `"1s"`]);
  if (cgroup === null) return;
  // Unlike "ip netns exec" this does not hide /sys/fs/cgroup.
  cluster.alpha.enter = [
    ...[
      "env",
      `CGROUPS=${cgroup.directory}`,
      "sh",
      "-c",
      'echo 0 >"$CGROUPS/cgroup.procs" && exec "$@"',
      "sh",
    ],
    ...["nsenter", `--net=/run/netns/${network.namespace("alpha")}`],
  ];
}

/** Injects a fault, and returns the function that repairs it. */
async function injectFault(cluster: Cluster, node: Node, fault: Fault): Promise<() => unknown> {
  if (fault === "kill" || fault === "restart") {
    await node.kill();
    return () => node.start();
  }
  if (fault === "cut") {
    await cluster.network.plug(node.name, false);
    return () => cluster.network.plug(node.name, true);
  }
  if (fault === "hang") {
    const holder = new Deno.Command("python3", {
      args: ["-c", HANG, `${node.pid}`],
      stdin: "piped",
    }).spawn();
    return () => Promise.all([holder.stdin.close(), holder.status]);
  }
  node.pause();
  return () => node.resume();
}

/** Waits until all services run on one node, and the other could take over. */
async function settled(cluster: Cluster, ticks: Ticks): Promise<Node> {
  const owner = () => ticks.node === "alpha" ? cluster.alpha : cluster.beta;
  await cluster.until("all runs, with both replicas in sync", async () => {
    if (ticks.look() !== SERVICES) return false;
    const group = await owner().group();
    return group?.state === "running" && group.owner === ticks.node &&
      (await owner().volume())?.upToDate.length === 2 &&
      (await cluster.other(owner()).volume())?.disk === "UpToDate";
  });
  return owner();
}

async function round(cluster: Cluster, ticks: Ticks, fault: Fault, lasts: number): Promise<void> {
  const owner = await settled(cluster, ticks);
  const pids = [...ticks.pids];
  const ended = () =>
    cluster.until(`${fault}: all has ended on ${owner.name}`, () => !pids.some(lives));
  const reports = () => owner.log.split("guard-ended").length;
  const before = reports();
  const repair = await injectFault(cluster, owner, fault);
  try {
    if (fault === "restart" || fault === "stall") return await pause(lasts);
    await cluster.until(
      `${fault}: the other node runs`,
      () => ticks.look() > 0 && ticks.node !== owner.name,
    );
    if (fault === "kill") {
      assert.ok(!(await cluster.network.addresses(owner.name)).includes(VIRTUAL_ADDRESS));
    }
    await (fault === "cut" ? cluster.waitForOwner(cluster.other(owner)) : ended());
  } finally {
    await repair();
  }
  await ended();
  await cluster.until(`${fault}: ${owner.name} tells what its guard did`, () => reports() > before);
}

function ownCgroup(): Cgroup | null {
  try {
    return makeCgroup(`bascule-test-${crypto.randomUUID()}`);
  } catch {
    return null;
  }
}

e2eTest(`a service never runs on two nodes during ${COUNT} faults of the active agent`, [
  "python3",
  "nsenter",
  "bash",
], async () => {
  // Breaks when anything that a group started runs beyond its lease.
  const chance = new SeededRandom(Number(Deno.env.get("BASCULE_SEED") ?? 1));
  const cgroup = ownCgroup();
  try {
    await withCluster({ sizeMiB: 8, group: [`failback = "never"`] }, async (cluster) => {
      const ticks = new Ticks(`${cluster.network.directory}/ticks`);
      await prepare(cluster, cgroup);
      await cluster.createVolumes();
      for (const node of cluster.nodes) node.start();
      for (let turn = 0; turn < COUNT; turn++) {
        await round(cluster, ticks, FAULTS[turn] ?? chance.pick(FAULTS), chance.between(0, 1200));
      }
      await settled(cluster, ticks);
      assert.match(
        (await cluster.alpha.bascule("explain", "web", "--last", "200")).stdout,
        /guard-ended/,
      );
      await Promise.all(cluster.nodes.map((node) => node.stop()));
      ticks.look();
      for (const { name, log } of cluster.nodes) {
        assert.doesNotMatch(
          log,
          /leftover-stays|stop-unclean|restarting it in place|Group \w+ failed on (?!.*crashed)/,
        );
        await cluster.until(
          `nothing is left on ${name}`,
          async () => (await cluster.network.pids(name)).length === 0,
        );
      }
      if (cgroup !== null) {
        assert.ok(![...Deno.readDirSync(cgroup.directory)].some((it) => it.isDirectory));
      }
    });
  } finally {
    if (cgroup !== null) removeCgroup(cgroup.directory);
  }
}, COUNT * 10_000);

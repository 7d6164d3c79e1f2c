/**
 * Real agents, each beside a systemd of its own, with one group that has every kind of service.
 * The active node fails, and an outside observer must never see a service on both nodes.
 *
 * The full set runs every combination of system, fault and reload.
 */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { must, run } from "../../e2e/network.ts";
import { basculeExecutable } from "../../executable.ts";
import { longIf } from "../../long.ts";
import { skippedFor } from "../../needs.ts";
import { besideSystemd, type System, SYSTEMS, whyNotOn } from "../with_systemd.ts";
import { until as poll } from "../../wait.ts";

const FAULTS = ["killed", "stopped by SIGSTOP", "isolated"] as const;
const SERVICES = "/run/ocf/resource.d";
/** The number of services that node.sh installs. */
const WRITERS = 9;
const ADDRESSES = ["10.1.0.50", "10.1.0.51", "10.1.0.52"];
/** The longest wait for an event, in milliseconds. */
const PATIENCE = 60_000;

function configuration(folder: string): string {
  const call = (kind: string, action: string) => `["${SERVICES}/${kind}/service", "${action}"]`;
  return `
[cluster]
name = "lease"
key_file = "${folder}/key"
keepalive = "250ms"
deadtime = "4s"
quorum = "majority"
[nodes.node1]
links = ["udp://10.0.0.1:6940"]
[nodes.node2]
links = ["udp://10.0.0.2:6940"]
[nodes.witness]
witness = true
links = ["udp://10.0.0.2:6941"]
[groups.web]
prefer = ["node1", "node2"]
resources = [
  { kind = "process", name = "web", command = ${call("process", "run")} },
  { kind = "ocf", agent = "heartbeat:IPaddr2", parameters = { ip = "10.1.0.51" } },
  "heartbeat:IPaddr2::10.1.0.52/24/lan",
  "systemd:systemd",
  "lsb:lsb-unit",
  { kind = "command", name = "su", stop = ${call("command", "stop")}, start = ${
    JSON.stringify(["env", "-i", "/bin/su", "-", "root", "-c", `${SERVICES}/command/service start`])
  } },
  { kind = "lsb", script = "${SERVICES}/lsb/service" },
  { kind = "heartbeat", script = "service", directory = "${SERVICES}/script" },
  { kind = "ocf", agent = "own:service" },
  { kind = "container", name = "site", engine = "${SERVICES}/container/engine" },
  "ip:10.1.0.50/24",
]
`;
}

/** A node with its own systemd, which ends with all its processes on disposal. */
async function boot(system: System, name: string, folder: string) {
  const command = ["sh", `${import.meta.dirname}/node.sh`, name, folder];
  const child = (await besideSystemd(system, command, { stdin: "piped", stdout: "piped" })).spawn();
  const output = child.stdout.getReader();
  const pid = new TextDecoder().decode((await output.read()).value).trim();
  const inside = (script: string) => ["nsenter", "-t", pid, "-m", "-p", "-n", "sh", "-ec", script];
  return {
    pid,
    inside,
    addresses(): string[] {
      const table = Deno.readTextFileSync(`/proc/${pid}/net/fib_trie`);
      return ADDRESSES.filter((address) => table.includes(`${address}\n`));
    },
    async [Symbol.asyncDispose]() {
      await child.stdin.close();
      await output.cancel();
      await child.status;
    },
  };
}

/** Waits for a condition, with the limits that suit these tests. */
function until(what: string, condition: () => unknown): Promise<void> {
  return poll(what, condition, { timeout: PATIENCE, interval: 100 });
}

async function failOver(
  system: System,
  fault: typeof FAULTS[number],
  reloads: boolean,
  folder: string,
): Promise<void> {
  await using one = await boot(system, "node1", folder);
  await using two = await boot(system, "node2", folder);
  const ends = [one, two].map(({ pid }) => ["name", "link0", "netns", pid]);
  await must(["ip", "link", "add", ...ends[0]!, "type", "veth", "peer", ...ends[1]!]);
  const join = (host: number) => `ip address add 10.0.0.${host}/24 dev link0; ip link set link0 up`;
  await must(one.inside(`${join(1)}; systemctl start bascule@node1`));
  await must(two.inside(`${join(2)}; systemctl start bascule@node2 bascule@witness`));
  const log = () => Deno.readTextFileSync(`${folder}/log`).split("\n");
  const runsAll = (name: string, node: typeof one) =>
    new Set(log().filter((line) => line.endsWith(name))).size === WRITERS &&
    node.addresses().length === ADDRESSES.length;
  await until("the group runs on node1", () => runsAll("node1", one));

  const signal = fault === "killed" ? "KILL" : "STOP";
  const kill = `kill -${signal} $(systemctl show --value -p MainPID bascule@node1)`;
  await must(one.inside(fault === "isolated" ? "ip link set link0 down" : kill));
  const observe = async () => {
    // Query the new node first, so that an address in both lists was really on both nodes at once.
    assert.deepEqual(two.addresses().filter((it) => one.addresses().includes(it)), []);
    const reload = reloads ? "systemctl reload --no-block systemd part lsb-unit || :" : ":";
    await must(one.inside(`${reload}; systemctl show -p Version`), 9_000);
  };
  await until("the group runs on node2", () => observe().then(() => runsAll("node2", two)));
  if (fault === "isolated") await must(one.inside("ip link set link0 up"));
  await until("no service is left on node1", async () => {
    await observe();
    const left = "pgrep -f '/[w]riter' || systemctl is-active systemd part lsb-unit";
    return (await run(one.inside(left))).code !== 0;
  });
  const afterTakeover = log().slice(log().findIndex((line) => line.endsWith("node2")));
  assert.deepEqual([...new Set(afterTakeover.filter((line) => line.endsWith("node1")))], []);
}

for (const system of SYSTEMS) {
  for (const fault of FAULTS) {
    for (const reloads of [false, true]) {
      const usual = system === "Debian 13" ? "isolated" : "stopped by SIGSTOP";
      const isLong = !reloads || fault !== usual;
      const name = `no service runs twice after the agent is ${fault}` +
        `${reloads ? " and the units are reloaded" : ""} (${system})`;
      longIf(isLong, skippedFor(whyNotOn(system)))(name, async () => {
        const folder = await Deno.makeTempDir({ prefix: "bascule-lease-" });
        try {
          await Deno.symlink(Deno.realPathSync(await basculeExecutable()), `${folder}/bascule`);
          await must([`${folder}/bascule`, "config", "key", `${folder}/key`]);
          await Deno.writeTextFile(`${folder}/bascule.toml`, configuration(folder));
          await Deno.writeTextFile(`${folder}/log`, "");
          await failOver(system, fault, reloads, folder);
        } catch (cause) {
          const logs = ["node1", "node2"].map((node) => `${folder}/${node}.log`).filter((path) =>
            existsSync(path)
          );
          throw new Error(logs.map((path) => Deno.readTextFileSync(path)).join("\n"), { cause });
        } finally {
          await Deno.remove(folder, { recursive: true });
        }
      });
    }
  }
}

/**
 * Tests failovers of a Compose project with real agents. Each node has its own systemd and
 * container engine. All containers append to one file, so no clock is needed to see whether two
 * copies ran.
 */
import assert from "node:assert/strict";
import { must, run } from "../../e2e/network.ts";
import { Program, WAITING } from "../../e2e/waiting.ts";
import { basculeExecutable } from "../../executable.ts";
import { keepLogs } from "../../failure_logs.ts";
import { long, longIf } from "../../long.ts";
import { skippedFor } from "../../needs.ts";
import { assertWithoutMarker, MARKER, readingCommand } from "../../status/served.ts";
import { besideSystemd } from "../with_systemd.ts";
import { ENGINES, whyNoEngine } from "./engines.ts";
import { logOf, until, writeStack } from "./stack.ts";

const AGENT = "$(systemctl show --value -p MainPID bascule@node1)";
/** Each fault of node1, and its repair. */
const FAULTS = [
  [`kill -KILL ${AGENT}`, "systemctl start bascule@node1"],
  [`kill -STOP ${AGENT}`, `kill -CONT ${AGENT}`],
  ["ip link set link0 down", "ip link set link0 up"],
] as const;

const configuration = (folder: string, engine: string) => `
[cluster]
name = "compose"
key_file = "${folder}/key"
keepalive = "250ms"
deadtime = "10s"
quorum = "majority"
[nodes.node1]
links = ["udp://10.0.0.1:6940"]
[nodes.node2]
links = ["udp://10.0.0.2:6940"]
[nodes.witness]
witness = true
links = ["udp://10.0.0.2:6941"]
[groups.shop]
prefer = ["node1", "node2"]
resources = [
  { kind = "compose", name = "shop", engine = "${engine}", files = ["${folder}/compose.yaml"] },
  "ip:10.0.0.10/24",
]
`;

/** Boots a node. Disposing of the result terminates all of the node's processes. */
async function boot(name: string, engine: string, folder: string) {
  const command = ["sh", `${import.meta.dirname}/node.sh`, engine, folder];
  const options = { stdin: "piped", stdout: "piped" } as const;
  const child = (await besideSystemd("this machine", command, options)).spawn();
  const output = child.stdout.getReader();
  const pid = new TextDecoder().decode((await output.read()).value).trim();
  assert.match(pid, /^\d+$/);
  const enter = ["nsenter", "-t", pid, "-m", "-p", "-n", "-C", "-i"];
  const shell = [...enter, "env", "-i", "PATH=/usr/sbin:/usr/bin", "sh", "-ec"];
  const sh = (script: string) => must([...shell, script]);
  await sh(`echo ${name} >/run/node`);
  const own = `--config ${folder}/bascule.toml --node ${name} --runtime-dir /run/${name}/run`;
  return {
    pid,
    sh,
    exec: (command: string[]) => must([...enter, ...command]),
    bascule: (words: string) => run([...shell, `${folder}/bascule ${words} ${own}`], 180_000),
    async [Symbol.asyncDispose]() {
      await child.stdin.close();
      await output.cancel();
      await child.status;
    },
  };
}

/** Connects the nodes to a switch, which is also the client's machine. It prints its pid. */
async function startSwitch(...pids: string[]): Promise<Program> {
  const script = `ip link add lan up type bridge; ip address add 10.0.0.100/24 dev lan
    for pid; do ip link add to$pid up master lan type veth peer name link0 netns $pid; done
    echo $$; exec cat`;
  const lan = new Program(["unshare", "--net", "sh", "-ec", script, "sh", ...pids]);
  await until("the switch works", () => lan.output !== "");
  return lan;
}

/** Returns a client of the published port that has been answered, and now only waits. */
async function waitingClient(lan: Program): Promise<Program> {
  const enter = ["nsenter", "-t", lan.output.trim(), "-n"];
  const client = new Program([...enter, ...WAITING, "connect", "10.0.0.10", "7000"]);
  await client.send("hello");
  await until("the container answers", () => client.output !== "");
  assert.equal(client.output, "hello");
  return client;
}

const join = (host: number) => `ip address add 10.0.0.${host}/24 dev link0; ip link set link0 up`;

/** The agent is killed while the project is half started, and again while it is half stopped. */
async function interrupt(engine: string, folder: string): Promise<void> {
  await using one = await boot("node1", engine, folder);
  await using two = await boot("node2", engine, folder);
  await using _lan = await startSwitch(one.pid, two.pid);
  const crashAt = (line: string, skipped = 0) =>
    one.sh(`until tail -n +${skipped + 1} ${folder}/log | grep -q '${line}'; do sleep 0.02; done
      kill -KILL ${AGENT}; systemctl restart bascule@node1`);
  const runsOn = (name: string) =>
    until(`the project runs on ${name}`, async () => {
      return new RegExp(`^shop +${name} +running`, "m").test((await two.bascule("status")).stdout);
    }, 500);

  await one.sh(`${join(1)}; systemctl start bascule@node1`);
  await two.sh(`${join(2)}; systemctl start bascule@node2 bascule@witness`);
  await crashAt("db node1");
  await runsOn("node1");
  await Promise.all([crashAt("web stopped", logOf(folder).length), two.bascule("move shop node2")]);
  await runsOn("node2");

  const log = logOf(folder);
  const first = log.findIndex((line) => line.endsWith("node2"));
  assert.equal(log[first - 1], "db stopped node1");
  assert.ok(log.slice(first).every((line) => line.endsWith("node2")));
  const events = Deno.readTextFileSync(`${folder}/node1.log`);
  assert.match(events, /adopted shop/);
  assert.doesNotMatch(events, /leftover-swept|guard-ended/);
}

async function play(engine: string, folder: string): Promise<void> {
  await using one = await boot("node1", engine, folder);
  await using two = await boot("node2", engine, folder);
  await using lan = await startSwitch(one.pid, two.pid);
  const shows = (pattern: RegExp, node = two) =>
    until(`${pattern}`, async () => pattern.test((await node.bascule("status")).stdout), 1_000);
  const runsOn = async (name: string) => {
    await until(`web runs on ${name}`, () => logOf(folder).slice(-9).includes(`web ${name}`));
    await shows(new RegExp(`^shop +${name} +running`, "m"), name === "node1" ? one : two);
  };

  await two.sh(`${engine} rmi localhost/shop:1`);
  await one.sh(`${join(1)}; systemctl start bascule@node1`);
  await two.sh(`${join(2)}; systemctl start bascule@node2 bascule@witness`);
  await runsOn("node1");
  await shows(/image\s+localhost\/shop:1\s+is\s+missing/, one);
  await two.sh(`${engine} import /run/image.tar localhost/shop:1`);
  await shows(/^OK/m);

  const pids = () => one.sh(`${engine} inspect -f '{{.State.Pid}}' $(${engine} ps -q) | sort`);
  const before = await pids();
  const { code, stderr } = await one.bascule("restart");
  assert.equal(code, 0, stderr);
  await runsOn("node1");
  assert.equal(await pids(), before);

  const copied = async () =>
    JSON.parse((await two.bascule("status --json")).stdout).connections.copied;
  let former = 0;
  for (const [fault, repair] of FAULTS) {
    // A socket that node1 closed without the address cannot send its FIN, and may still be listed.
    // Only a count above all earlier clients proves that node2 knows a new client.
    await using connections = new AsyncDisposableStack();
    const clients: Program[] = [];
    while (clients.length <= former) clients.push(connections.use(await waitingClient(lan)));
    await until("node2 knows a client", async () => await copied() > former, 500);
    former += clients.length;
    await one.sh(fault);
    await runsOn("node2");
    await until("a client notices", () => clients.some(({ output }) => output.includes("ended")));
    if (engine === "docker") await one.sh("systemctl restart docker");
    await one.sh(repair);
    await until("node1 has no container", async () => await one.sh(`${engine} ps -q`) === "", 500);
    await until("a move", async () => (await two.bascule("move shop node1")).code === 0, 1_000);
    await runsOn("node1");
    await two.bascule("unmove shop");
  }
  // During a shutdown, systemd must leave the engine and the containers to the agent.
  const earlier = logOf(folder).length;
  await one.sh("systemctl start --no-block shutdown.target");
  await runsOn("node2");
  const stops = logOf(folder).slice(earlier).filter((line) => line.includes("stopped"));
  assert.deepEqual(stops, ["web stopped node1", "db stopped node1"]);

  const nodes = logOf(folder).map((line) => line.split(" ").at(-1));
  const turns = nodes.filter((node, index) => node !== nodes[index - 1]);
  assert.deepEqual(turns, ["node1", ...FAULTS.flatMap(() => ["node2", "node1"]), "node2"]);
}

/** The resource of each group, and what the status port must show about its failure. */
const FAILING = {
  oneshot: ['"systemd:oneshot"', /systemd:oneshot did not start \(exit code 45\)/],
  daemon: ['"systemd:daemon"', /systemd:daemon[^"]* \(exit code 46\)/],
  box: ['name = "box"', /container:box[^"]* \(exit code 47\)/],
  entry: ['name = "entry"', /container:entry did not start \(/],
  unit: ['"systemd:absent"', /did not start: unit absent.service does not exist. Install/],
  absent: ['name = "absent"', /did not start: container absent does not exist. Create it/],
} as const;

/** Units and containers print a secret and fail, while a client reads the status port. */
async function disclose(engine: string, folder: string): Promise<void> {
  await using one = await boot("node1", engine, folder);
  const groups = Object.entries(FAILING).map(([name, [text]]) => {
    const container = `{ kind = "container", engine = "${engine}", ${text} }`;
    const resource = text.startsWith("name") ? container : text;
    return `[groups.${name}]\nnodes = ["node1"]\nresources = [${resource}]\n`;
  });
  // All agents run on one machine, and the first one gets the status port.
  const cluster = configuration(folder, engine).split("[groups.")[0]!.replaceAll("/10.", "/127.");
  const port = '[status]\nlisten = "127.0.0.1:6943"\n';
  await Deno.writeTextFile(`${folder}/bascule.toml`, [cluster, port, ...groups].join(""));
  const prints = (code: number) => `sh -c 'sleep 1; echo ${MARKER}-${code}; sleep 1; exit ${code}'`;
  await one.sh(`cd /etc/systemd/system
    echo "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=${prints(45)}" >oneshot.service
    echo "[Service]\nExecStart=${prints(46)}" >daemon.service
    ${engine} create --network none --name box localhost/shop:1 ${prints(47)}
    ${engine} create --network none --name entry localhost/shop:1 /${MARKER}-entry
    systemctl daemon-reload; systemctl start systemd-journald bascule@node1
    until grep -q 'status port is listening' ${folder}/node1.log; do sleep 0.1; done
    systemctl start bascule@node2 bascule@witness`);
  const command = readingCommand("127.0.0.1", 6943, Object.keys(FAILING));
  for (const end of [45, 46, 47, "entry"]) {
    const isShown = async () => (await one.bascule("health")).stdout.includes(`${MARKER}-${end}`);
    await until(`root sees the text ${end}`, async () => {
      assertWithoutMarker(await one.exec(command));
      return await isShown();
    }, 500);
  }
  for (const [, pattern] of Object.values(FAILING)) {
    await until(`the port shows ${pattern}`, async () => {
      const served = await one.exec(command);
      assertWithoutMarker(served);
      return pattern.test(served);
    }, 500);
  }
}

async function withStack(engine: string, scenario: typeof play): Promise<void> {
  const folder = await Deno.makeTempDir({ prefix: "bascule-compose-" });
  try {
    await Deno.symlink(Deno.realPathSync(await basculeExecutable()), `${folder}/bascule`);
    await must([`${folder}/bascule`, "config", "key", `${folder}/key`]);
    await Deno.writeTextFile(`${folder}/bascule.toml`, configuration(folder, engine));
    const serve = "nc -ll -p 7000 -e /bin/cat & exec sh /shared/service web";
    writeStack(folder, { web: { command: ["sh", "-c", serve], ports: ["7000:7000"] } });
    await scenario(engine, folder);
  } catch (cause) {
    const logs = ["node1", "node2"].map((node) => `${folder}/${node}.log`);
    const { stdout } = await run(["tail", "-n", "40", ...logs]);
    throw new Error(`${stdout}\n${keepLogs(logs)}`, { cause });
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

for (const engine of ENGINES) {
  const test = skippedFor(whyNoEngine(engine));
  // Breaks when a container outlives the lease, or its engine applies "restart: always".
  longIf(engine !== "docker", test)(
    `a stack never runs twice when its agent is killed, paused or isolated (${engine})`,
    () => withStack(engine, play),
  );
  long(test)(
    `a stack is adopted when its agent is killed during a start or a stop (${engine})`,
    () => withStack(engine, interrupt),
  );
  // Breaks when the journal of a unit, the log of a container or an engine's error reaches the network.
  long(test)(
    `the status port withholds the texts of units and containers (${engine})`,
    () => withStack(engine, disclose),
  );
}

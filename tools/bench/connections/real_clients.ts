/** Debian's clients wait, with their default settings, while the address of their servers moves. */
import { formatTable, printLine } from "../../../src/cli/base/output.ts";
import { sleep } from "../../../src/os/process/timers.ts";
import { VIRTUAL_ADDRESS } from "../../../tests/e2e/cluster.ts";
import { BIN } from "../../../tests/e2e/database.ts";
import { must } from "../../../tests/e2e/network.ts";
import type { Node } from "../../../tests/e2e/node.ts";
import { type Scene, withScene } from "../../../tests/e2e/waiting.ts";
import { whyNot } from "../../../tests/needs.ts";

const NEEDS = [
  "root",
  `${BIN}/postgres`,
  "/usr/sbin/sshd",
  "nginx",
  "curl",
  "mosquitto",
  "mosquitto_sub",
];
const AS_POSTGRES = "setpriv --reuid=postgres --regid=postgres --init-groups";

/** All commands run in the directory of the cluster. */
const SETUP = `chmod 755 .; mkdir -p /run/sshd
  for node in alpha beta; do
    install -d -o postgres db-$node
    ${AS_POSTGRES} ${BIN}/initdb --no-sync --auth=trust db-$node
    echo "host all postgres samenet trust" >>db-$node/pg_hba.conf
  done
  ssh-keygen -q -t ed25519 -N "" -f ssh-key
  truncate -s 1G download
  echo "daemon off; user root; pid $PWD/nginx.pid; events {}
    http { access_log off; server { root $PWD; limit_rate 1m; } }" >nginx.conf
  printf 'listener 1883\\nallow_anonymous true\\n' >mosquitto.conf`;

const SERVERS = {
  postgres: `${AS_POSTGRES} ${BIN}/postgres -D db-$BASCULE_NODE -h '*' -k '' -F`,
  sshd: "/usr/sbin/sshd -D -e -f none -h $PWD/ssh-key -o PidFile=none -o StrictModes=no " +
    "-o UsePAM=yes -o AuthorizedKeysFile=$PWD/ssh-key.pub",
  nginx: "nginx -e stderr -c $PWD/nginx.conf",
  mosquitto: "mosquitto -c mosquitto.conf",
};

/** The port and the command of each client. */
const CLIENTS = {
  psql: [5432, `${BIN}/psql -h ${VIRTUAL_ADDRESS} -U postgres -c 'select pg_sleep(300)'`],
  ssh: [
    22,
    `ssh -i ssh-key -o StrictHostKeyChecking=no -o UserKnownHostsFile=known ${VIRTUAL_ADDRESS} cat`,
  ],
  curl: [80, `curl -s --noproxy '*' http://${VIRTUAL_ADDRESS}/download`],
  mosquitto_sub: [1883, `mosquitto_sub -h ${VIRTUAL_ADDRESS} -t topic`],
} as const;

export async function measureClients(rounds: number): Promise<void> {
  const missing = whyNot(NEEDS);
  if (missing !== undefined) throw new Error(`this benchmark ${missing}`);
  await withScene({}, async (scene, cluster) => {
    await scene.shell("client", `cd ${cluster.network.directory}; ${SETUP}`);
    for (const [name, line] of Object.entries(SERVERS)) {
      const signal = name === "nginx" ? "QUIT" : "INT";
      scene.serve({ [name]: commandFor(scene, line) }, `stop_signal = "${signal}"`);
    }
    await cluster.start();
    const { alpha, beta } = cluster;
    const rows: string[][] = [];
    for (let round = 0; round < rounds; round++) {
      const move = () => must(alpha.command("move", "web", "beta"));
      rows.push(["switchover", ...await measure(scene, beta, move)]);
      await must(alpha.command("unmove", "web"));
      rows.push(["power cut", ...await measure(scene, alpha, () => beta.powerCut())]);
      await beta.powerOn();
    }
    printLine(
      "Milliseconds from the start of the address on the new node to the end of the connection",
    );
    formatTable(["EVENT", ...Object.keys(CLIENTS)], rows).forEach((line) => printLine(line));
  });
}

function commandFor({ cluster }: Scene, line: string): string[] {
  return ["/bin/sh", "-c", `cd ${cluster.network.directory} && exec ${line}`];
}

/** The subscriber does not exit, so the clients' sockets are watched instead of their processes. */
async function measure(scene: Scene, next: Node, event: () => Promise<unknown>): Promise<string[]> {
  const { cluster } = scene;
  await cluster.waitInSync(cluster.other(next));
  const ready = `${BIN}/pg_isready -q -h ${VIRTUAL_ADDRESS} || echo no`;
  await cluster.until("PostgreSQL is ready", async () => await scene.shell("client", ready) === "");
  await using programs = new AsyncDisposableStack();
  const start = (line: string) => programs.use(scene.start("client", commandFor(scene, line)));
  const shell = start("sh -c 'echo $$; exec cat'");
  for (const [, line] of Object.values(CLIENTS)) start(`${line} >>/dev/null 2>&1`);
  await sleep(3000);
  const table = () => Deno.readTextFileSync(`/proc/${shell.output.trim()}/net/tcp`);
  const sockets = Object.entries(CLIENTS).map(([name, [port]]) => {
    const hex = port.toString(16).toUpperCase().padStart(4, "0");
    const [established] = table().match(new RegExp(`\\S+ \\w{8}:${hex} 01 `)) ?? [];
    if (established === undefined) throw new Error(`${name} is not connected`);
    return established;
  });
  const [ends, done] = [new Map<string, number>(), event()];
  for (const limit = Date.now() + 20_000; ends.size < sockets.length && Date.now() < limit;) {
    await sleep(10);
    const open = table();
    for (const each of sockets) {
      if (!open.includes(each) && !ends.has(each)) ends.set(each, Date.now());
    }
  }
  await done;
  await cluster.waitForOwner(next);
  await cluster.until("the event is stored", () => Date.now() - Math.max(...ends.values()) > 2000);
  const started = next.journal().findLast(({ rule }) => rule === "resource-start")!;
  return sockets.map((it) =>
    ends.has(it) ? `${ends.get(it)! - Date.parse(started.time)}` : "hangs"
  );
}

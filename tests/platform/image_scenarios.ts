/** The container image under real Podman, with the options that the manual gives. */
import assert from "node:assert/strict";
import { printLine } from "../../src/cli/base/output.ts";
import { listAddresses } from "../../src/os/net/netlink.ts";
import { NATIVE } from "../../tools/compile/architectures.ts";
import { writeImage } from "../../tools/package/image.ts";
import { ROOT } from "../../tools/source_tree.ts";
import { RESTART_DEADTIME } from "../e2e/cluster.ts";
import type { Network } from "../e2e/network.ts";
import { until } from "../wait.ts";
import {
  attempt,
  configure,
  createHosts,
  eventually,
  expectRestart,
  play,
  shell,
  startAgent,
  untilHealthy,
  untilServes,
  VIP,
} from "./site.ts";

const COMMON = "--pull never --network host --read-only --cap-drop all -v /run/own:/etc/bascule:Z";
const PRIVILEGES = "--user 0 --cap-add NET_ADMIN --cap-add NET_RAW --cap-add SYS_NICE";
const SERVICE = "-d --name bascule -v bascule:/var/lib/bascule --log-opt path=/run/logs/container";
const inspect = async (field: string) =>
  (await shell(`podman inspect -f '{{${field}}}' bascule`)).trim();

/** Loads the image on the host `local`, and starts the other two nodes without containers. */
async function prepare(local: string): Promise<Network> {
  await shell(`sh ${ROOT}/tests/resource/compose/node.sh podman /run`);
  const network = await createHosts(local);
  const executable = await Deno.readFile(Deno.args[1]!);
  const release = { version: "1+2", date: new Date(), architecture: NATIVE, executable };
  await shell(`podman load -i ${await writeImage(release, "/run", "none")}`);
  configure("/etc/bascule");
  await shell("cp -a /etc/bascule /run/own");
  for (const node of ["a", "b", "w"]) if (node !== local) await startAgent(network, node);
  return network;
}

async function witness(): Promise<void> {
  const network = await prepare("w");
  const run = (options: string) => `podman run ${options} ${COMMON} --hostname w localhost/bascule`;
  assert.match(await attempt(run("--rm")), /^exit 2: .*chown 65532/);
  await shell(`chown -R 65532 /run/own; ${run(SERVICE)}`);
  await untilHealthy("b");
  await untilServes(network, "a");
  const init = await inspect(".State.Pid");
  const children = () => Deno.readTextFileSync(`/proc/${init}/task/${init}/children`).trim();
  const agent = children();
  assert.match(Deno.readTextFileSync(`/proc/${agent}/status`), /^Uid:\s65532\s.*^CapEff:\s0+$/ms);
  // The state directory belongs to root, and the agent writes to it through its group.
  const events = await shell("podman exec bascule bascule events --last 1000");
  assert.match(events, /agent-started/);
  assert.doesNotMatch(events, /file-exposed/);
  await shell(`nsenter -t ${init} -p sh -c 'sleep 0.2 &'`);
  await eventually("the orphan is reaped", () => children() === agent);

  await shell("systemctl kill --signal=KILL a");
  await untilServes(network, "b");
  // A degraded cluster must not make the container unhealthy.
  await shell("podman healthcheck run bascule");
  await shell("podman stop --time 60 bascule");
  assert.equal(await inspect(".State.ExitCode"), "0");
  await eventually("b has no majority", async () => !(await network.addresses("b")).includes(VIP));
  await shell(`podman rm bascule; ${run(SERVICE)}`);
  await untilServes(network, "b");
}

async function node(): Promise<void> {
  const network = await prepare("a");
  const run = (options: string) => `podman run ${options} ${COMMON} --hostname a localhost/bascule`;
  assert.match(await attempt(`${run("--rm --user 0")} check --host`), /^exit 2: .*NET_ADMIN/s);
  await shell(`${run(`--rm ${PRIVILEGES}`)} check --host; ${run(`${SERVICE} ${PRIVILEGES}`)}`);
  await untilHealthy("b");
  await untilServes(network, "a");
  for (let round = 0; round < 3; round++) {
    // The lease lasts 2.4 s.
    await eventually("a short lifetime", () => listAddresses(VIP)[0]?.validLifetime === 1);
    Deno.kill(Number(await inspect(".State.Pid")), "SIGKILL");
    const killed = performance.now();
    await until("the address expires", () => listAddresses(VIP).length === 0);
    printLine(`the address outlived the container by ${Math.round(performance.now() - killed)} ms`);
    await untilServes(network, "b");
    // The new processes have the same ids as the killed ones.
    await shell("podman start bascule");
    await eventually(
      "a takes the group",
      async () => (await attempt("bascule move web a --runtime-dir /run/b")).startsWith("exit 0"),
    );
    await untilServes(network, "a");
  }
  const init = await inspect(".State.Pid");
  const agent = parseInt(Deno.readTextFileSync(`/proc/${init}/task/${init}/children`));
  Deno.kill(agent, "SIGSTOP");
  assert.match(await attempt("podman healthcheck run bascule"), /^exit 1: unhealthy/);
  Deno.kill(agent, "SIGCONT");
  await untilServes(network, "b");
  await shell("podman stop --time 60 bascule; podman rm bascule; systemctl stop b w");

  const resource = `{ kind = "ip", address = "${VIP}/24", mac = "02:00:00:00:01:01" }`;
  const edits = `s|"ip:.*"|${resource}|; s|^deadtime.*|deadtime = "${RESTART_DEADTIME}ms"|`;
  await shell(`sed -i '${edits}' /run/own/bascule.toml /etc/bascule/bascule.toml`);
  const refusal = await attempt(`${run(`--rm ${PRIVILEGES}`)} check --host`);
  const [fix] = /--security-opt unmask=[^"]+/.exec(refusal) ?? assert.fail(refusal);
  await shell("podman volume rm bascule; rm -r /run/b-state /run/w-state");
  await shell(run(`${SERVICE} ${PRIVILEGES} ${fix}`));
  for (const other of ["b", "w"]) await startAgent(network, other);
  await untilServes(network, "a");
  await untilHealthy("b");
  await shell("podman exec bascule bascule restart");
  await shell("podman stop --time 60 bascule");
  assert.doesNotMatch(await shell("ip address"), /vmac/);
  await untilServes(network, "b");
  await shell("podman start bascule");
  await untilHealthy("b");
  await Deno.symlink(`/proc/${await inspect(".State.Pid")}/root/dev/shm/bascule`, "/run/a");
  await expectRestart("a", () => shell("podman exec -d bascule bascule shutdown --yes --reboot"));
  await untilHealthy("b");
  await shell("podman exec -d bascule bascule shutdown --yes --poweroff");
  assert.equal(await shell("timeout 60 podman wait bascule"), "0\n");
}

await play({ witness, node });

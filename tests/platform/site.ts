/** The hosts and agents of a scenario. It runs beside a private systemd, which nothing outlives. */
import assert from "node:assert/strict";
import { request } from "../../src/api/client.ts";
import { printLine } from "../../src/cli/base/output.ts";
import { createKeyFile } from "../../src/config/secrets/key_file.ts";
import type { StatusDocument } from "../../src/status/types.ts";
import { Network } from "../e2e/network.ts";
import { ran, sh } from "../shell.ts";
import { until } from "../wait.ts";

// The scenarios change /etc and the network, which must not be those of the real machine.
assert.ok(Deno.env.has("BASCULE_SYSTEMD"), "run this through the tests in tests/platform");

export const VIP = "10.88.0.50";
export const shell = (script: string) => sh("/", script);
export const eventually = (what: string, condition: () => unknown) =>
  until(what, condition, { interval: 100 });

/** The exit code and all output of a script that may fail. */
export async function attempt(script: string): Promise<string> {
  const [code, out, errors] = await ran(["sh", "-c", script]);
  return `exit ${code}: ${out}${errors}`;
}

/** Creates the hosts a, b and w. The host `local` is the namespace of systemd and of this process. */
export async function createHosts(
  local: string,
  networks: readonly (0 | 1)[] = [0],
): Promise<Network> {
  Deno.env.set("TMPDIR", "/run");
  const names = ["a", "b", "w"];
  const network = await Network.create(
    names.map((name, index) => ({ name, number: index + 1, networks })),
  );
  const own = network.namespace(local);
  for (const each of networks) {
    await shell(`ip -n ${own} link set eth${each} netns 1; ip link set eth${each} up
      ip address add ${network.address(local, each)}/24 dev eth${each}`);
  }
  await shell(`
    ip netns delete ${own}; ip netns attach ${own} 1; ip link set lo up
    mount --bind /proc/sys/net /proc/sys/net; mount -o remount,bind,rw /proc/sys/net
    mkdir -p /run/logs /usr/local/bin; ln -sf ${Deno.args[1]} /usr/local/bin/bascule
    systemctl start dbus.socket dbus.service`);
  return network;
}

/** Writes the configuration file and the key file of a cluster into a folder. */
export function configure(
  folder: string,
  { name = "web", port = 6940, rest = "", vip = VIP, deadtime = 3000, networks = [0] } = {},
) {
  const links = (host: number) =>
    JSON.stringify(networks.map((each) => `udp://10.88.${each}.${host}:${port}`));
  Deno.mkdirSync(folder, { recursive: true });
  createKeyFile(`${folder}/key`);
  Deno.writeTextFileSync(
    `${folder}/bascule.toml`,
    `[cluster]\nname = "${name}"\ndeadtime = "${deadtime}ms"\n[nodes]
a = { links = ${links(1)} }
b = { links = ${links(2)} }
w = { links = ${links(3)}, witness = true }
[groups.web]\nresources = ["ip:${vip}/24"]\n${rest}`,
  );
}

/** Starts an agent as the unit `id`, with `folder` as its /etc/bascule and its socket in /run/ID. */
export async function startAgent(
  network: Network,
  node: string,
  id = node,
  folder = "/etc/bascule",
) {
  await shell(`systemd-run --collect --unit=${id} -p BindPaths=${folder}:/etc/bascule \
    -p NetworkNamespacePath=/run/netns/${network.namespace(node)} \
    -p StandardError=append:/run/logs/${id} \
    ${Deno.args[1]} run --node ${node} --state-dir /run/${id}-state --runtime-dir /run/${id}`);
}

/** The status of the agent whose socket is in /run/ID, if it answers. */
export function statusOf(id: string): Promise<StatusDocument | undefined> {
  return request(`/run/${id}`, "GET", "/v1/status").then(
    (it) => it as StatusDocument,
    () => undefined,
  );
}

export function untilHealthy(id: string): Promise<void> {
  return eventually(`${id} reports OK`, async () => (await statusOf(id))?.health?.verdict === "OK");
}

/** Waits until this data node, and not the other one, has the address. */
export function untilServes(network: Network, node: "a" | "b", vip = VIP): Promise<void> {
  const has = async (host: string) => (await network.addresses(host)).includes(vip);
  const other = node === "a" ? "b" : "a";
  return eventually(`only ${node} has ${vip}`, async () => await has(node) && !await has(other));
}

/** Runs `action`, and waits until another agent process answers in /run/ID. */
export async function expectRestart(id: string, action: () => Promise<unknown>): Promise<void> {
  const before = (await statusOf(id))!.incarnation;
  await action();
  const isNew = async () => ((await statusOf(id))?.incarnation ?? before) !== before;
  await eventually(`${id} has restarted`, isNew);
}

/** Runs the scenario that the first argument names, and prints the logs if it fails. */
export async function play(scenarios: Record<string, () => Promise<void>>): Promise<never> {
  try {
    await scenarios[Deno.args[0]!]!();
  } catch (error) {
    printLine(await attempt("tail -n +1 /run/logs/*"));
    throw error;
  } finally {
    // The cleanup of the hosts would kill the process that reports the exit code.
    await shell("ip -all netns delete");
  }
  Deno.exit();
}

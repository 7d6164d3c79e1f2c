/** Standard fence agents, tried with `fence_dummy`, which keeps the power state in a file. */
import assert from "node:assert/strict";
import { probeDevice, runAgent } from "../../src/agent/fencing/fence_agent.ts";
import { fenceNode, restorePower } from "../../src/agent/fencing/fence_methods.ts";
import {
  agentProblems,
  exposedFiles,
  methodProblems,
} from "../../src/admin/host_checks/fence_agents.ts";
import type { FenceAgent, FenceMethod } from "../../src/config/types.ts";
import { makeConfig } from "../cluster/configs.ts";
import { testWith } from "../needs.ts";
import { dirname } from "node:path";
import { DeviceWatch } from "../../src/agent/fencing/device_watch.ts";

const DUMMY = "/usr/sbin/fence_dummy";
/** A link to it under another name, because a method with only `fence_dummy` is refused. */
const OUTLET = `${Deno.makeTempDirSync({ prefix: "bascule-fence-" })}/fence_outlet`;
Deno.symlinkSync(DUMMY, OUTLET);
addEventListener("unload", () => Deno.removeSync(dirname(OUTLET), { recursive: true }));
const call = { node: "b", signal: new AbortController().signal };

const device = (parameters: FenceAgent["parameters"], more = {}): FenceAgent => ({
  agent: OUTLET,
  parameters,
  parameterFiles: {},
  action: "off",
  timeout: 60_000,
  monitorInterval: 60_000,
  ...more,
});
/** A fence device that ignores all commands and stays on. */
const stuck = device({ type: "fail", plug: "1", power_timeout: "1" });

function test(name: string, body: (folder: string) => Promise<void>): void {
  testWith(DUMMY, "/usr/sbin/fence_ipmilan")(name, async () => {
    const folder = await Deno.makeTempDir({ prefix: "bascule-fence-" });
    try {
      await body(folder);
    } finally {
      await Deno.remove(folder, { recursive: true });
    }
  });
}

/** An outlet that is switched on. */
function outlet(folder: string, name: string, more = {}) {
  const file = `${folder}/${name}`;
  Deno.writeTextFileSync(file, "on");
  return { device: device({ status_file: file }, more), power: () => Deno.readTextFileSync(file) };
}

function fence(...methods: FenceMethod[]) {
  const config = makeConfig();
  const nodes = config.nodes.map((node) => ({ ...node, fence: methods }));
  return fenceNode({ ...config, nodes }, "a", call);
}

/** An agent of the test's own. */
function script(folder: string, text: string): string {
  Deno.writeTextFileSync(`${folder}/agent`, `#!/bin/sh\n${text}\n`, { mode: 0o755 });
  return `${folder}/agent`;
}

test("a method that fails is followed by the next, and no further one is used", async (folder) => {
  const [second, third] = [outlet(folder, "second"), outlet(folder, "third")];
  assert.equal((await probeDevice(second.device, call)).state, "on");
  assert.ok((await fence(stuck, second.device, third.device)).confirmed);
  assert.deepEqual([second.power(), third.power()], ["off", "on"]);
  assert.equal((await probeDevice(second.device, call)).state, "off");
});

test("two power supplies are both off before either is switched on again", async (folder) => {
  const supplies = ["left", "right"].map((name) => outlet(folder, name, { action: "reboot" }));
  const result = await fence({ devices: supplies.map(({ device }) => device) });
  assert.deepEqual([result.confirmed, ...supplies.map(({ power }) => power())], [
    true,
    "off",
    "off",
  ]);
  assert.deepEqual(await restorePower(result, call), []);
  assert.deepEqual(supplies.map(({ power }) => power()), ["on", "on"]);
});

test("one of two power supplies confirms nothing", async (folder) => {
  const { confirmed, detail } = await fence({ devices: [outlet(folder, "left").device, stuck] });
  assert.equal(confirmed, false);
  assert.match(
    detail,
    /^fence_outlet \(plug 1\) exited with code 1: .*Timed out waiting to power OFF/,
  );
});

test("a password reaches the agent on its standard input, and no message", async (folder) => {
  Deno.writeTextFileSync(`${folder}/password`, ' "from a file"\n');
  const agent = script(folder, `echo "$0 $*" >${folder}/seen; tee -a ${folder}/seen; exit 1`);
  const lines: string[] = [];
  const { text } = await runAgent(
    device({ snmp_priv_passwd: "hunter2" }, {
      agent,
      parameterFiles: { password: `${folder}/password` },
    }),
    "off",
    { ...call, onLine: (line) => lines.push(line) },
  );
  assert.equal(
    Deno.readTextFileSync(`${folder}/seen`),
    `${agent} \nnodename=b\nsnmp_priv_passwd=hunter2\npassword=" "from a file""\naction=off\n`,
  );
  assert.equal(lines.length, 4);
  assert.doesNotMatch([text, ...lines].join(), /hunter2|from a file/);
});

test("a password file that is missing or has several lines fails the method", async (folder) => {
  const path = `${folder}/password`;
  const guarded = outlet(folder, "outlet", { parameterFiles: { password: path } });
  assert.match((await fence(guarded.device)).detail, /password for fence_outlet, does not exist/);
  Deno.writeTextFileSync(path, "secret\naction=status\n", { mode: 0o644 });
  assert.match((await fence(guarded.device)).detail, /has more than one line/);
  assert.equal(guarded.power(), "on");
  Deno.chmodSync(path, 0o644);
  assert.match(exposedFiles(guarded.device).join(), /chmod 600/);
});

test("an agent without the action status is monitored, and one that hangs has failed", async (folder) => {
  const agent = script(
    folder,
    `case $(tail -n 1) in *=monitor) ;; *=metadata) echo '<action name="off"/>' ;; *) exit 2 ;; esac`,
  );
  assert.equal((await probeDevice(device({}, { agent }), call)).state, "on");
  script(folder, "sleep 60");
  const { state, detail } = await probeDevice(device({}, { agent, timeout: 200 }), call);
  assert.equal(state, "failed");
  assert.match(detail, /was killed after/);
});

test("check finds unknown and missing parameters, and agents that leave the node running", async () => {
  const problems = async (name: string, parameters: FenceAgent["parameters"]) =>
    (await agentProblems(device(parameters, { agent: name }), "b")).join();
  const ipmi = "/usr/sbin/fence_ipmilan";
  assert.equal(await problems(ipmi, { ip: "192.0.2.1", lanplus: "true" }), "");
  assert.match(
    await problems(ipmi, { ip: "192.0.2.1", pasword: "x" }),
    /no parameter pasword.*password/,
  );
  assert.match(await problems(ipmi, { lanplus: "true" }), /address/);
  assert.match(await problems("/usr/sbin/fence_scsi", {}), /does not switch the power off/);
  assert.match(await problems("/usr/sbin/fence_pve", { pve_node_auto: "false" }), /Proxmox host/);
  assert.match(await problems("/bin/true", {}), /is not a fence agent/);
});

test("a method without a device that isolates the node confirms nothing", async (folder) => {
  // Breaks when an answered ping counts as a power-off, and both nodes then serve.
  const ping = device({}, { agent: `${folder}/fence_heuristics_ping` });
  Deno.renameSync(script(folder, "cat >/dev/null"), ping.agent);
  assert.equal((await fence(ping, { devices: [ping, ping] })).confirmed, false);
  assert.match(methodProblems([ping]).join(), /only tests a condition/);
  const conditional = { devices: [ping, outlet(folder, "outlet").device] };
  assert.deepEqual(methodProblems([conditional]), []);
  assert.ok((await fence(conditional)).confirmed);
});

Deno.test("a method that can never fence is a failed device from the start", async () => {
  // Breaks when the forecast relies on a device that answers its status but cannot fence.
  const config = makeConfig();
  const fence = [device({}, { agent: DUMMY }), device({ delay: "60" })];
  const nodes = config.nodes.map((node) => ({ ...node, fence }));
  const watch = new DeviceWatch({ ...config, nodes }, "a", { lastHeard: () => null, changed() {} });
  await watch.close();
  const [dummy, delayed] = watch.states.map(({ state, detail }) => `${state}: ${detail}`);
  assert.match(dummy!, /^failed: fence_dummy only simulates/);
  assert.match(delayed!, /^failed: .* waits 60 s during a fence, but is killed after 60 s/);
});

test("a false flag is left out unless it is on by default", async (folder) => {
  // Breaks when use_sudo = false switches sudo on, or when a number 0 is taken for a flag.
  const agent = script(
    folder,
    `cat >${folder}/seen; grep -q =metadata ${folder}/seen && /usr/sbin/fence_ilo4 -o metadata`,
  );
  const parameters = { "use-sudo": "false", verbose: "No", lanplus: "false", plug: "0" };
  await runAgent(device(parameters, { agent }), "off", call);
  assert.equal(
    Deno.readTextFileSync(`${folder}/seen`),
    "nodename=b\nlanplus=false\nplug=0\naction=off\n",
  );
});

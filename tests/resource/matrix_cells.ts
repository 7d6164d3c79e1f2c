/**
 * Injects faults into a service under each resource kind, and prints the outcomes. It must run with
 * a private systemd.
 *
 * Usage: matrix_cells.ts '[[FAULT, [KIND, …]], …]'
 */
import assert from "node:assert/strict";
import { printLine } from "../../src/cli/base/output.ts";
import type { GroupConfig, ResourceConfig } from "../../src/config/types.ts";
import { pause } from "../../src/os/process/timers.ts";
import { GroupGuard } from "../../src/resource/guard/group_guard.ts";
import { GroupRunner } from "../../src/resource/runner/group_runner.ts";
import { createResource } from "../../src/resource/runner/resource.ts";
import { configOf, edited } from "../config/sample.ts";
import { never, testContext } from "./fixtures.ts";
import { installLauncher } from "./guarded_group.ts";

const SCRIPT = new URL("faulty_service.sh", import.meta.url);
const OCF_ROOT = "/run/matrix";
/** The timeouts that each fault is expected to hit, which are kept short. All others are long. */
const SHORT: Readonly<Record<string, readonly string[]>> = {
  "start hangs": ["start"],
  "start does nothing": ["start"],
  "stop fails": ["stop"],
  "stop hangs": ["stop"],
  "ignores SIGTERM": ["stop"],
  "monitor always fails": ["start"],
  "monitor hangs": ["start", "stop", "monitor"],
};
/** The kinds that detect an exit without waiting for a periodic health check. */
const AT_ONCE = ["process", "systemd", "container"];

function resourceOf(kind: string, fault: string, name: string, dir: string): ResourceConfig {
  const call = (action: string) => `["${dir}/service", "${action}"]`;
  const keys = {
    process: `name = "${name}", command = ${call("run")}, health = ${call("status")}`,
    command: `name = "${name}", ${["start", "stop", "status"].map((it) => `${it} = ${call(it)}`)}`,
    systemd: `unit = "${name}"`,
    lsb: `script = "${dir}/service"`,
    heartbeat: `script = "service", directory = "${dir}"`,
    ocf: `agent = "${name}:service"`,
    container: `name = "${name}", engine = "${dir}/service"`,
  }[kind];
  const limits = ["start", "stop", "monitor"]
    .map((each) => `${each}_timeout = "${SHORT[fault]?.includes(each) ? 6 : 60}s"`);
  const interval = fault === "killed" && AT_ONCE.includes(kind) ? "1h" : "200ms";
  const table =
    `{ kind = "${kind}", ${keys}, ${limits}, restarts = 1, monitor_interval = "${interval}" }`;
  return configOf(edited(['"ip:192.0.2.3/24"', table])).groups[0]!.resources.at(-1)!;
}

function install(fault: string, name: string): string {
  const dir = `${OCF_ROOT}/resource.d/${name}`;
  Deno.mkdirSync(`${dir}/alive`, { recursive: true });
  Deno.writeTextFileSync(`${dir}/fault`, `${fault}\n`);
  Deno.writeTextFileSync(`${dir}/starts`, "");
  if (fault !== "program missing") {
    Deno.writeFileSync(`${dir}/service`, Deno.readFileSync(SCRIPT), { mode: 0o755 });
  }
  Deno.writeTextFileSync(
    `/etc/systemd/system/${name}.service`,
    `[Service]\nType=forking\nPIDFile=${dir}/pid\nExecStart=${dir}/service start\n` +
      `ExecStop=${dir}/service stop\nStandardOutput=null\n`,
  );
  return dir;
}

function processesOf(dir: string): number[] {
  return [...Deno.readDirSync("/proc")].map(({ name }) => Number(name)).filter((pid) => {
    try {
      return Deno.readLinkSync(`/proc/${pid}/cwd`) === `${dir}/alive`;
    } catch {
      return false;
    }
  });
}

function killAll(dir: string): void {
  new Deno.Command("sh", { args: ["-c", `kill -KILL ${processesOf(dir).join(" ")}`] }).outputSync();
}

/** Starts the group, triggers the fault, stops the group, and returns the outcome. */
async function cell(kind: string, fault: string): Promise<string> {
  const name = `${kind}-${fault.replaceAll(" ", "-")}`;
  const dir = install(fault, name);
  const resources: readonly ResourceConfig[] = [resourceOf(kind, fault, name, dir)];
  const context = testContext({ instance: dir, runtimeDir: dir, group: name, output() {} });
  if (fault === "already running") await createResource(resources[0]!, context).start(never());
  const said: string[] = [];
  const options = { program: `${OCF_ROOT}/launcher`, runtimeDir: dir, deadtime: 60_000, note() {} };
  const guard = new GroupGuard({ group: name, ...options });
  guard.lease(Infinity);
  const runner = new GroupRunner({ name, resources } as GroupConfig, { ...context, guard }, {
    started: () => said.push("started"),
    startFailed: () => said.push("failed"),
    failed: () => said.push("given up"),
    stopped: (_, clean) => said.push("stopped", clean ? "clean" : "unclean"),
    failureResolved() {},
    note: ({ rule, text }) => said.push(rule, text),
  });
  const until = async (...words: string[]) => {
    for (let turn = 0; !words.some((word) => said.includes(word)); turn++) {
      assert.ok(turn < 4_500, `${name}: not ${words}: ${said.join("\n")}`);
      await pause(20);
    }
  };
  runner.start({ version: 1, epoch: 1, owner: null, volumes: {} });
  await until("started", "failed");
  const wasStray = said.includes("stray-stopped");
  if (said.includes("started")) {
    said.length = 0;
    Deno.writeTextFileSync(`${dir}/armed`, "");
    if (fault === "killed") killAll(dir);
    if (/killed|once/.test(fault)) await until("resource-start", "given up");
    else if (/monitor|nothing/.test(fault)) await until("given up");
    else if (fault === "endless output") await pause(1_000);
  }
  runner.stop({ epoch: 1, forced: false });
  await until("stopped");
  runner.close();
  const isLeft = processesOf(dir).length > 0;
  if (isLeft) killAll(dir);
  const starts = Deno.readTextFileSync(`${dir}/starts`).length;
  if (isLeft) return "orphan";
  return wasStray && wordFor(said, starts - 1) === "normal" ? "replaced" : wordFor(said, starts);
}

function wordFor(said: readonly string[], starts: number): string {
  if (said.includes("unclean")) return "unclean";
  if (said.includes("failed")) return "no start";
  if (said.includes("given up")) return "failover";
  if (said.includes("resource-forcedStop")) return "SIGKILL";
  if (starts === 2 && said.includes("restart")) return "restart";
  return starts === 1 ? "normal" : `${starts} starts`;
}

Deno.env.set("OCF_ROOT", OCF_ROOT);
Deno.mkdirSync(OCF_ROOT);
await installLauncher(OCF_ROOT);
for (const [fault, kinds] of JSON.parse(Deno.args[0]!) as [string, string[]][]) {
  const words = await Promise.all(kinds.map((kind) => cell(kind, fault)));
  printLine(`${fault}: ${words.join(", ")}`);
}
Deno.exit();

/**
 * Makes one service highly available with the two commands, and cuts the power of its first server.
 * `packaged_test.ts` runs this program in namespaces of its own.
 */
import assert from "node:assert/strict";
import { sleep } from "../../src/os/process/timers.ts";
import { becomes } from "../soak/waiting.ts";
import { GROUP, type Machines, playOnMachines, SIZE_MIB } from "./machines.ts";
import { append, CLIENT, ORIGIN, type Service, VIRTUAL } from "./service.ts";
import { SERVICES } from "./table.ts";

/** What the test gives this program. */
export interface Trial {
  readonly service: string;
  readonly debian: string;
  readonly executable: string;
}

/** The configuration file of every node. */
export const FILE = "/etc/bascule/bascule.toml";
const REQUEST_TIMEOUT_MS = 40_000;
const FLUSH_WINDOW_MS = 2_000;
const PATIENCE_MS = 240_000;

/** Writes a configuration without groups, whose timeouts suit a busy machine. */
export const INIT =
  `bascule init --server node1=${ORIGIN},10.88.1.1 --server node2=10.88.0.2,10.88.1.2 \\
    --witness-node witness=${CLIENT},10.88.1.9
  sed -i '/^deadtime/c deadtime = "10s"' ${FILE}; sed -i '/^keepalive/c keepalive = "1s"' ${FILE}`;

/** The machines have no NBD driver. This is the only change to the group that `add` has written. */
export const USE_STAND_IN =
  `sed -i -E 's|"mount:(/media/bascule/${GROUP})"|{ kind = "mount", path = "\\1" }|
  s|path = "/media/bascule/${GROUP}"|&, device = "/dev/${GROUP}", type = "ext4"|' ${FILE}`;

/** Repeats a command of the client until it succeeds. */
async function request(machines: Machines, command: string, host: string, item: string) {
  let output = "";
  const succeeds = async () => {
    const script = `HOST=${host} ITEM=${item}; ${command}`;
    const { code, stdout, stderr } = await machines.run("witness", script, REQUEST_TIMEOUT_MS);
    output = stdout + stderr;
    return code === 0;
  };
  const hasSucceeded = await becomes(PATIENCE_MS, succeeds);
  assert.ok(hasSucceeded, `for the item ${item} at ${host}, this fails: ${command}\n${output}`);
}

/** Returns false if the service has an obstacle, which the command has named. */
async function add(machines: Machines, service: Service): Promise<boolean> {
  const { units, question, obstacle, login } = service;
  const command = `bascule add ${units} --name ${GROUP} --address ${VIRTUAL}/24 ` +
    `--size ${SIZE_MIB}MiB --disk ${machines.disk("node1")} --disk ${machines.disk("node2")}`;
  const reason = obstacle ?? question?.[0];
  if (reason !== undefined) {
    const before = await machines.must("node1", `cat ${FILE}`);
    const { code, stdout, stderr } = await machines.run("node1", command);
    assert.equal(code, 2, stdout + stderr);
    assert.match(stderr, reason);
    assert.equal(await machines.must("node1", `cat ${FILE}`), before);
  }
  if (obstacle !== undefined) return false;
  const output = await machines.must("node1", `${command} ${question?.[1] ?? ""}; ${USE_STAND_IN}`);
  if (login !== undefined) await followAdvice(machines, output, login);
  return true;
}

/** Gives the service the health command that `add` has suggested. */
async function followAdvice(machines: Machines, output: string, login: string): Promise<void> {
  const [line, unit, script] = /^ +\{ .*unit = "(.*)", health = \["(.*)"\] \},$/m.exec(output) ??
    assert.fail(output);
  await machines.must(
    "node1",
    `${append(script!, "#!/bin/sh", login)}chmod 700 ${script}
    sed -i -E '/^  [^#]*[":]${unit}"/c ${line}' ${FILE}; grep ${script} ${FILE}`,
  );
}

async function play(machines: Machines, service: Service, executable: string): Promise<void> {
  const has = (host: string, item: string) => request(machines, service.has, host, item);
  const put = async (host: string, item: string) => {
    await request(machines, service.put, host, item);
    await has(host, item);
  };
  await machines.must("witness", `apt-get install ${service.client ?? ""}`);
  await machines.must("node1", `apt-get install ${service.packages}\n${service.setUp}`);
  await put(ORIGIN, "first");

  await machines.must("node1", `install ${executable} /usr/local/bin; ${INIT}`);
  if (!await add(machines, service)) return await has(ORIGIN, "first");
  const output = await machines.must("node1", "bascule apply --yes --timeout 4m");
  assert.ok(output.includes("Drill: "), `the drill was omitted:\n${output}`);
  await has(VIRTUAL, "first");
  await put(VIRTUAL, "second");
  await machines.must("node1", service.later ?? ":");

  // The agent must flush what the service has not. This is its limit for a file that stays open.
  await sleep(FLUSH_WINDOW_MS);
  await machines.cutPower("node1");
  for (const item of ["first", "second"]) await has(VIRTUAL, item);
  await put(VIRTUAL, "third");
}

if (import.meta.main) {
  await playOnMachines<Trial>((machines, { service, executable }) =>
    play(machines, SERVICES[service]!, executable)
  );
}

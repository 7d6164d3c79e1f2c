/**
 * The last part of the demonstration: a file system on the volume, which follows its group. It plays on loopback,
 * since the kernel gives out NBD devices only in the machine's own network namespace.
 *
 * @module
 */
import { whyNoNbdModule } from "../agent/volumes/nbd_module.ts";
import { createKeyFile } from "../config/secrets/key_file.ts";
import { mountTable } from "../resource/mount/mount_table.ts";
import { pause } from "../resource/process/process_group.ts";
import { request } from "../status/client.ts";
import type { StatusDocument } from "../status/types.ts";
import { Agents } from "./agents.ts";
import { Files, GROUP, mountConfiguration, VOLUME } from "./configuration.ts";
import { loopbackStage, type NodeName, NODES } from "./stage.ts";
import { Timeline } from "./timeline.ts";

/** Longest wait for an agent, milliseconds. */
const PATIENCE = 180_000;
/** The kernel's own number of its first process namespace: in any other this is a container. */
const FIRST_NAMESPACE = "pid:[4026531836]";

/** Why no mount can be shown on this machine; null: it can. */
export function whyNoMount(): string | null {
  if (Deno.uid() !== 0) return "it needs root";
  if (whyNoNbdModule() !== null) return "this kernel has no module nbd";
  const isContainer = Deno.readLinkSync("/proc/self/ns/pid") !== FIRST_NAMESPACE;
  return isContainer ? "a container gets no NBD devices" : null;
}

/** Formats, mounts, writes a file and moves the group; true if the other server has that file. */
export async function runMountStory(): Promise<boolean> {
  const files = new Files(await Deno.realPath(await Deno.makeTempDir({ prefix: "bascule-demo-" })));
  const stage = loopbackStage();
  const agents = new Agents(stage, files);
  try {
    createKeyFile(files.key);
    await Deno.mkdir(files.mountPoint);
    await Deno.writeTextFile(files.configuration, mountConfiguration(stage, files));
    return await play(agents, files);
  } finally {
    await agents.stop();
    await Deno.remove(files.directory, { recursive: true });
  }
}

async function play(agents: Agents, files: Files): Promise<boolean> {
  const timeline = new Timeline();
  const until = async (node: NodeName, is: (status: StatusDocument) => boolean) => {
    for (const end = performance.now() + PATIENCE; performance.now() < end; await pause(200)) {
      agents.check();
      const status = await request(files.runtime(node), "GET", "/v1/status").catch(() => null);
      if (status !== null && is(status as StatusDocument)) return;
    }
    throw new Error(`waited ${PATIENCE / 1000} s in vain for ${node}\n${agents.lastWords()}`);
  };
  const mountedBy = async (node: NodeName) => {
    await until(
      node,
      ({ groups: [group], volumes: [volume] }) =>
        group?.owner === node && group.state === "running" && volume?.upToDate.length === 2,
    );
    const { source, type, path } = (await mountTable()).find((it) => it.path === files.mountPoint)!;
    timeline.event(`${node} has mounted ${source}, ${type}, on ${path}`);
  };
  timeline.chapter("A file system on the volume, mounted by the active server");
  await agents.prepare(VOLUME);
  for (const node of NODES) agents.start(node);
  for (const node of NODES) await until(node, () => true);
  await agents.say("node1", ["volume", "format", VOLUME, "--yes"]);
  timeline.event(`bascule volume format ${VOLUME}`);
  await mountedBy("node1");

  const [file, text] = [`${files.mountPoint}/bonjour`, crypto.randomUUID()];
  await Deno.writeTextFile(file, text);
  timeline.event(`a file is written; bascule move ${GROUP} node2`);
  await agents.say("node1", ["move", GROUP, "node2"]);
  await mountedBy("node2");
  const isThere = await Deno.readTextFile(file).catch(() => null) === text;
  timeline.event(`node2 ${isThere ? "has" : "LACKS"} the file, from its own disk`);
  return isThere;
}

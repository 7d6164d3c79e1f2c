/**
 * The last part of the demo: a file system on the volume moves with its group. This part runs on
 * loopback, because the kernel provides NBD devices only in the initial network namespace.
 *
 * @module
 */
import { whyNoNbdModule } from "../resource/host/nbd_module.ts";
import { createKeyFile } from "../config/secrets/key_file.ts";
import { pause } from "../os/process/timers.ts";
import { mountTable } from "../os/disk/mount_table.ts";
import { statusIfRunning } from "../api/client.ts";
import type { StatusDocument } from "../status/types.ts";
import { Agents } from "./agents.ts";
import { Files, GROUP, mountConfiguration, VOLUME } from "./configuration.ts";
import { loopbackNetwork, type NodeName, NODES } from "./network.ts";
import { Timeline } from "./timeline.ts";

/** How long to wait for an agent to reach an expected state. */
const TIMEOUT_MS = 180_000;
/** The fixed id of the kernel's initial PID namespace. Any other id indicates a container. */
const FIRST_NAMESPACE = "pid:[4026531836]";

/** Returns the reason why this machine cannot run the mount demo, or null if it can. */
export function whyNoMount(): string | null {
  if (Deno.uid() !== 0) return "it requires root";
  if (whyNoNbdModule() !== null) return "this kernel has no nbd module";
  const isContainer = Deno.readLinkSync("/proc/self/ns/pid") !== FIRST_NAMESPACE;
  return isContainer ? "NBD devices are not available in a container" : null;
}

/**
 * Formats and mounts a volume, writes a file, and moves the group. Throws if the file is then
 * missing on the other node.
 */
export async function runMountDemo(verbose: boolean): Promise<void> {
  const files = new Files(await Deno.realPath(await Deno.makeTempDir({ prefix: "bascule-demo-" })));
  const network = loopbackNetwork();
  const agents = new Agents(network, files);
  const timeline = new Timeline();
  const followers = verbose ? NODES.map((node) => timeline.follow(node, files.runtime(node))) : [];
  try {
    createKeyFile(files.key);
    await Deno.mkdir(files.mountPoint);
    await Deno.writeTextFile(files.configuration, mountConfiguration(network, files));
    await agents.withLogsOnFailure(() => play(agents, files, timeline));
  } finally {
    await Promise.all(followers.map((follower) => follower.stop()));
    await agents.stop();
    await Deno.remove(files.directory, { recursive: true });
  }
}

async function play(agents: Agents, files: Files, timeline: Timeline): Promise<void> {
  const until = async (node: NodeName, is: (status: StatusDocument) => boolean) => {
    for (const end = performance.now() + TIMEOUT_MS; performance.now() < end; await pause(200)) {
      agents.check();
      const status = await statusIfRunning(files.runtime(node));
      if (status !== null && is(status)) return;
    }
    throw new Error(`timed out after ${TIMEOUT_MS / 1000} s waiting for ${node}`);
  };
  const mountedBy = async (node: NodeName) => {
    await until(
      node,
      ({ groups: [group], volumes: [volume] }) =>
        group?.owner === node && group.state === "running" && volume?.upToDate.length === 2,
    );
    const { source, type, path } = (await mountTable()).find((it) => it.path === files.mountPoint)!;
    timeline.event(`${node} has mounted ${source} (${type}) on ${path}`);
  };
  timeline.chapter("A file system on the volume moves with its group");
  await agents.prepare(VOLUME);
  for (const node of NODES) agents.start(node);
  for (const node of NODES) await until(node, () => true);
  await agents.run("node1", ["volume", "format", VOLUME, "--yes"]);
  timeline.event(`the volume is formatted: "bascule volume format ${VOLUME}"`);
  await mountedBy("node1");

  const [file, text] = [`${files.mountPoint}/hello`, crypto.randomUUID()];
  await Deno.writeTextFile(file, text);
  timeline.event(
    `a file is written on node1, then the group is moved: "bascule move ${GROUP} node2"`,
  );
  await agents.run("node1", ["move", GROUP, "node2"]);
  await mountedBy("node2");
  const isThere = await Deno.readTextFile(file).catch(() => null) === text;
  if (!isThere) {
    throw new Error("the file that was written on node1 is missing or different on node2");
  }
  timeline.event("node2 has the file, and reads it from its own disk");
}

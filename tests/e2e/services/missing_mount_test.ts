/** An administrator removes the storage of the active node, and starts the daemon manually. */
import assert from "node:assert/strict";
import { sleep } from "../../../src/os/process/timers.ts";
import { type Cluster, VIRTUAL_ADDRESS, withCluster } from "../cluster.ts";
import { e2eTest, must, run } from "../network.ts";
import type { Node } from "../node.ts";

/** The status knows only the copy that the script has started. */
const SCRIPT = `#!/bin/sh
cd "$(dirname "$0")"; pid=$PWD/$(ip netns identify).pid
case $1 in
  start) redis-server redis.conf --pidfile "$pid"
    for i in $(seq 100); do [ -s "$pid" ] && exit; sleep 0.05; done; exit 1;;
  stop) [ ! -e "$pid" ] || redis-cli shutdown; rm -f "$pid";;
  status) [ -e "$pid" ] && redis-cli ping || exit 3;;
esac`;
const DAEMON =
  "redis-server redis.conf --pidfile $PWD/manual.pid; until redis-cli ping; do sleep 0.05; done";
/** Redis closes its connections before it has exited, and keeps the mount busy until then. */
const UNMOUNT = "./db stop; until umount mnt; do sleep 0.05; done";

/** Redis on a bind mount. The directory underneath the mount is an empty database. */
class Scene {
  constructor(readonly cluster: Cluster, order: readonly ("mount" | "db" | "ip")[]) {
    const { directory: dir } = cluster.network;
    for (const name of ["storage", "mnt"]) Deno.mkdirSync(`${dir}/${name}`);
    Deno.writeTextFileSync(`${dir}/db`, SCRIPT, { mode: 0o755 });
    const settings = `dir ${dir}/mnt\ndaemonize yes\nprotected-mode no\nappendonly yes`;
    Deno.writeTextFileSync(`${dir}/redis.conf`, settings);
    const resources = {
      // Only the kernel's notification can reveal the unmount in time.
      mount: `{ kind = "mount", path = "${dir}/mnt", bind = "${dir}/storage", ` +
        'monitor_interval = "10m" }',
      db: `{ kind = "lsb", script = "${dir}/db", monitor_interval = "1s" }`,
      ip: `{ kind = "ip", address = "${VIRTUAL_ADDRESS}/24", monitor_interval = "1s" }`,
    };
    cluster.reconfigure([`"ip:${VIRTUAL_ADDRESS}/24"`, order.map((it) => resources[it]).join()]);
  }

  sh({ pid }: Node, line: string): Promise<string> {
    const script = `cd ${this.cluster.network.directory}; ${line}`;
    return must([
      "nsenter",
      "--mount",
      "--net",
      "-t",
      `${pid}`,
      "timeout",
      "30",
      "sh",
      "-ec",
      script,
    ]);
  }

  /** Returns the client's reply, or null if there is none. */
  async ask(...command: string[]): Promise<string | null> {
    const host = ["ip", "netns", "exec", this.cluster.network.namespace("client"), "timeout", "1"];
    const { code, stdout } = await run([
      ...host,
      "redis-cli",
      "-e",
      "-h",
      VIRTUAL_ADDRESS,
      ...command,
    ]);
    return code === 0 ? stdout.trim() : null;
  }

  async start(): Promise<void> {
    await this.cluster.start();
    await this.cluster.until(
      "the first write",
      async () => await this.ask("set", "k", "1") === "OK",
    );
  }

  /** The first reply must already come from the right database. */
  async expectData(): Promise<void> {
    let reply;
    await this.cluster.until("a reply", async () => (reply = await this.ask("get", "k")) !== null);
    assert.equal(reply, "1");
  }

  async expectSilence(): Promise<void> {
    for (const end = performance.now() + 2000; performance.now() < end; await sleep(50)) {
      assert.equal(await this.ask("get", "k"), null);
    }
  }

  /** Makes a mistake on alpha, and waits for the reaction. */
  async removeStorage(line: string): Promise<void> {
    const { alpha } = this.cluster;
    const count = () => alpha.journal().filter(({ rule }) => rule === "address-withheld").length;
    const before = count();
    await this.sh(alpha, line);
    await this.cluster.until("the address is withdrawn", () => count() > before);
  }
}

const TOOLS = ["redis-server", "redis-cli", "nsenter", "mount"];
/** The lease must outlast a restart in place on a busy machine. */
const OPTIONS = { sizeMiB: 8, deadtime: 10_000 };

e2eTest(
  "in maintenance mode, a daemon on the wrong files receives no clients",
  TOOLS,
  () =>
    withCluster(OPTIONS, async (cluster) => {
      const [scene, { alpha, beta, witness }] = [
        new Scene(cluster, ["mount", "db", "ip"]),
        cluster,
      ];
      await scene.start();
      await must(alpha.command("maintenance", "on"));
      await scene.removeStorage(UNMOUNT);
      // Breaks when the return of the mount is enough, although a stray copy has the port.
      await scene.sh(alpha, DAEMON.replace("--pidfile", "--dir $PWD --pidfile"));
      await scene.sh(alpha, "mount --bind storage mnt");
      await scene.expectSilence();
      await scene.sh(alpha, "redis-cli shutdown; ./db start");
      await scene.expectData();
      await cluster.until("the repair is reported", async () =>
        (await alpha.bascule("health")).code !== 4);

      await scene.removeStorage(`${UNMOUNT}; ${DAEMON}`);
      assert.equal((await alpha.bascule("health")).code, 4);
      // Breaks when a regained lease or an adoption restores the address.
      const isFrozen = async () =>
        (await alpha.group())?.state === "frozen";
      for (const node of [beta, witness]) node.pause();
      await cluster.until("alpha has lost its lease", isFrozen);
      for (const node of [beta, witness]) node.resume();
      await cluster.until("alpha has its lease again", async () => !await isFrozen());
      await scene.expectSilence();
      await Promise.all([must(alpha.command("restart")), scene.expectSilence()]);
      await scene.expectSilence();
      await must(alpha.command("maintenance", "off"));
      await scene.expectData();
    }),
);

e2eTest(
  "an address that precedes its mount brings no clients to a stray copy",
  TOOLS,
  () =>
    withCluster(OPTIONS, async (cluster) => {
      const [scene, { alpha, beta }] = [new Scene(cluster, ["ip", "mount", "db"]), cluster];
      await scene.start();
      await scene.removeStorage("umount --lazy mnt");
      await scene.expectData();

      await must(alpha.command("maintenance", "on"));
      await scene.removeStorage(`${UNMOUNT}; ${DAEMON}; mount --bind storage mnt`);
      await scene.expectSilence();
      await must(alpha.command("maintenance", "off"));
      await scene.expectData();

      // Breaks when a cover is forgotten once it is gone, or when the agent restarts.
      for (const start of [DAEMON, "./db start"]) {
        await must(alpha.command("maintenance", "on"));
        await scene.removeStorage(`./db stop; mount -t tmpfs wrong mnt; ${start}`);
        await scene.sh(alpha, "umount --lazy mnt");
        if (start !== DAEMON) await must(alpha.command("restart"));
        await scene.expectSilence();
        await must(alpha.command("maintenance", "off"));
        await scene.expectData();
      }

      await scene.sh(beta, DAEMON);
      await must(alpha.command("move", "web", "beta"));
      await scene.expectData();
      const events = beta.journal();
      const stopped = events.findIndex(({ rule }) => rule === "stray-stopped");
      const announced = events.findIndex(({ text }) =>
        text.includes(`announced ${VIRTUAL_ADDRESS}`)
      );
      assert.ok(0 <= stopped && stopped < announced);
    }),
);

/** Clusters with an unencrypted remote repository or an export without credentials. */
import assert from "node:assert/strict";
import { basculeExecutable } from "../../executable.ts";
import { long } from "../../long.ts";
import { LAST_RELEASE, releasedExecutable } from "../../released/releases.ts";
import { type Cluster, LONG_DEADTIME, VIRTUAL_ADDRESS, withCluster } from "../cluster.ts";
import { e2eTest, type Network } from "../network.ts";
import type { Node } from "../node.ts";
import { say } from "../restarts.ts";
import { addStores, SNAPSHOT_TOOLS, waitForProblem, waitForStores } from "../snapshots.ts";
import { NO_KEY, prepareSsh } from "../vault.ts";

const BLOCK = 4096;
const NEEDS = ["ssh", "sshd", ...SNAPSHOT_TOOLS] as const;

function openExport(network: Network): string {
  const allow = `allow = ["${network.address("client", 0)}"]`;
  return `{ address = "tcp://${VIRTUAL_ADDRESS}:10809", tls = "none", ${allow} }`;
}

/** One process of QEMU on another machine, which has no credentials and reconnects automatically. */
class Client implements AsyncDisposable {
  /** Block N has been filled with the byte N + 1. */
  written = 0;
  readonly #cluster: Cluster;
  readonly #child: Deno.ChildProcess;
  readonly #input: WritableStreamDefaultWriter<Uint8Array>;
  readonly #reading: Promise<void>;
  #output = "";

  constructor(cluster: Cluster) {
    const image = `driver=nbd,host=${VIRTUAL_ADDRESS},export=data,reconnect-delay=120`;
    const [program, ...args] = cluster.network.on("client", ["qemu-io", "--image-opts", image]);
    this.#cluster = cluster;
    this.#child = new Deno.Command(program!, { args, stdin: "piped", stdout: "piped" }).spawn();
    this.#input = this.#child.stdin.getWriter();
    this.#reading = this.#child.stdout.pipeThrough(new TextDecoderStream())
      .pipeTo(new WritableStream({ write: (text) => void (this.#output += text) }));
  }

  async write(): Promise<void> {
    const offset = this.written++ * BLOCK;
    const command = `write -P ${this.written} ${offset} ${BLOCK}\n`;
    await this.#input.write(new TextEncoder().encode(command));
    await this.#cluster.until("the client has written", () => {
      assert.doesNotMatch(this.#output, /failed/);
      return this.#output.includes(`bytes at offset ${offset}\n`);
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#input.close().catch(() => {});
    await this.#child[Symbol.asyncDispose]();
    await this.#reading;
  }
}

/** The client writes a block, and a scheduled backup must then have all its blocks. */
async function continues(cluster: Cluster, client: Client, owner: Node): Promise<void> {
  await cluster.waitForOwner(owner);
  await cluster.waitInSync(owner);
  await client.write();
  const { directory } = cluster.network;
  const file = `${directory}/restored`;
  const hasAll = (image: Uint8Array) =>
    image.subarray(0, client.written * BLOCK).every((byte, at) =>
      byte === Math.floor(at / BLOCK) + 1
    );
  await cluster.until("a scheduled backup has the client's blocks", async () => {
    const from = ["--from", `${directory}/vault`];
    const { code } = await owner.bascule(
      "backup",
      "restore",
      "data",
      "latest",
      ...from,
      "--to",
      file,
    );
    const isComplete = code === 0 && hasAll(Deno.readFileSync(file));
    await Deno.remove(file).catch(() => {});
    return isComplete;
  });
}

async function pushesWithNewRules(cluster: Cluster, node: Node): Promise<void> {
  cluster.reconfigure(["keep = 5", "keep = 6"]);
  const unrelated = await node.bascule("config", "push");
  assert.deepEqual([unrelated.code, unrelated.stderr], [0, ""]);
  for (const edit of [["/ignored", "/other"], [":10809", ":10810"]] as const) {
    cluster.reconfigure(edit);
    for (const options of [[], ["--dry-run"], ["--force", "--allow-unreplicated"]]) {
      const { code, stderr } = await node.bascule("config", "push", ...options);
      assert.equal(code, 1, stderr);
      assert.match(stderr, /nothing was changed:\n.*(key_file = "none"|anonymous = true)/);
    }
    cluster.reconfigure([edit[1], edit[0]]);
  }
  const words = [
    ["keep = 6", `keep = 6\n${NO_KEY}`],
    ['tls = "none"', 'tls = "none", anonymous = true'],
  ] as const;
  cluster.reconfigure(...words);
  await say(node, "config", "push");
  // This is the step before a rollback.
  cluster.reconfigure(...words.map(([without, withWord]) => [withWord, without] as const));
  await say(node, "config", "push");
}

// Breaks when an upgrade locks clients out, stops the backups, or makes the file unchangeable.
long(e2eTest)(
  `an open export and unencrypted backups outlast an upgrade from ${LAST_RELEASE} and the rollback`,
  ["xz", "cc", "qemu-io", ...NEEDS],
  async () => {
    const [released, current] = [await releasedExecutable(), await basculeExecutable()];
    const options = { sizeMiB: 8, deadtime: LONG_DEADTIME, export: openExport };
    await withCluster(options, async (cluster) => {
      const { alpha, beta, witness, nodes } = cluster;
      for (const node of nodes) node.executable = released;
      const backup = await prepareSsh(cluster, "backup");
      addStores(cluster, 'size = "16MiB"', ...backup, 'every = "3s"', "keep = 5");
      await cluster.start();
      await using client = new Client(cluster);
      await continues(cluster, client, alpha);
      const install = async (program: string, node: Node, owner: Node) => {
        assert.equal(await node.stop(), 0);
        node.executable = program;
        node.start();
        await cluster.until(
          `${node.name} votes`,
          async () => (await node.status())?.quorum.votes === 3,
        );
        await continues(cluster, client, owner);
      };
      await install(current, beta, alpha);
      await install(current, witness, alpha);
      // From now on, alpha is the passive node, which makes the backups.
      await install(current, alpha, beta);
      await pushesWithNewRules(cluster, beta);
      await continues(cluster, client, beta);
      await cluster.until("all is well", async () => (await beta.bascule("health")).code === 0);
      assert.doesNotMatch(alpha.log + beta.log, /no repository is created|backup-key-wrong/);
      await install(released, alpha, beta);
      await install(released, witness, beta);
      await install(released, beta, alpha);
      await say(alpha, "config", "history");
    });
  },
);

// Breaks when a cluster that was started by hand, and has no schedule, is OK without usable backups.
long(e2eTest)(
  "health reports a remote repository that is not created without a key",
  NEEDS,
  () =>
    withCluster({ sizeMiB: 8, deadtime: LONG_DEADTIME }, async (cluster) => {
      const { alpha, network: { directory } } = cluster;
      addStores(cluster, 'size = "16MiB"', ...await prepareSsh(cluster, "backup"), "keep = 5");
      await cluster.start();
      await waitForStores(cluster, alpha);
      await waitForProblem(cluster, "backup-key-wrong:data:alpha");
      assert.notEqual((await alpha.bascule("health")).code, 0);
      assert.match((await alpha.bascule("backup", "check", "data")).stderr, /key_file = "none"/);
      assert.deepEqual([...Deno.readDirSync(`${directory}/vault`)], []);
      cluster.reconfigure(["keep = 5", NO_KEY]);
      await say(alpha, "config", "push");
      await cluster.until("all is well", async () => (await alpha.bascule("health")).code === 0);
      assert.match(await say(alpha, "backup", "run", "data"), /created backup 1/);
      // The first file has the same repository without the key, but returning to it is an undo.
      cluster.reconfigure(["/ignored", "/other"]);
      await say(alpha, "config", "push");
      cluster.reconfigure(["/other", "/ignored"], [NO_KEY, "keep = 5"]);
      await say(alpha, "config", "push");
    }),
);

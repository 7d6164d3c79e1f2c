/** Several volumes, each with its own Worker, behind one socket. */
import assert from "node:assert/strict";
import { sleep } from "../../src/os/process/timers.ts";
import { bytes, hex, infoData, option, text } from "../nbd/fixtures.ts";
import { ExportSockets } from "../../src/agent/volumes/export_sockets.ts";
import type { ExportConfig, VolumeConfig } from "../../src/config/types.ts";
import { NbdConnection } from "../../src/nbd_client/nbd_connection.ts";
import { NBD_CMD, type NbdExport } from "../../src/nbd/mod.ts";
import type { EngineName } from "../../src/os/io/engine.ts";
import { ENGINES, MIB, must, randomBytes, Replica, Rig, toolTest, withRig } from "./fixtures.ts";
import { freePort } from "../ports.ts";
import { RawClient, request } from "./raw_client.ts";

const NAMES = ["alpha", "beta", "gamma"];

/** Three volumes on one socket, connected through `ExportSockets` as in the agent. */
class Sharing {
  readonly sockets: ExportSockets;
  readonly replicas: readonly Replica[];
  /** Every export that has been served so far. */
  readonly served: NbdExport[] = [];
  readonly where: string | Deno.ConnectOptions;
  readonly #rig: Rig;

  constructor(rig: Rig, where: ExportConfig, engine: EngineName = "io_uring") {
    this.#rig = rig;
    const { tcp, path } = where;
    this.where = tcp === undefined ? path : { hostname: tcp.host, port: tcp.port };
    const configs = NAMES.map((name) => ({ name, export: where }) as VolumeConfig);
    this.sockets = new ExportSockets(configs, () => {});
    this.replicas = NAMES.map((name, index) => {
      const size = (8 + index) * MIB;
      const replica = rig.start({
        engine,
        node: name,
        volume: name,
        size,
        export: where,
        shared: true,
      });
      replica.worker.onServing = (entry) => {
        if (entry !== null) this.served.push(entry);
        this.sockets.serving(name, replica.worker, entry);
      };
      replica.worker.onPass = (client) => this.sockets.pass(client);
      return replica;
    });
  }

  async serve(index: number): Promise<void> {
    const replica = this.replicas[index]!;
    await replica.until("ready", () => replica.ready !== null);
    await this.#rig.promote(replica);
  }

  async demote(index: number): Promise<void> {
    const replica = this.replicas[index]!;
    const before = replica.asks.length;
    replica.worker.sendCommand({ type: "demote", forced: false });
    await replica.until("demoted", () => replica.asks.length > before);
  }

  open(name: string): Promise<NbdConnection> {
    return NbdConnection.open(this.where, name, { contexts: ["base:allocation"] });
  }
}

async function withSharing(
  where: (rig: Rig) => ExportConfig,
  test: (sharing: Sharing, rig: Rig) => Promise<void>,
  engine: EngineName = "io_uring",
): Promise<void> {
  await withRig(async (rig) => {
    const sharing = new Sharing(rig, where(rig), engine);
    try {
      await test(sharing, rig);
    } finally {
      sharing.sockets.close();
    }
  });
}

function onUnix(rig: Rig): ExportConfig {
  const path = `${rig.directory}/shared.sock`;
  return { address: `unix:${path}`, path };
}

function onTcp(): ExportConfig {
  const port = freePort();
  const tcp = { host: "127.0.0.1", port, tls: null, allow: [] };
  return { address: `tcp://127.0.0.1:${port}`, path: "", tcp };
}

/** Retries a check until it passes, because changes reach the Workers asynchronously. */
async function soon(what: string, check: () => Promise<void>): Promise<void> {
  for (let tries = 0;; tries++) {
    const failure = await check().then(() => null, (error: unknown) => error);
    if (failure === null) return;
    if (tries === 100) throw new Error(`not in time: ${what}`, { cause: failure });
    await sleep(50);
  }
}

for (const engine of ENGINES) {
  for (const [kind, where] of [["a unix socket", onUnix], ["TCP", onTcp]] as const) {
    Deno.test(`${engine}: when three volumes share ${kind}, each client reaches the volume that it names`, () =>
      withSharing(where, async (sharing) => {
        for (const index of NAMES.keys()) await sharing.serve(index);
        await soon(
          "all volumes are served",
          async () => (await sharing.open("gamma")).disconnect(),
        );
        // Any Worker may accept a connection, so use enough clients to exercise handovers between
        // all of them.
        const clients = await Promise.all(
          Array.from({ length: 24 }, (_, n) => sharing.open(NAMES[n % 3]!)),
        );
        const data = clients.map(() => randomBytes(70_000));
        await Promise.all(clients.map((client, n) => client.write(n * 80_000, data[n]!)));
        for (const [n, client] of clients.entries()) {
          assert.equal(client.info.size, sharing.replicas[n % 3]!.size);
          assert.deepEqual(await client.read(n * 80_000, 70_000), data[n]);
          assert.ok((await client.blockStatus(0, 4096)).length > 0);
        }
        for (const client of clients) await client.disconnect();
        for (const [index, replica] of sharing.replicas.entries()) {
          assert.equal(replica.fatal, null);
          const disk = Deno.readFileSync(replica.disk);
          for (let n = index; n < 24; n += 3) {
            assert.deepEqual(disk.subarray(n * 80_000, n * 80_000 + 70_000), data[n]);
          }
        }
      }, engine));
  }
}

Deno.test("a shared socket offers only Primary volumes, and exists only while there is one", () =>
  withSharing(onUnix, async (sharing) => {
    const path = sharing.where as string;
    const there = () => {
      try {
        return Deno.lstatSync(path).isSocket;
      } catch {
        return false;
      }
    };
    assert.equal(there(), false);
    await sharing.serve(1);
    await soon("beta", async () => (await sharing.open("beta")).disconnect());
    assert.equal(Deno.lstatSync(path).mode! & 0o777, 0o600);
    await assert.rejects(sharing.open("alpha"), /no export has this name/);
    // There is no default export, because it would change when another volume starts.
    await assert.rejects(sharing.open(""), /no export has this name/);
    await sharing.serve(0);
    await soon("alpha", async () => (await sharing.open("alpha")).disconnect());
    const beta = await sharing.open("beta");
    await sharing.demote(0);
    await soon("alpha gone", () => assert.rejects(sharing.open("alpha"), /no export has/));
    await beta.write(0, randomBytes(4096));
    await beta.disconnect();
    await sharing.demote(1);
    await soon("no socket", () => Promise.resolve(assert.equal(there(), false)));
    await sharing.serve(2);
    await soon("gamma", async () => (await sharing.open("gamma")).disconnect());
  }));

Deno.test("requests that are pipelined behind the handshake survive the handover to another Worker", () =>
  withSharing(onUnix, async (sharing) => {
    await sharing.serve(0);
    await sharing.serve(1);
    await soon("beta", async () => (await sharing.open("beta")).disconnect());
    // Send the client flags, GO for beta, a READ and a FLUSH without waiting for any reply.
    const name = new TextEncoder().encode("beta").toHex();
    const go = `00000003 49484156454f5054 00000007 0000000a 00000004 ${name} 0000`;
    const read = "25609513 0000 0000 0000000000000001 0000000000000000 00000010";
    const flush = "25609513 0000 0003 0000000000000002 0000000000000000 00000000";
    const stream = Uint8Array.fromHex(`${go}${read}${flush}`.replaceAll(" ", ""));
    for (let round = 0; round < 8; round++) {
      const conn = await Deno.connect({ transport: "unix", path: sharing.where as string });
      try {
        await conn.write(stream);
        // Expect the greeting, one information reply, the ACK, and then both replies in any order.
        const expected = 18 + 32 + 20 + 32 + 16;
        const got = new Uint8Array(expected);
        for (let at = 0; at < expected;) {
          const count = await conn.read(got.subarray(at));
          assert.notEqual(count, null, `the server hung up after ${at} bytes`);
          at += count!;
        }
        const replies = got.subarray(18 + 32 + 20);
        assert.equal(replies.toHex().split("67446698").length, 3);
      } finally {
        conn.close();
      }
    }
  }));

Deno.test("demoting one volume does not disconnect clients that have not selected an export yet", () =>
  withSharing(onUnix, async (sharing) => {
    await sharing.serve(0);
    await sharing.serve(1);
    await soon("beta", async () => (await sharing.open("beta")).disconnect());
    const replica = { socket: sharing.where as string };
    // With this many clients, both Workers have accepted some.
    const clients = await Promise.all(
      Array.from({ length: 24 }, () => RawClient.greeted(replica)),
    );
    try {
      await sharing.demote(0);
      // Simulate an outdated list of exports that arrives after the demotion.
      sharing.replicas[0]!.worker.exports(sharing.served);
      await soon("alpha gone", () => assert.rejects(sharing.open("alpha"), /no export has/));
      for (const [n, client] of clients.entries()) {
        // The demoted volume is now unknown, but the client can still select another one.
        if (n % 2 === 0) {
          await client.write(option(7, infoData("alpha")));
          const refusal = await client.read(20);
          assert.equal(hex(refusal.subarray(8, 16)), "0000000780000006");
          await client.read(refusal[19]!);
        }
        await client.write(bytes(option(1, text("beta")), request(NBD_CMD.READ, 0, 512)));
        await client.read(10 + 16 + 512);
      }
    } finally {
      for (const client of clients) client.close();
    }
  }));

Deno.test("a volume at its connection limit does not turn away the clients of other volumes", () =>
  withSharing(onUnix, async (sharing) => {
    await sharing.serve(0);
    await sharing.serve(1);
    await soon("beta", async () => (await sharing.open("beta")).disconnect());
    const clients: NbdConnection[] = [];
    try {
      for (let n = 0; n < 64; n++) clients.push(await sharing.open("alpha"));
      // The full Worker stops accepting at its next periodic check.
      await sleep(1500);
      for (let n = 0; n < 20; n++) clients.push(await sharing.open("beta"));
      await assert.rejects(sharing.open("alpha"));
      const [alpha, beta] = sharing.replicas;
      await alpha!.until(
        "a log event",
        () => alpha!.notes.some(({ text }) => /64 clients/.test(text)),
      );
      assert.deepEqual(beta!.notes, []);
    } finally {
      for (const client of clients) await client.close();
    }
  }));

toolTest(
  ["nbdinfo"],
  "nbdinfo lists all exports of a shared socket",
  () =>
    withSharing(onUnix, async (sharing) => {
      for (const index of NAMES.keys()) await sharing.serve(index);
      await soon("gamma", async () => (await sharing.open("gamma")).disconnect());
      const uri = `nbd+unix:///?socket=${sharing.where}`;
      const list = JSON.parse(await must("nbdinfo", ["--list", "--json", uri]));
      const names = list.exports.map((entry: Record<string, unknown>) => entry["export-name"]);
      assert.deepEqual(names, NAMES);
      const sizes = list.exports.map((entry: Record<string, unknown>) => entry["export-size"]);
      assert.deepEqual(sizes, sharing.replicas.map((replica) => replica.size));
    }),
);

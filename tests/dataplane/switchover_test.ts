/** Tests switchovers of a volume while clients are using it. */
import assert from "node:assert/strict";
import type { ExportConfig } from "../../src/config/types.ts";
import { NbdConnection, NbdRequestError } from "../../src/nbd_client/nbd_connection.ts";
import { NBD_CMD, NBD_ERROR } from "../../src/nbd/mod.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { ENGINES, must, randomBytes, Replica, toolTest, withRig } from "./fixtures.ts";
import { Pair } from "./pair.ts";
import { freePort } from "../ports.ts";
import { QemuIo } from "./qemu_io.ts";

const BLOCK = 4096;

/** An export address that both replicas use while they are Primary, like a virtual IP address. */
function commonExport(): ExportConfig {
  const port = freePort();
  const tcp = { host: "127.0.0.1", port, tls: null, allow: [] };
  return { address: `tcp://127.0.0.1:${port}`, path: "", tcp };
}

/**
 * A client that writes numbered blocks continuously, reconnects when necessary, and can verify its
 * writes.
 */
class ReconnectingClient {
  readonly acknowledged = new Map<number, number>();
  readonly errors = new Set<number>();
  reconnects = -1;
  /** The number of acknowledged writes. */
  answers = 0;
  #stopped = false;
  readonly #where: Deno.ConnectOptions;
  readonly #blocks: number;
  readonly #run: Promise<unknown>;

  constructor(where: Deno.ConnectOptions, from: number, blocks: number) {
    this.#where = where;
    this.#blocks = blocks;
    this.#run = this.#write(from);
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#run;
  }

  async #write(from: number): Promise<void> {
    for (let round = 1, client: NbdConnection | null = null;; round++) {
      for (let n = 0; n < this.#blocks; n += 8) {
        for (let written = false; !written;) {
          if (this.#stopped) return await client?.close();
          client ??= await this.#connect();
          if (client === null) continue;
          const writer = client;
          const jobs = Array.from({ length: 8 }, (_, i) => this.#one(writer, from + n + i, round));
          const all = await Promise.all(jobs);
          written = all.every((ok) => ok);
          if (written) continue;
          await client.close();
          client = null;
        }
      }
    }
  }

  async #one(client: NbdConnection, block: number, round: number): Promise<boolean> {
    try {
      await client.write(block * BLOCK, blockOf(block, round), { fua: block % 16 === 0 });
      this.acknowledged.set(block, round);
      this.answers++;
      return true;
    } catch (error) {
      if (error instanceof NbdRequestError) this.errors.add(error.error);
      return false;
    }
  }

  async #connect(): Promise<NbdConnection | null> {
    try {
      const client = await NbdConnection.open(this.#where, "data");
      this.reconnects++;
      return client;
    } catch {
      await sleep(10);
      return null;
    }
  }

  /** Checks that each block holds its last acknowledged write or a later one. */
  check(read: Uint8Array): void {
    for (const [block, round] of this.acknowledged) {
      const found = new DataView(read.buffer, read.byteOffset + block * BLOCK).getUint32(0);
      assert.ok(found >= round, `block ${block}: round ${found} where ${round} was acknowledged`);
      assert.deepEqual(
        read.subarray(block * BLOCK, (block + 1) * BLOCK),
        blockOf(block, found),
        `block ${block} is torn`,
      );
    }
  }
}

function blockOf(block: number, round: number): Uint8Array {
  const bytes = new Uint8Array(BLOCK).fill((block * 31 + round) & 0xff);
  new DataView(bytes.buffer).setUint32(0, round);
  return bytes;
}

async function readAll(where: Deno.ConnectOptions, length: number): Promise<Uint8Array> {
  const client = await NbdConnection.open(where, "data");
  const bytes = await client.read(0, length);
  await client.disconnect();
  return bytes;
}

for (const engine of ENGINES) {
  Deno.test(`${engine}: reconnecting clients see no errors and lose no writes across switchovers`, () =>
    withRig(async (rig) => {
      const where = commonExport();
      const { tcp } = where;
      const target = { hostname: tcp!.host, port: tcp!.port };
      const pair = await Pair.start(rig, { engine, export: where });
      await pair.promote(pair.a);
      await pair.connected();
      const clients = [0, 1, 2].map((n) => new ReconnectingClient(target, n * 256, 256));
      let [primary, secondary] = [pair.a, pair.b];
      /**
       * Waits until every client has reconnected often enough and has completed 100 more writes.
       */
      const underLoad = async (reconnects: number) => {
        const since = clients.map((client) => client.answers);
        await primary.until(
          "all clients write",
          () =>
            clients.every((client, n) =>
              client.reconnects >= reconnects && client.answers > since[n]! + 100
            ),
        );
      };
      for (let turn = 0; turn < 6; turn++) {
        await underLoad(turn);
        const forced = turn % 3 === 2;
        const clean = await pair.demote(primary, forced);
        if (!forced) assert.ok(clean, "in-flight requests were drained");
        await pair.promote(secondary);
        [primary, secondary] = [secondary, primary];
        await pair.connected();
      }
      await underLoad(6);
      for (const client of clients) await client.stop();
      const bytes = await readAll(target, 3 * 256 * BLOCK);
      for (const client of clients) {
        client.check(bytes);
        assert.deepEqual([...client.errors], []);
      }
      await pair.demote(primary, false);
      pair.assertSame();
    }));
}

/**
 * Sends a burst of writes and demotes the replica halfway. Returns the number of replies, which
 * must all be successes.
 */
async function burst(replica: Replica, requests: number): Promise<number> {
  const conn = await Deno.connect({ transport: "unix", path: replica.socket });
  const readable = conn.readable.getReader();
  const writer = conn.writable.getWriter();
  const name = new TextEncoder().encode("data").toHex();
  const hello = Uint8Array.fromHex(
    `0000000349484156454f505400000007${"0000000a"}00000004${name}0000`,
  );
  await writer.write(hello);
  let seen: Uint8Array = new Uint8Array(0);
  const take = async () => {
    const { value } = await readable.read();
    if (value === undefined) return false;
    seen = Uint8Array.from([...seen, ...value]);
    return true;
  };
  while (seen.length < 70) assert.ok(await take());
  const order = { type: "demote", forced: false } as const;
  const frames = Array.from({ length: requests }, (_, n) => {
    const header = new Uint8Array(28 + BLOCK);
    const view = new DataView(header.buffer);
    view.setUint32(0, 0x25609513);
    view.setUint16(6, NBD_CMD.WRITE);
    view.setUint32(12, n);
    view.setUint32(20, n * BLOCK);
    view.setUint32(24, BLOCK);
    return header;
  });
  const half = frames.length / 2;
  await writer.write(Uint8Array.from(frames.slice(0, half).flatMap((frame) => [...frame])));
  replica.worker.sendCommand(order);
  // The server may already have closed the connection.
  await writer.write(Uint8Array.from(frames.slice(half).flatMap((frame) => [...frame]))).catch(
    () => {},
  );
  while (await take().catch(() => false));
  let answers = 0;
  for (let at = 70; at + 16 <= seen.length; at += 16, answers++) {
    const view = new DataView(seen.buffer, at);
    assert.equal(view.getUint32(0), 0x67446698);
    assert.equal(view.getUint32(4), NBD_ERROR.OK);
  }
  await writer.close().catch(() => {});
  readable.releaseLock();
  return answers;
}

Deno.test("a demotion answers the requests in progress, and then closes the connection without an error reply", () =>
  withRig(async (rig) => {
    const replica = await rig.serve();
    const answers = await burst(replica, 400);
    assert.ok(answers > 0 && answers <= 400, `${answers} answers`);
    await replica.until("demoted", () => replica.asks.some((ask) => ask.type === "demoted"));
    assert.equal(replica.fatal, null);
  }));

toolTest(
  ["qemu-io"],
  "QEMU with reconnect-delay continues without errors after a switchover",
  () =>
    withRig(async (rig) => {
      const where = commonExport();
      const pair = await Pair.start(rig, { export: where });
      await pair.promote(pair.a);
      await pair.connected();
      const qemu = new QemuIo([
        "qemu-io",
        "--image-opts",
        `driver=nbd,host=127.0.0.1,port=${where.tcp!.port},export=data,reconnect-delay=30`,
      ]);
      const patterns = Array.from({ length: 24 }, (_, n) => [n + 1, n * 64] as const);
      try {
        for (const [pattern, at] of patterns.slice(0, 12)) {
          await qemu.done(`write -P ${pattern} ${at}k 64k`);
        }
        // Demote the volume while many writes are in progress.
        let going = false;
        const load = (async () => {
          for (let n = 0; !going; n++) await qemu.begun(`aio_write -q ${2048 + n % 99 * 64}k 64k`);
        })();
        const written = () => pair.a.worker.stats().requests.write.requests;
        await pair.a.until("the writes arrive", () => written() > 100);
        await pair.demote(pair.a, false);
        going = true;
        await load;
        const [next, ...rest] = patterns.slice(12);
        const waiting = qemu.done(`write -P ${next![0]} ${next![1]}k 64k`);
        // Let one of QEMU's reconnection attempts fail before the new Primary serves.
        const nobody = Deno.listen({ hostname: "127.0.0.1", port: where.tcp!.port });
        (await nobody.accept()).close();
        nobody.close();
        await pair.promote(pair.b);
        await waiting;
        for (const [pattern, at] of rest) await qemu.done(`write -P ${pattern} ${at}k 64k`);
        for (const [pattern, at] of patterns) await qemu.done(`read -P ${pattern} ${at}k 64k`);
      } finally {
        await qemu.quit();
      }
      assert.doesNotMatch(qemu.output, /failed|error|shutdown/i);
      assert.ok(pair.b.worker.stats().requests.read.requests >= 24);
      await pair.demote(pair.b, false);
      pair.assertSame();
    }),
);

toolTest(
  ["nbdkit", "nbdcopy", "cmp"],
  "a copy through nbdkit's retry filter survives a switchover",
  () =>
    withRig(async (rig) => {
      const where = commonExport();
      const pair = await Pair.start(rig, { export: where });
      await pair.promote(pair.a);
      await pair.connected();
      const [source, copy] = [`${rig.directory}/source`, `${rig.directory}/copy`];
      Deno.writeFileSync(source, randomBytes(pair.a.size));
      const proxied = (command: string) =>
        must("nbdkit", [
          ...["-U", "-", "--filter=retry", "nbd", "hostname=127.0.0.1", `port=${where.tcp!.port}`],
          ...["export=data", "retries=20", "retry-delay=1", "retry-exponential=no"],
          ...["--run", command],
        ], 120);
      const copying = proxied(`nbdcopy --requests=4 --request-size=262144 "${source}" "$uri"`);
      await pair.a.until(
        "the copy is running",
        () => pair.a.worker.stats().requests.write.requests > 8,
      );
      await pair.demote(pair.a, false);
      await pair.promote(pair.b);
      await copying;
      assert.ok(
        pair.b.worker.stats().requests.write.requests > 0,
        "the copy finished before the switchover",
      );
      await proxied(`nbdcopy "$uri" "${copy}"`);
      await must("cmp", [source, copy]);
      await pair.demote(pair.b, false);
      pair.assertSame();
    }),
);

Deno.test("a demotion disconnects an idle client immediately", () =>
  withRig(async (rig) => {
    const replica = await rig.serve();
    const leaves = async () => {
      const idle = await NbdConnection.open(replica.socket, "data");
      const began = performance.now();
      replica.worker.sendCommand({ type: "demote", forced: false });
      await assert.rejects(
        async () => {
          for (;;) {
            await idle.read(0, 512);
            await sleep(5);
          }
        },
        (error: Error) => /closed|ESHUTDOWN|reset|Broken pipe/.test(error.message),
      );
      const took = performance.now() - began;
      await idle.close();
      return took;
    };
    // A broken server would take two seconds every time. A busy machine is that slow only
    // occasionally, so retry.
    let took = await leaves();
    for (let tries = 1; tries < 5 && took >= 1500; tries++) {
      await rig.promote(replica);
      took = await leaves();
    }
    assert.ok(took < 1500, `${took} ms`);
  }));

Deno.test("the new role is reported before a promotion or demotion is answered", () =>
  withRig(async (rig) => {
    const pair = await Pair.start(rig, {});
    const { a } = pair;
    const roles: string[] = [];
    const answer = a.onAsk;
    a.onAsk = (ask) => {
      if (ask.type === "promoted" || ask.type === "demoted") roles.push(a.report.role);
      answer(ask);
    };
    await pair.promote(a);
    await pair.connected();
    a.worker.sendCommand({ type: "demote", forced: false });
    await a.until("the demotion is answered", () => roles.length === 2);
    assert.deepEqual(roles, ["Primary", "Secondary"]);
  }));

Deno.test("the flush before a switchover reaches both disks, and always ends", () =>
  withRig(async (rig) => {
    const pair = await Pair.start(rig, {});
    const { a, b } = pair;
    await pair.promote(a);
    await pair.connected();
    const flushes = () =>
      [a, b].map(({ worker }) =>
        worker.stats().requests.flush.microseconds.disk.reduce((sum, count) => sum + count, 0)
      );
    const client = await NbdConnection.open(a.socket, "data");
    for (const round of [1, 2]) {
      await client.write(0, blockOf(0, round));
      const before = flushes();
      await Promise.all([a.worker.flush(), a.worker.flush(), b.worker.flush()]);
      assert.deepEqual(flushes(), before.map((count) => count + 1));
    }
    await client.disconnect();
    a.worker.lease(pair.epoch, 0);
    await Promise.all([a.worker.flush(), pair.demote(a, true)]);
    await a.worker.close();
    await a.worker.flush();
  }));

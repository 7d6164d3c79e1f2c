/** Tests exports over TCP, with and without TLS. */
import assert from "node:assert/strict";
import { connect, type Socket } from "node:net";
import { NbdConnection } from "../../src/nbd_client/nbd_connection.ts";
import { NBD_CMD } from "../../src/nbd/mod.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { makeCertificates } from "./certificates.ts";
import { ENGINES, MIB, must, randomBytes, run, toolTest, withRig } from "./fixtures.ts";
import { freePort } from "../ports.ts";
import { RawClient, request } from "./raw_client.ts";
import { nextNotes, STARTTLS, tcpExport, withTls } from "./tls_export.ts";

for (const engine of ENGINES) {
  Deno.test(`${engine}: a TCP export serves several clients over IPv4 and IPv6`, () =>
    withRig(async (rig) => {
      for (const host of ["127.0.0.1", "::1"]) {
        const port = freePort();
        const node = host === "::1" ? "v6" : "v4";
        const replica = await rig.serve({ engine, node, export: tcpExport(port, { host }) });
        const clients = await Promise.all(
          Array.from({ length: 4 }, () => NbdConnection.open({ hostname: host, port }, "data")),
        );
        const data = randomBytes(3 * MIB);
        await clients[0]!.write(1000, data);
        for (const client of clients) {
          assert.deepEqual(await client.read(1000, data.length), data);
          await client.disconnect();
        }
        await replica.worker.close();
        await assert.rejects(NbdConnection.open({ hostname: host, port }, "data"), /refused/);
      }
    }));
}

Deno.test("vacating an address disconnects idle, negotiating and stalled clients, and refuses new ones", () =>
  withRig(async (rig) => {
    const where = { hostname: "127.0.0.1", port: freePort() };
    const replica = await rig.serve({ export: tcpExport(where.port), io: "direct" });
    const idle = await RawClient.established(where);
    const slow = await RawClient.greeted(where);
    const busy = await RawClient.established(where);
    // This client does not read its reply, which prevents a graceful close.
    await busy.write(request(NBD_CMD.READ, 0, 32 * MIB));
    await replica.until("it is answered", () => replica.worker.stats().requests.read.requests > 0);
    await replica.worker.vacate(where.hostname);
    for (const each of [idle, slow]) await each.ended();
    await assert.rejects(busy.read(16 + 32 * MIB), Deno.errors.ConnectionReset);
    await assert.rejects(NbdConnection.open(where, "data"), /refused/);
    replica.worker.occupy();
    let again: NbdConnection | null = null;
    for (let tries = 0; again === null; tries++) {
      again = await NbdConnection.open(where, "data").catch(() => null);
      assert.ok(again !== null || tries < 600, "the export does not accept clients again");
      await sleep(50);
    }
    await again.disconnect();
    for (const each of [idle, slow, busy]) each.close();
  }));

/** Connects from this local address, and returns the start of the server's greeting or "closed". */
function greeting(port: number, localAddress: string): Promise<string> {
  return new Promise((resolve) => {
    const socket: Socket = connect({ port, host: "127.0.0.1", localAddress });
    socket.once("data", (bytes: Uint8Array) => {
      socket.destroy();
      resolve(new TextDecoder().decode(bytes.subarray(0, 8)));
    });
    socket.once("error", () => {});
    socket.once("close", () => resolve("closed"));
  });
}

Deno.test("clients outside the allow list are refused, and their address is logged", () =>
  withRig(async (rig) => {
    const port = freePort();
    const allow = [{ bytes: [127, 0, 0, 0], prefix: 31 }, { bytes: [127, 9, 0, 0], prefix: 16 }];
    const replica = await rig.serve({ export: tcpExport(port, { allow }) });
    assert.equal(await greeting(port, "127.0.0.1"), "NBDMAGIC");
    assert.equal(await greeting(port, "127.9.8.7"), "NBDMAGIC");
    assert.equal(await greeting(port, "127.0.0.2"), "closed");
    assert.equal(await greeting(port, "127.8.0.1"), "closed");
    await replica.until(
      "a log event",
      () =>
        replica.notes.some(({ rule, text }) =>
          rule === "export-refused" && text.includes("127.0.0.2")
        ),
    );
  }));

toolTest(
  ["openssl", "nbdinfo", "nbdcopy", "qemu-io"],
  "libnbd and QEMU can use a TLS export, and clients without TLS cannot",
  () =>
    withRig(async (rig) => {
      const { directory, tls } = await makeCertificates(`${rig.directory}/pki`);
      await withTls(rig, tls, async ({ port, replica }) => {
        const uri = `nbds://localhost:${port}/data?tls-certificates=${directory}`;
        const info = JSON.parse(await must("nbdinfo", ["--json", uri]));
        assert.equal(info.TLS, true);
        assert.equal(info.exports[0]["export-size"], replica.size);

        const [source, copy] = [`${rig.directory}/source`, `${rig.directory}/copy`];
        const data = randomBytes(replica.size);
        Deno.writeFileSync(source, data);
        await must("nbdcopy", ["--flush", source, uri]);
        await must("nbdcopy", [uri, copy]);
        assert.deepEqual(Deno.readFileSync(copy), data);

        const said = await must("qemu-io", [
          ...["--object", `tls-creds-x509,id=tls0,dir=${directory},endpoint=client`],
          ...["--image-opts", "-c", "write -P 0x5a 4k 1M", "-c", "read -P 0x5a 4k 1M"],
          `driver=nbd,host=localhost,port=${port},export=data,tls-creds=tls0`,
        ]);
        assert.doesNotMatch(said, /Pattern verification failed|error/i);

        // Without TLS, the server does not even reveal the names of its exports.
        const plain = await run("nbdinfo", ["--list", `nbd://localhost:${port}/`]);
        assert.notEqual(plain.code, 0);
        assert.doesNotMatch(plain.output, /data|67108864/);
        await assert.rejects(
          NbdConnection.open({ hostname: "127.0.0.1", port }, "data"),
          /served over TLS only/,
        );
        // Garbage instead of a TLS handshake closes only that connection.
        const noise = connect({ port, host: "127.0.0.1" });
        noise.on("error", () => {});
        noise.on("data", () => {});
        noise.write(STARTTLS);
        await sleep(300);
        noise.write(randomBytes(100_000));
        await new Promise((resolve) => noise.once("close", resolve));
        // A client that trusts a different CA fails, and the next client is served normally.
        const strangers = await makeCertificates(`${rig.directory}/others`);
        const other = `nbds://localhost:${port}/data?tls-certificates=${strangers.directory}`;
        assert.notEqual((await run("nbdinfo", [other])).code, 0);
        await must("nbdinfo", [uri]);
      });
    }),
);

toolTest(
  ["openssl"],
  "stalled handshakes time out and free their connection slots",
  () =>
    withRig(async (rig) => {
      const { tls } = await makeCertificates(`${rig.directory}/pki`);
      await withTls(rig, tls, async ({ port, notes }) => {
        const began = performance.now();
        const ends: Promise<number>[] = [];
        // The clients stall before sending anything, within an option, and at the start of TLS.
        for (const words of [STARTTLS.subarray(0, 0), STARTTLS.subarray(0, 8), STARTTLS]) {
          const socket = connect({ port, host: "127.0.0.1" });
          socket.on("error", () => {});
          socket.on("data", () => {});
          socket.write(words);
          ends.push(
            new Promise((resolve) =>
              socket.once("close", () => resolve(performance.now() - began))
            ),
          );
        }
        const times = await Promise.all(ends);
        assert.ok(times.every((time) => time > 8000 && time < 60_000), times.join(" "));
        // All three connection slots are free again.
        const again = await Promise.all(
          Array.from({ length: 3 }, () => greeting(port, "127.0.0.1")),
        );
        assert.deepEqual(again, ["NBDMAGIC", "NBDMAGIC", "NBDMAGIC"]);
        assert.match(
          await nextNotes(notes),
          /^the TLS handshake with 127\.0\.0\.1 failed: the handshake timed out$/,
        );
      }, 3);
    }),
);

toolTest(
  ["openssl", "nbdinfo"],
  "an unreadable certificate is logged, and a new one is used without a restart",
  () =>
    withRig(async (rig) => {
      const directory = `${rig.directory}/pki`;
      const files = {
        certificate: `${directory}/server-cert.pem`,
        key: `${directory}/server-key.pem`,
      };
      await withTls(rig, files, async ({ port, notes }) => {
        const uri = `nbds://localhost:${port}/data?tls-certificates=${directory}`;
        assert.notEqual((await run("nbdinfo", [uri])).code, 0);
        await makeCertificates(directory);
        await must("nbdinfo", [uri]);
        assert.match(
          await nextNotes(notes),
          /cannot read \S+server-cert\.pem .* so install it/,
        );
        Deno.renameSync(directory, `${rig.directory}/old`);
        await makeCertificates(directory);
        await must("nbdinfo", [uri]);
        // A key file that other users can read is refused.
        Deno.chmodSync(files.key, 0o644);
        assert.notEqual((await run("nbdinfo", [uri])).code, 0);
        assert.match(
          await nextNotes(notes),
          /is accessible to other users \(mode 644\); run "chmod 600/,
        );
      });
    }),
);

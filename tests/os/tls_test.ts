/** Tests the server side of TLS, on a socket whose buffer the test can fill. */
import assert from "node:assert/strict";
import { closeQuietly, libc } from "../../src/os/libc.ts";
import { openSsl } from "../../src/os/crypto/openssl.ts";
import { setNonblocking, socketPair } from "../../src/os/net/sockets.ts";
import { TlsContext } from "../../src/os/crypto/tls.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { makeCertificates } from "../dataplane/certificates.ts";
import { toolTest } from "../dataplane/fixtures.ts";

// The library is never unloaded, so it is loaded outside the tests to avoid a leak report.
openSsl();

const RECORD = 8000;
/** The number of bytes that TLS 1.3 adds to a record. */
const OVERHEAD = 22;

/** Creates a socket pair, and measures how many records fill its buffer. */
function narrowPair(): { near: number; far: number; records: number } {
  const [near, far] = socketPair();
  const filled = socketPair();
  [near, far, ...filled].forEach((fd) => setNonblocking(fd, true));
  const record = new Uint8Array(RECORD + OVERHEAD);
  let records = 0;
  while (libc.write(filled[0], record, record.length) === record.length) records++;
  filled.forEach(closeQuietly);
  return { near, far, records };
}

/**
 * Forwards data between client and server. The server's data is forwarded only while `open` is set.
 */
class Forwarder {
  open = true;
  readonly #far: number;
  readonly #conn: Deno.TcpConn;
  readonly #ended: Promise<unknown>;

  constructor(far: number, conn: Deno.TcpConn) {
    this.#far = far;
    this.#conn = conn;
    this.#ended = Promise.all([this.#outward(), this.#inward()]);
  }

  async close(): Promise<void> {
    this.#conn.close();
    await this.#ended;
  }

  async #inward(): Promise<void> {
    const bytes = new Uint8Array(20_000);
    for (;;) {
      const count = await this.#conn.read(bytes).catch(() => null);
      if (count === null) return;
      assert.equal(libc.write(this.#far, bytes, count), count);
    }
  }

  async #outward(): Promise<void> {
    const bytes = new Uint8Array(20_000);
    for (;;) {
      const count = this.open ? libc.read(this.#far, bytes, bytes.length) : -1;
      if (count === 0) return this.#conn.closeWrite().catch(() => {});
      if (count < 0) await sleep(1);
      for (let at = 0; at < count;) at += await this.#conn.write(bytes.subarray(at, count));
    }
  }
}

toolTest(["openssl"], "close_notify can be retried if the socket is full", async () => {
  const directory = Deno.makeTempDirSync({ prefix: "bascule-tls-" });
  const { near, far, records } = narrowPair();
  const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  try {
    const { tls } = await makeCertificates(`${directory}/pki`);
    assert.ok("certificate" in tls);
    const context = new TlsContext(tls);
    const stream = context.accept(near);
    const connecting = Deno.connectTls({
      port: listener.addr.port,
      caCerts: [Deno.readTextFileSync(`${directory}/pki/ca-cert.pem`)],
    });
    const passage = new Forwarder(far, await listener.accept());
    const client = await connecting;
    const shaken = client.handshake();
    while (!stream.handshake()) await sleep(1);
    await shaken;
    passage.open = false;
    for (let n = 0; n < records; n++) assert.equal(stream.write(new Uint8Array(RECORD)), RECORD);
    assert.equal(stream.end(), false);
    assert.equal(stream.end(), false);
    passage.open = true;
    while (!stream.end()) await sleep(1);
    closeQuietly(near);
    // This read throws if the stream ends without close_notify.
    let received = 0;
    for await (const bytes of client.readable) received += bytes.length;
    assert.equal(received, records * RECORD);
    await passage.close();
    stream.free();
    context.free();
  } finally {
    [near, far].forEach(closeQuietly);
    listener.close();
    Deno.removeSync(directory, { recursive: true });
  }
});

toolTest(
  ["openssl"],
  "the certificate and the key can be in one file, in either order",
  async () => {
    const directory = Deno.makeTempDirSync({ prefix: "bascule-tls-" });
    try {
      const { tls } = await makeCertificates(`${directory}/pki`);
      assert.ok("certificate" in tls);
      const [certificate, key] = [tls.certificate, tls.key].map((path) =>
        Deno.readTextFileSync(path)
      );
      const both = `${directory}/both.pem`;
      for (const text of [`${certificate}${key}`, `${key}${certificate}`]) {
        Deno.writeTextFileSync(both, text, { mode: 0o600 });
        new TlsContext({ certificate: both, key: both }).free();
      }
    } finally {
      Deno.removeSync(directory, { recursive: true });
    }
  },
);

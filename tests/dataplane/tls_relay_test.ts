/** Tests the flow control and the cleanup of the TLS relay, independently of NBD. */
import assert from "node:assert/strict";
import { TlsRelay } from "../../src/agent/tls/tls_relay.ts";
import { closeQuietly, libc } from "../../src/os/libc.ts";
import { listenTcp, localEndpoint, setNonblocking, socketPair } from "../../src/os/net/sockets.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { until } from "../wait.ts";
import { makeCertificates } from "./certificates.ts";
import { AGENT_WORKER, MIB, randomBytes, toolTest } from "./fixtures.ts";

/** The plaintext side of a connection, on which the test plays the volume's Worker. */
class Inner {
  readonly fd: number;
  #closed = false;

  constructor(fd: number) {
    this.fd = fd;
    setNonblocking(fd, true);
  }

  close(): void {
    if (!this.#closed) closeQuietly(this.fd);
    this.#closed = true;
  }

  /**
   * Writes until done, or until `looks` consecutive attempts with growing delays have failed.
   * Returns the bytes written.
   */
  async write(bytes: Uint8Array<ArrayBuffer>, looks = 10): Promise<number> {
    let at = 0;
    for (let idle = 0; at < bytes.length && idle < looks;) {
      const part = bytes.subarray(at, at + 100_000);
      const count = libc.write(this.fd, part, part.length);
      if (count > 0) [at, idle] = [at + count, 0];
      else await sleep(20 * ++idle);
    }
    return at;
  }

  /** Reads `length` bytes, or fewer if the stream ends. */
  async read(length: number): Promise<Uint8Array> {
    const bytes = new Uint8Array(length);
    for (let at = 0; at < length;) {
      const count = libc.read(this.fd, bytes.subarray(at), length - at);
      if (count === 0) return bytes.subarray(0, at);
      if (count > 0) at += count;
      else await sleep(1);
    }
    return bytes;
  }
}

/** The TLS side of a connection, on which the test plays the client. */
class Outer {
  readonly #conn: Deno.TlsConn;
  #closed = false;

  constructor(conn: Deno.TlsConn) {
    this.#conn = conn;
  }

  close(): void {
    if (!this.#closed) this.#conn.close();
    this.#closed = true;
  }

  /** Writes all bytes, and reports the running total to `progress`. */
  async write(bytes: Uint8Array, progress = (_written: number) => {}): Promise<void> {
    for (let at = 0; at < bytes.length; progress(at)) {
      at += await this.#conn.write(bytes.subarray(at));
    }
  }

  /** Half-closes the connection. */
  end(): Promise<void> {
    return this.#conn.closeWrite();
  }

  /** Reads `length` bytes, or fewer if the stream ends. */
  async read(length: number): Promise<Uint8Array> {
    const bytes = new Uint8Array(length);
    for (let at = 0; at < length;) {
      const count = await this.#conn.read(bytes.subarray(at));
      if (count === null) return bytes.subarray(0, at);
      at += count;
    }
    return bytes;
  }
}

interface Connected {
  readonly client: Outer;
  readonly inner: Inner;
}

/** Counts the open descriptors of this process. */
const descriptors = () => [...Deno.readDirSync("/proc/self/fd")].length;

/**
 * Runs a test that can connect clients to a relay, and closes everything afterwards. `early` is
 * called before the client's TLS handshake.
 */
async function withRelay(
  test: (connect: (early?: (inner: Inner) => void) => Promise<Connected>) => Promise<void>,
): Promise<void> {
  const directory = Deno.makeTempDirSync({ prefix: "bascule-relay-" });
  const notes: string[] = [];
  const relay = new TlsRelay((_level, _rule, text) => notes.push(text), AGENT_WORKER);
  const listener = listenTcp("127.0.0.1", 0);
  setNonblocking(listener, true);
  const connected: Connected[] = [];
  try {
    const { tls } = await makeCertificates(`${directory}/pki`);
    const caCerts = [Deno.readTextFileSync(`${directory}/pki/ca-cert.pem`)];
    await relay.start();
    await test(async (early = () => {}) => {
      const connecting = Deno.connectTls({ port: localEndpoint(listener)!.port, caCerts });
      let fd = -1;
      while (fd < 0) {
        await sleep(1);
        fd = libc.accept4(listener, 0, 0, 0);
      }
      const [own, plain] = socketPair();
      const inner = new Inner(own);
      relay.begin(fd, plain, tls);
      early(inner);
      const conn = await connecting;
      const both = { client: new Outer(conn), inner };
      await conn.handshake();
      connected.push(both);
      return both;
    });
  } finally {
    for (const { client, inner } of connected) {
      inner.close();
      client.close();
    }
    await relay.close();
    closeQuietly(listener);
    Deno.removeSync(directory, { recursive: true });
  }
}

/** More data than the socket buffers on both sides of the relay can hold. */
const MUCH = 64 * MIB;

toolTest(
  ["openssl"],
  "a client that does not read blocks only itself, and later receives all data before the close",
  () =>
    withRelay(async (connect) => {
      const [slow, quick] = [await connect(), await connect()];
      const data = randomBytes(MUCH);
      const taken = await slow.inner.write(data);
      assert.ok(taken > 0 && taken < MUCH / 2, `${taken} bytes were taken`);
      await quick.client.write(data.subarray(0, 1000));
      assert.deepEqual(await quick.inner.read(1000), data.slice(0, 1000));
      // The plaintext side closes before the client starts to read.
      slow.inner.close();
      assert.deepEqual(await slow.client.read(MUCH), data.slice(0, taken));
    }),
);

toolTest(
  ["openssl"],
  "data that the volume sends during the TLS handshake is delivered afterwards",
  () =>
    withRelay(async (connect) => {
      const data = randomBytes(MIB);
      let saying: Promise<number> | undefined;
      const { client } = await connect((inner) => saying = inner.write(data, 50));
      assert.deepEqual(await client.read(MIB), data);
      assert.equal(await saying, MIB);
    }),
);

toolTest(
  ["openssl"],
  "a client is throttled while the volume does not read, and no data is lost",
  () =>
    withRelay(async (connect) => {
      const { client, inner } = await connect();
      const data = randomBytes(MUCH);
      let written = 0;
      const writing = client.write(data, (count) => written = count).then(() => client.end());
      for (let before = -1; written > before;) {
        before = written;
        await sleep(300);
      }
      assert.ok(written < MUCH / 2, `${written} bytes were taken`);
      assert.deepEqual(await inner.read(MUCH + 1), data);
      await writing;
    }),
);

toolTest(
  ["openssl"],
  "the relay closes the descriptors of clients that vanish or never disconnect",
  () =>
    withRelay(async (connect) => {
      await connect();
      const before = descriptors();
      const vanishing = await Promise.all(Array.from({ length: 10 }, connect));
      assert.equal(descriptors(), before + 10 * 4);
      for (const { client } of vanishing) client.close();
      for (const { inner } of vanishing) {
        assert.equal((await inner.read(1)).length, 0);
        inner.close();
      }
      await until("the relay has closed its descriptors", () => descriptors() === before);

      // The volume closes these connections, but the clients do not. At most 64 may linger, and
      // only for a while.
      const staying = await Promise.all(Array.from({ length: 70 }, connect));
      for (const { inner } of staying) inner.close();
      await until(
        "the relay has accepted 64 connections",
        () => descriptors() === before + 70 + 64,
      );
      await until("the relay has closed those connections", () => descriptors() === before + 70);
    }),
);

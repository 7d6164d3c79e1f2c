import assert from "node:assert/strict";
import { libc } from "../../src/os/libc.ts";
import {
  decodeInetSockaddr,
  encodeInetSockaddr,
  encodeUnixSockaddr,
  listenTcp,
  listenUnix,
  tcpSocket,
} from "../../src/os/net/sockets.ts";

const hex = (bytes: Uint8Array) => bytes.toHex();

Deno.test("socket addresses have the kernel's layout", () => {
  assert.equal(hex(encodeInetSockaddr("192.0.2.1", 6941)), "02001b1dc00002010000000000000000");
  assert.equal(
    hex(encodeInetSockaddr("2001:db8::1", 80)),
    "0a00005000000000" + "20010db8000000000000000000000001" + "00000000",
  );
  assert.equal(hex(encodeInetSockaddr("fe80::1%lo", 80)).slice(-8), "01000000");
  assert.throws(
    () => encodeInetSockaddr("fe80::1%nosuchif", 80),
    /if_nametoindex nosuchif: ENODEV/,
  );
  assert.throws(() => encodeInetSockaddr("localhost", 80), /not an IPv4 or IPv6 address/);
  assert.throws(() => encodeInetSockaddr("::1", 65536), /not a port/);
  assert.deepEqual(decodeInetSockaddr(encodeInetSockaddr("2001:db8::7", 1)), {
    host: "2001:db8::7",
    port: 1,
  });
  assert.equal(hex(encodeUnixSockaddr("/a")), "01002f6100");
  assert.throws(() => encodeUnixSockaddr("/" + "x".repeat(107)), /has 108 bytes/);
  assert.equal(decodeInetSockaddr(encodeUnixSockaddr("/a")), undefined);
});

Deno.test("a stale unix socket is replaced; a live one and a plain file are not", () => {
  const directory = Deno.makeTempDirSync();
  try {
    const path = `${directory}/control.sock`;
    const first = listenUnix(path);
    assert.throws(() => listenUnix(path), /another process is listening.*EADDRINUSE/);
    libc.close(first);
    assert.ok(Deno.lstatSync(path).isSocket, "closing leaves the name");
    const second = listenUnix(path);
    assert.equal(Deno.lstatSync(path).mode! & 0o777, 0o600);
    libc.close(second);
    const file = `${directory}/file`;
    Deno.writeTextFileSync(file, "precious");
    assert.throws(() => listenUnix(file), /not a socket.*EADDRINUSE/);
    assert.equal(Deno.readTextFileSync(file), "precious");
    assert.throws(() => listenUnix(`${file}/x`), { code: "ENOTDIR" });
    // A missing directory is created.
    libc.close(listenUnix(`${directory}/none/x`));
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});

Deno.test("the error for a TCP port in use includes the address", () => {
  const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  try {
    const { port } = listener.addr as Deno.NetAddr;
    assert.throws(() => listenTcp("127.0.0.1", port), {
      message: `bind 127.0.0.1:${port}: EADDRINUSE (Address already in use)`,
    });
  } finally {
    listener.close();
  }
  assert.throws(() => listenTcp("192.0.2.1", 0), { code: "EADDRNOTAVAIL" });
});

const KEPT = "a user timeout limits the retransmission interval to one second";
const OPTION = { IPPROTO_TCP: 6, TCP_RTO_MAX_MS: 44 };

/**
 * Returns the maximum retransmission timeout of a socket with this user timeout, in milliseconds,
 * or 0 if the kernel lacks the option.
 */
function maxRetransmissionTimeout(userTimeout: number): number {
  const fd = tcpSocket(encodeInetSockaddr("127.0.0.1", 1), { userTimeout });
  try {
    const value = new Uint8Array(4);
    const { IPPROTO_TCP, TCP_RTO_MAX_MS } = OPTION;
    const length = new Uint32Array([4]);
    if (libc.getsockopt(fd, IPPROTO_TCP, TCP_RTO_MAX_MS, value, length) < 0) return 0;
    return new DataView(value.buffer).getInt32(0, true);
  } finally {
    libc.close(fd);
  }
}

if (maxRetransmissionTimeout(5000) === 0) {
  Deno.test.ignore(`not run here (needs Linux 6.15): ${KEPT}`, () => {});
} else Deno.test(KEPT, () => assert.equal(maxRetransmissionTimeout(5000), 1000));

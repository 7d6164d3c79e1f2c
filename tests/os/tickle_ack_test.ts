import assert from "node:assert/strict";
import { check, closeQuietly, libc } from "../../src/os/libc.ts";
import {
  type ConnectionEnds,
  connectionEnds,
  encodeInetSockaddr,
  tcpSocket,
} from "../../src/os/net/sockets.ts";
import { sendTickleAcks } from "../../src/os/net/tickle_ack.ts";
import { withoutSockets } from "../../src/os/net/tcp_sockets.ts";
import { testWith } from "../needs.ts";
import { connectionKey } from "../../src/base/connection_key.ts";

const IPPROTO_TCP = 6;
/** With this option set, closing a socket removes the connection without notifying the peer. */
const TCP_REPAIR = 19;

function sendTickleAck({ local, peer }: ConnectionEnds): boolean {
  return sendTickleAcks(local.host, [connectionKey(local, peer)], () => true);
}

testWith("root")(
  "a tickle ACK resets the peer of a vanished connection, but does not harm a live one",
  async () => {
    for (const hostname of ["127.0.0.1", "::1"]) {
      using listener = Deno.listen({ hostname, port: 0 });
      const where = encodeInetSockaddr(hostname, (listener.addr as Deno.NetAddr).port);
      const fd = tcpSocket(where);
      check(libc.connect(fd, where, where.length), "connect", hostname);
      using conn = await listener.accept();
      const ends = connectionEnds(fd)!;

      assert.equal(sendTickleAck(ends), true);
      await conn.write(Uint8Array.of(1));
      check(libc.setsockopt(fd, IPPROTO_TCP, TCP_REPAIR, Int32Array.of(1), 4), "setsockopt", "");
      closeQuietly(fd);
      const read = conn.read(new Uint8Array(1));
      // Keep sending, because Linux answers at most two such ACKs a second.
      const again = setInterval(() => sendTickleAck(ends), 100);
      await assert.rejects(read, Deno.errors.ConnectionReset).finally(() => clearInterval(again));
    }
    const [local, peer] = ["198.51.100.7", "127.0.0.1"].map((host) => ({ host, port: 1 }));
    assert.equal(sendTickleAck({ local: local!, peer: peer! }), false);
  },
);

// Breaks when a client that has connected again from the same port is tickled.
Deno.test("a connection has ended only if the kernel has no socket for it", async () => {
  for (const hostname of ["127.0.0.1", "::1"]) {
    using listener = Deno.listen({
      hostname: hostname === "::1" ? hostname : "::ffff:127.0.0.1",
      port: 0,
    });
    using client = await Deno.connect({ hostname, port: listener.addr.port });
    using _server = await listener.accept();
    const key = (local: number, remote: number) =>
      connectionKey({ host: hostname, port: local }, { host: hostname, port: remote });
    const ended = [key(listener.addr.port, 1), key(1, 2)];
    const open = key(listener.addr.port, client.localAddr.port);
    assert.deepEqual(withoutSockets([ended[0]!, open, ended[1]!], 1), ended);
  }
});

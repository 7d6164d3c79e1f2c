import assert from "node:assert/strict";
import { OrphanedClients } from "../../src/dataplane/clients/orphaned_clients.ts";
import type { NbdConnection } from "../../src/dataplane/clients/nbd_connection.ts";
import { NetworkClients } from "../../src/dataplane/clients/network_clients.ts";
import { check, closeQuietly, libc } from "../../src/os/libc.ts";
import { type ConnectionEnds, encodeInetSockaddr, tcpSocket } from "../../src/os/net/sockets.ts";

Deno.test("a client that was disconnected while the address was missing gets tickle ACKs when it returns", async () => {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const { hostname, port } = listener.addr as Deno.NetAddr;
  const where = encodeInetSockaddr(hostname, port);
  const fd = tcpSocket(where);
  check(libc.connect(fd, where, where.length), "connect", hostname);
  using _conn = await listener.accept();

  let isHere = true;
  const prompted: ConnectionEnds[] = [];
  const left = new OrphanedClients((ends) => {
    if (isHere) prompted.push(ends);
    return isHere;
  });
  const host = { vacated() {}, tellPeer() {}, note: () => assert.fail("no warning is expected") };
  const clients = new NetworkClients(host, left, () => isHere);
  const connection = {} as NbdConnection;
  const end = (now: number) => {
    clients.add(connection, fd);
    clients.remove(connection);
    clients.turn(now, true);
  };
  end(1000);
  assert.equal(prompted.length, 0, "a client that saw the close needs no tickle ACK");
  isHere = false;
  end(2000);
  isHere = true;
  for (let now = 3000; now < 60_000; now += 100) clients.turn(now, true);
  assert.ok(prompted.length > 1, "one segment may be lost");
  assert.deepEqual(new Set(prompted.map(({ peer }) => peer.port)), new Set([port]));
  closeQuietly(fd);
});
